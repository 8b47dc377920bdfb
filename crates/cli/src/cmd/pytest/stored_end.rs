//! Stores the joined end of pytest in the cluster, and reads it back. So every later reader gives the same answer.

use muster_client::{Backoff, ClientError, Connector, RetryPolicy};
use muster_proto::limits::{JOINED_PRINTED_BYTES_MAX, MESSAGE_TEXT_BYTES_MAX};
use muster_proto::v1::{JoinedEnd, SetJoinedEnd};
use tokio::time::Instant;

use super::loaded::Trouble;
use crate::exit_code::FAILED;
use crate::host::Session;
use crate::limits::{JOIN_POLL, JOIN_WAIT_MAX};
use crate::report::{Event, Reports, sanitise};

/// Reason why a run has no joined end, for people.
pub(super) const MISSING: &str = "the reports of the workers were not joined";

/// Returns the end to store, or `None` if it is not known whether it fails the run.
pub(super) fn of(troubles: &[Trouble], printed: &[u8]) -> Option<JoinedEnd> {
    let mut failure = match troubles.iter().find(|trouble| trouble.code == FAILED) {
        Some(trouble) => trouble.line.clone(),
        None if troubles.is_empty() => String::new(),
        None => return None,
    };
    while failure.len() > MESSAGE_TEXT_BYTES_MAX {
        failure.pop();
    }
    let begins_line = |at: &usize| *at == 0 || printed[at - 1] == b'\n';
    let from = (printed.len().saturating_sub(JOINED_PRINTED_BYTES_MAX)..printed.len()).find(begins_line);
    Some(JoinedEnd { failure, printed: printed[from.unwrap_or(printed.len())..].to_vec().into() })
}

/// Stores the end, through a change of leaders.
///
/// # Errors
/// Returns why the cluster does not have it, for people.
pub(super) async fn store(session: &Session, run_id: &str, end: JoinedEnd) -> Result<(), String> {
    let request = SetJoinedEnd { run_id: run_id.to_owned(), end: Some(end) };
    let mut backoff = Backoff::new(RetryPolicy::default());
    loop {
        let Err(error) = async { session.connect().await?.set_end(request.clone()).await }.await else { return Ok(()) };
        backoff.recover(session, error).await.map_err(|error| error.to_string())?;
    }
}

/// Waits until the command that submitted the run has stored its end. That command may be dead.
pub(super) async fn wait(session: &Session, run_id: &str) -> Result<Box<JoinedEnd>, String> {
    let until = Instant::now() + JOIN_WAIT_MAX;
    loop {
        let run: Result<_, ClientError> = async { session.connect().await?.get(run_id).await }.await;
        match run.map(|run| run.joined_end) {
            Ok(Some(end)) => return Ok(end),
            Ok(None) if Instant::now() >= until => return Err(MISSING.to_owned()),
            Err(error) if Instant::now() >= until => return Err(format!("cannot read the joined reports: {error}")),
            Err(error) => session.retrying(&error, JOIN_POLL),
            Ok(None) => {}
        }
        tokio::time::sleep(JOIN_POLL).await;
    }
}

/// Reports what pytest printed. Returns the reason why the run is not green, if any.
pub(super) fn tell(end: &JoinedEnd, reports: &mut Reports) -> Option<Trouble> {
    if !end.printed.trim_ascii().is_empty() {
        reports.tell(Event::Say("last lines of pytest's end, with the reports of all workers:"));
        reports.tell(Event::Printed(&end.printed));
    }
    (!end.failure.is_empty()).then(|| Trouble { code: FAILED, line: sanitise::line(&end.failure).into_owned() })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::exit_code::INCOMPLETE;

    #[test]
    fn only_a_known_end_is_stored() {
        let trouble = |code| Trouble { code, line: "ä".repeat(MESSAGE_TEXT_BYTES_MAX) };
        assert_eq!(of(&[], b"all\n"), Some(JoinedEnd { failure: String::new(), printed: "all\n".into() }));
        assert_eq!(of(&[trouble(INCOMPLETE)], b""), None);
        let printed = [&[b'x'; JOINED_PRINTED_BYTES_MAX][..], b"\nlast\n"].concat();
        let end = of(&[trouble(INCOMPLETE), trouble(FAILED)], &printed).expect("it has failed");
        assert_eq!((end.failure.len(), &end.printed[..]), (MESSAGE_TEXT_BYTES_MAX, &b"last\n"[..]));
    }
}
