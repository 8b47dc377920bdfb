//! Loads the suite and lists its tests. If this process hosts, its worker starts the process that does it, and keeps
//! that process for the run. If another process hosts, a child of this process lists the tests and ends.

use crate::cmd::pytest::collected::Collected;
use std::cell::Cell;
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::path::PathBuf;
use std::time::Instant;

use muster_frameworks::pytest::listing::{End, Listing, ListingError, Receiver};
use muster_proto::Bytes;
use muster_proto::v1::{Prepare, RunContext, RunnersEnded};
use tokio::io::AsyncReadExt;
use tokio::net::{UnixListener, UnixStream};
use tokio::sync::oneshot;
use tokio::time::MissedTickBehavior;

use super::super::follow::Follow;
use super::child;
use super::loaded::{Loaded, Printed};
use super::{suite, verdict};
use crate::exit_code::Failure;
use crate::host::session::Notices;
use crate::host::{Session, socket};
use crate::limits::{
    COLLECT_DRAIN, COLLECT_END_WAIT_MAX, COLLECT_OUTPUT_BYTES_MAX, COLLECT_READ_BYTES, LISTER_END_WAIT_MAX,
    REDRAW_EVERY,
};
use crate::report::{Event, Reports, attempt};

/// Reason why there is no listing.
enum Stopped {
    /// The process that made the listing ended before the listing was complete. Contains the way it ended, if known.
    Died(Option<RunnersEnded>),
    Unreadable(ListingError),
    Unconnected(io::Error),
    Failed(Failure),
}

/// Loads the suite and lists its tests. The process that keeps the suite loaded is stored in `follow`, even if there is
/// no listing.
///
/// # Errors
/// Exit code 5 if there is no listing. The output of the process is reported first.
pub(super) async fn collect(follow: &mut Follow<'_>, run: RunContext) -> Result<Collected, Failure> {
    let began = Instant::now();
    let place = &follow.context.place;
    let printed = Printed::create(place, &run.run_id)?;
    let (listener, path) = socket::listen_for_listing(place)?;
    let socket = Socket(path);
    let bytes = |path: &std::path::Path| Bytes::copy_from_slice(path.as_os_str().as_bytes());
    let prepare =
        Prepare { context: Some(run.clone()), collect_socket: bytes(&socket.0), output_path: bytes(printed.path()) };
    let (ended, stays) = match follow.session.prepare(prepare.clone()).await {
        Some(ended) => (ended, true),
        None => (child::start(place, &prepare, "collect").map_err(cannot_list)?, false),
    };
    let mut loaded = Loaded { run_id: run.run_id.clone(), printed, ended };
    let reports = &mut follow.reporting.reports;
    let received = receive(&follow.session, &mut follow.said, reports, listener, &mut loaded.ended, began).await;
    drop(socket);
    match received {
        Ok((Listing { end: End::Failed(failed), .. }, _)) => {
            // The process prints the reason when it ends, which happens now.
            let has_ended = tokio::time::timeout(COLLECT_END_WAIT_MAX, &mut loaded.ended).await.is_ok();
            tell_printed(reports, &loaded.printed, u64::MAX);
            follow.loaded = (!has_ended && stays).then_some(loaded);
            Err(verdict::cannot_run(&failed))
        }
        Ok((listing, stream)) => {
            tell_printed(reports, &loaded.printed, listing.header.printed_bytes);
            loaded.printed.skip();
            let will_run = listing.is_loaded() && !listing.items.is_empty();
            // The suite may have started a server or made files, which the workers would meet.
            if !stays && will_run && tokio::time::timeout(LISTER_END_WAIT_MAX, &mut loaded.ended).await.is_err() {
                reports.tell(Event::Say("WARNING pytest did not end after it had listed the tests, and was killed"));
            }
            follow.loaded = (stays || !will_run).then_some(loaded);
            Ok(Collected { listing, took: began.elapsed(), on: None, connection: Some(stream) })
        }
        Err(stopped) => {
            let program = run.runner.as_ref().map(suite::program).unwrap_or_default();
            tell_printed(reports, &loaded.printed, u64::MAX);
            // A process that has exited needs no cleanup. A live one is ended together with everything else.
            let alive = !matches!(stopped, Stopped::Died(_));
            follow.loaded = (alive && stays).then_some(loaded);
            Err(stopped.failure(&program.to_string_lossy()))
        }
    }
}

pub(super) fn cannot_list(failure: Failure) -> Failure {
    Failure::collect(format!("cannot list the tests: {failure}"))
}

/// Reports the last of what the process has printed before the offset `end`.
fn tell_printed(reports: &mut Reports, printed: &Printed, end: u64) {
    match printed.rest_before(end, COLLECT_OUTPUT_BYTES_MAX) {
        Ok(bytes) if bytes.trim_ascii().is_empty() => {}
        Ok(bytes) => reports.tell(Event::Printed(&bytes)),
        Err(error) => reports.tell(Event::Say(&format!("WARNING cannot read what pytest printed: {error}"))),
    }
}

impl Stopped {
    fn failure(self, program: &str) -> Failure {
        match self {
            Self::Died(ended) => {
                let how = match ended.map(|ended| (ended.exit_code, ended.signal)) {
                    Some((_, signal @ 1..)) => format!("was killed by {}", attempt::signal_name(signal)),
                    Some((code @ 0.., _)) => format!("ended with exit code {code}"),
                    Some(_) => return Failure::collect(format!("cannot list the tests: cannot start {program}")),
                    None => "ended".to_owned(),
                };
                let when = "before it had listed all tests";
                Failure::collect(format!("cannot list the tests: {program} {how} {when}"))
            }
            Self::Unreadable(error) => Failure::collect(error.to_string()),
            Self::Unconnected(error) => Failure::collect(format!("cannot list the tests: {error}")),
            Self::Failed(failure) => failure,
        }
    }
}

/// The file of a socket. Dropping this value removes the file.
struct Socket(PathBuf);

impl Drop for Socket {
    fn drop(&mut self) {
        socket::remove(&self.0);
    }
}

/// Progress of a listing.
#[derive(Default)]
struct ListingProgress {
    bytes: Cell<u64>,
    items: Cell<usize>,
}

async fn receive(
    session: &Session,
    said: &mut Notices,
    reports: &mut Reports,
    listener: UnixListener,
    ended: &mut oneshot::Receiver<RunnersEnded>,
    began: Instant,
) -> Result<(Listing, UnixStream), Stopped> {
    let seen = ListingProgress::default();
    let reading = read(listener, &seen);
    let failed = session.failed();
    tokio::pin!(reading, failed);
    let mut ticks = tokio::time::interval(REDRAW_EVERY);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    // Set once the process has exited: how it ended, how much had arrived by then, and how long to wait for more.
    let mut gone: Option<(Option<RunnersEnded>, u64, tokio::time::Instant)> = None;
    loop {
        let silent_until = gone.as_ref().map(|(_, _, until)| *until);
        tokio::select! {
            biased;
            received = &mut reading => return match received {
                Err(Stopped::Died(_)) => Err(Stopped::Died(how_it_ended(gone, ended).await)),
                received => received,
            },
            failure = &mut failed => return Err(Stopped::Failed(failure)),
            how = &mut *ended, if gone.is_none() => {
                gone = Some((how.ok(), seen.bytes.get(), tokio::time::Instant::now() + COLLECT_DRAIN));
            }
            Some(line) = said.recv() => reports.tell(Event::Say(&line)),
            _ = ticks.tick() => reports.tell(Event::Collecting { tests: seen.items.get(), elapsed: began.elapsed() }),
            () = until(silent_until) => {
                if let Some((how, before, silent)) = &mut gone {
                    if *before == seen.bytes.get() {
                        return Err(Stopped::Died(how.take()));
                    }
                    (*before, *silent) = (seen.bytes.get(), tokio::time::Instant::now() + COLLECT_DRAIN);
                }
            }
        }
    }
}

async fn until(time: Option<tokio::time::Instant>) {
    match time {
        Some(time) => tokio::time::sleep_until(time).await,
        None => std::future::pending().await,
    }
}

/// Returns how the process ended. Waits for that if necessary, because the connection closes shortly before the process
/// exits.
async fn how_it_ended(
    gone: Option<(Option<RunnersEnded>, u64, tokio::time::Instant)>,
    ended: &mut oneshot::Receiver<RunnersEnded>,
) -> Option<RunnersEnded> {
    match gone {
        Some((how, ..)) => how,
        None => tokio::time::timeout(COLLECT_END_WAIT_MAX, ended).await.ok()?.ok(),
    }
}

/// Waits for the connection and reads the listing from it.
async fn read(listener: UnixListener, seen: &ListingProgress) -> Result<(Listing, UnixStream), Stopped> {
    let (mut stream, _) = listener.accept().await.map_err(Stopped::Unconnected)?;
    let mut receiver = Receiver::default();
    let mut buffer = vec![0; COLLECT_READ_BYTES];
    while !receiver.is_complete() {
        let count = stream.read(&mut buffer).await.map_err(Stopped::Unconnected)?;
        if count == 0 {
            return Err(Stopped::Died(None));
        }
        receiver.take(&buffer[..count]).map_err(Stopped::Unreadable)?;
        seen.bytes.set(seen.bytes.get() + count as u64);
        seen.items.set(receiver.items());
    }
    Ok((receiver.finish().map_err(Stopped::Unreadable)?, stream))
}

#[cfg(test)]
mod tests {
    use tokio::io::AsyncWriteExt;

    use super::*;
    use crate::host::ProjectDir;

    /// Receives a listing from a simulated process, which sends `frames` and ends as `how` says.
    async fn received(frames: &[&str], how: Option<RunnersEnded>) -> Result<Listing, Stopped> {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let place = ProjectDir::find(Some(dir.path())).expect("there is a working directory");
        let (session, mut said) = Session::new(place.clone(), None, None);
        let (listener, path) = socket::listen_for_listing(&place).expect("a short path");
        let (end, mut ended) = oneshot::channel();
        let bytes: Vec<u8> =
            frames.iter().flat_map(|json| [&(json.len() as u32).to_be_bytes()[..], json.as_bytes()].concat()).collect();
        let play = async {
            if !bytes.is_empty() {
                let mut stream = UnixStream::connect(&path).await.expect("somebody listens");
                stream.write_all(&bytes).await.expect("it is read");
            }
            match how {
                Some(how) => end.send(how).expect("it is waited for"),
                None => std::future::pending().await,
            }
        };
        let mut reports = Reports::default();
        let receive = receive(&session, &mut said, &mut reports, listener, &mut ended, Instant::now());
        tokio::select! {
            biased;
            received = receive => received.map(|(listing, _)| listing),
            () = async { play.await; std::future::pending().await } => unreachable!("it waits"),
        }
    }

    const ITEMS: &str = r#"{"type":"items","items":[{"item":"a.py::b"}]}"#;
    const DONE: &str = r#"{"type":"done","items":1,"problems":0,"fork":true}"#;

    fn exited(exit_code: i32) -> Option<RunnersEnded> {
        Some(RunnersEnded { exit_code, ..Default::default() })
    }

    #[tokio::test]
    async fn full_listing_survives_process_end() {
        for how in [None, exited(0)] {
            let listing = received(&[ITEMS, DONE], how).await;
            assert!(listing.is_ok_and(|listing| listing.items.len() == 1));
        }
    }

    #[tokio::test]
    async fn early_process_end_shows_exit_code() {
        for frames in [&[][..], &[ITEMS][..]] {
            let Err(stopped) = received(frames, exited(70)).await else { panic!("it is not complete") };
            let failure = stopped.failure("/p/python");
            assert_eq!(failure.code, crate::exit_code::COLLECT);
            assert!(failure.message.contains("/p/python ended with exit code 70"), "{failure}");
        }
    }

    #[tokio::test]
    async fn rubbish_is_no_listing() {
        assert!(matches!(received(&["{}"], None).await, Err(Stopped::Unreadable(_))));
    }
}
