//! Tests of the work that an overloaded coordinator refuses, and of the work that it never refuses.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use futures::future::BoxFuture;
use muster_client::{Client, ClientError, Connector, Growing, RetryPolicy, submit_run, submit_run_with};
use muster_coordinator::limits::{ADD_STREAMS_MAX, WATCHES_MAX};
use muster_coordinator::{ClusterChange, HostGauges};
use muster_core::leader::Usage;
use muster_core::limits::UNSEALED_SILENT_MS_MAX;
use muster_proto::Bytes;
use muster_proto::blob::BlobDigest;
use muster_proto::v1::watch_event::Kind as Told;
use muster_proto::v1::{
    BlobChunk, CancelRun, LoadLevel, NoteKind, Outcome, RunOptions, SealRun, StatusReply, Verdict, WatchEvent,
    WatchRequest,
};
use parking_lot::Mutex;
use sha2::{Digest, Sha256};
use tokio::sync::watch;
use tokio::time::Instant;
use tonic::{Code, Streaming};

use crate::common::{self, Dialer, FakeWorker, Host, MemConsensus, Watched, open, tasks, temporary};

/// Memory and disk readings that the test sets.
#[derive(Default)]
struct Gauges {
    memory: Mutex<Option<Usage>>,
    disk: Mutex<Option<Usage>>,
}

impl Gauges {
    fn memory_permille(&self, permille: u64) {
        *self.memory.lock() = Some(Usage { bytes: permille << 20, limit_bytes: 1_000 << 20 });
    }

    fn disk_free(&self, bytes: u64) {
        *self.disk.lock() = Some(Usage { bytes, limit_bytes: 1 << 20 });
    }
}

impl HostGauges for Gauges {
    fn memory(&self) -> Option<Usage> {
        *self.memory.lock()
    }

    fn disk(&self) -> Option<Usage> {
        *self.disk.lock()
    }
}

async fn host() -> (Host, Arc<Gauges>) {
    let gauges = Arc::<Gauges>::default();
    let given = Arc::clone(&gauges);
    let host = Host::with(MemConsensus::new(), Arc::default(), temporary(), |config| config.gauges = given).await;
    (host, gauges)
}

/// Waits, on the paused clock, until the node reports this load level.
async fn until(client: &Client, level: LoadLevel) -> StatusReply {
    for _ in 0..100 {
        let status = client.status().await.expect("the status is always served");
        if status.level() == level {
            return status;
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    panic!("never at {level:?}");
}

fn refused(error: &ClientError) -> String {
    assert_eq!(error.code(), Some(Code::ResourceExhausted), "{error}");
    assert!(error.pushback().is_some(), "it says when to ask again: {error}");
    error.to_string()
}

#[tokio::test(start_paused = true)]
async fn overload_finishes_only_old_work() {
    let (host, gauges) = host().await;
    let client = host.client().await;
    submit_run(&client, open("before"), tasks(3)).await.expect("submits");
    client.open(open("half")).await.expect("opens");
    gauges.memory_permille(900);
    let status = until(&client, LoadLevel::Overloaded).await;
    assert_eq!(status.level_reason, "it uses 900 MiB of memory, of 1000 MiB");
    let text = refused(&client.open(open("after")).await.expect_err("is refused"));
    assert!(text.contains("overloaded") && text.contains("900 MiB"), "{text}");
    refused(&client.add(chunk("half")).await.expect_err("is refused"));
    assert_eq!(client.status().await.expect("is served").refused, 2);
    host.worker("w", 1, 4).await.work(Box::new(|_| Outcome::Passed), 3).await;
    let watched = Watched::to_end(&client, "before", 0).await;
    assert_eq!(watched.ended.expect("ended").verdict(), Verdict::Passed);
    client.seal(SealRun { run_id: "half".into(), ..SealRun::default() }).await.expect("what is there may end");
    gauges.memory_permille(100);
    until(&client, LoadLevel::Normal).await;
    client.open(open("after")).await.expect("there is room again");
}

/// A run that is not complete does not end, and keeps what it holds.
#[tokio::test(start_paused = true)]
async fn open_runs_grow_while_workers_idle() {
    let (host, gauges) = host().await;
    let client = host.client().await;
    client.open(open("half")).await.expect("opens");
    let worker = host.worker("w", 1, 4).await;
    gauges.memory_permille(900);
    until(&client, LoadLevel::Overloaded).await;
    refused(&client.open(open("after")).await.expect_err("is refused"));
    client.add(chunk("half")).await.expect("is added");
    client.seal(SealRun { run_id: "half".into(), tasks: 1, ..SealRun::default() }).await.expect("is all");
    worker.work(Box::new(|_| Outcome::Passed), 1).await;
    let watched = Watched::to_end(&client, "half", 0).await;
    assert_eq!(watched.ended.expect("ended").verdict(), Verdict::Passed);
    client.open(open("rest")).await.expect_err("is refused");
}

fn chunk(run_id: &str) -> muster_proto::v1::AddTasks {
    muster_proto::v1::AddTasks { run_id: run_id.into(), seq: 0, tasks: tasks(1) }
}

#[tokio::test(start_paused = true)]
async fn overload_refuses_open_task_stream() {
    let (host, gauges) = host().await;
    let client = host.client().await;
    client.open(open("run")).await.expect("opens");
    let (chunks, sent) = tokio::sync::mpsc::channel(1);
    let mut answers =
        client.add_stream("run", tokio_stream::wrappers::ReceiverStream::new(sent)).await.expect("is taken");
    chunks.send(chunk("run")).await.expect("the stream is open");
    assert_eq!(answers.message().await.expect("is added").expect("an answer").tasks, 1);
    gauges.memory_permille(900);
    until(&client, LoadLevel::Overloaded).await;
    let next = muster_proto::v1::AddTasks { seq: 1, ..chunk("run") };
    chunks.send(next).await.expect("the stream is open");
    let status = answers.message().await.expect_err("is refused");
    assert_eq!(status.code(), Code::ResourceExhausted);
    assert!(status.metadata().contains_key(muster_proto::RETRY_PUSHBACK), "{status:?}");
}

#[tokio::test(start_paused = true)]
async fn busy_refuses_only_low_priority() {
    let (host, gauges) = host().await;
    let client = host.client().await;
    let run = |run_id: &str, priority| {
        let options = Some(RunOptions { priority, ..RunOptions::default() });
        muster_proto::v1::OpenRun { options, ..open(run_id) }
    };
    client.open(run("low-before", -1)).await.expect("opens");
    gauges.memory_permille(750);
    until(&client, LoadLevel::Busy).await;
    refused(&client.open(run("low", -1)).await.expect_err("is refused"));
    refused(&client.add(chunk("low-before")).await.expect_err("is refused"));
    client.open(run("low-before", -1)).await.expect("it is there, and its client says that it goes on");
    client.open(run("usual", 0)).await.expect("opens");
    client.add(chunk("usual")).await.expect("is added");
}

#[tokio::test(start_paused = true)]
async fn full_disk_stops_leases_not_results() {
    let (host, gauges) = host().await;
    gauges.disk_free(10 << 20);
    let client = host.client().await;
    submit_run(&client, open("run"), tasks(2)).await.expect("submits");
    let mut worker: FakeWorker = host.worker("w", 1, 1).await;
    worker.credits(1).await;
    worker.hear_until("a lease", |worker| worker.held.len() == 1).await;
    gauges.disk_free(0);
    let status = until(&client, LoadLevel::ReadOnly).await;
    assert!(status.level_reason.contains("free some space"), "{}", status.level_reason);
    refused(&client.open(open("other")).await.expect_err("is refused"));
    refused(&client.quarantine("w", true, "sick").await.expect_err("is refused"));
    worker.finish(Outcome::Passed).await;
    worker.credits(1).await;
    worker.beat(7).await;
    common::everybody_waits().await;
    assert!(worker.held.is_empty(), "nothing new is leased");
    let ledger = client.get("run").await.expect("is read").ledger.expect("has one");
    assert_eq!((ledger.passed, ledger.pending), (1, 1));
    gauges.disk_free(10 << 20);
    worker.hear_until("a lease again", |worker| worker.held.len() == 1).await;
    worker.finish(Outcome::Passed).await;
    let watched = Watched::to_end(&client, "run", 0).await;
    assert_eq!(watched.ended.expect("ended").verdict(), Verdict::Passed);
}

/// Log time advances although no other command is due.
#[tokio::test(start_paused = true)]
async fn growing_run_waits_for_live_client() {
    let (host, _) = host().await;
    let (client, dialer) = (host.client().await, host.dialer());
    let mut run = Growing::open(&dialer, RetryPolicy::default(), open("run")).await.expect("opens");
    run.add(tasks(1)).await.expect("is added");
    let most = Duration::from_millis(UNSEALED_SILENT_MS_MAX) * 9 / 10;
    for _ in 0..2 {
        tokio::time::sleep(most).await;
        run.goes_on().await.expect("it is known");
    }
    assert!(!client.get("run").await.expect("is read").sealed);
    drop(run);
    tokio::time::sleep(most * 2).await;
    let left = client.get("run").await.expect("is read");
    assert!(left.sealed && left.abandoned, "{left:?}");
}

/// Creates a message with a whole blob, or the first of several messages.
fn blob(bytes: u64, data: &[u8]) -> BlobChunk {
    let digest = BlobDigest::from(<[u8; 32]>::from(Sha256::digest(data)));
    BlobChunk { digest: digest.to_field(), bytes, data: Bytes::copy_from_slice(data), ..BlobChunk::default() }
}

#[tokio::test]
async fn disk_reserve_refuses_only_uploads() {
    let (host, gauges) = host().await;
    let client = host.client().await;
    let put = async |chunks: Vec<BlobChunk>| client.put_blobs(futures::stream::iter(chunks)).await;
    gauges.disk_free((1 << 20) + 100);
    put(vec![blob(100, &[1; 100])]).await.expect("exactly fits above the reserve");
    let rest = BlobChunk { data: Bytes::from_static(b"2"), ..BlobChunk::default() };
    let in_parts = vec![blob(101, &[2; 100]), rest];
    let copied = BlobChunk { here: true, upload: true, ..blob(101, &[2; 101]) };
    for chunks in [vec![blob(101, &[2; 101])], in_parts, vec![copied]] {
        let error = put(chunks).await.expect_err("does not");
        assert!(error.may_differ_elsewhere(), "another node may have room: {error}");
        let text = refused(&error);
        assert!(text.contains("n1 has no room") && text.contains("must stay free"), "{text}");
    }
    assert_eq!(client.status().await.expect("is served").refused, 3);
    gauges.disk_free(0);
    let needed = BlobChunk { here: true, ..blob(101, &[2; 101]) };
    put(vec![needed]).await.expect("another node brings what was acknowledged");
    gauges.disk_free((1 << 20) + 101);
    put(vec![blob(101, &[3; 101])]).await.expect("what was refused holds no room");
}

#[tokio::test(start_paused = true)]
async fn excess_clients_get_a_retry_delay() {
    let (host, _) = host().await;
    let client = host.client().await;
    client.open(open("run")).await.expect("opens");
    let (mut others, mut watches, mut adding) = (client.clone(), Vec::new(), Vec::new());
    let request = WatchRequest { run_id: "run".into(), cursor: 0 };
    for nth in 0..WATCHES_MAX {
        // A connection allows only a limited number of streams.
        if nth.is_multiple_of(50) {
            others = host.client().await;
        }
        watches.push(others.watch(request.clone()).await.expect("there is room"));
        if nth < ADD_STREAMS_MAX {
            adding.push(others.add_stream("run", futures::stream::pending()).await.expect("there is room"));
        }
    }
    refused(&client.watch(request).await.expect_err("there is none"));
    refused(&client.add_stream("run", futures::stream::pending()).await.expect_err("there is none"));
}

#[tokio::test(start_paused = true)]
async fn run_is_cancellable_at_every_load() {
    let (host, gauges) = host().await;
    let client = host.client().await;
    submit_run(&client, open("run"), tasks(2)).await.expect("submits");
    gauges.disk_free(0);
    until(&client, LoadLevel::ReadOnly).await;
    client.cancel(CancelRun { run_id: "run".into(), ..CancelRun::default() }).await.expect("is cancelled");
    let watched = Watched::to_end(&client, "run", 0).await;
    assert_eq!(watched.ended.expect("ended").verdict(), Verdict::Cancelled);
}

#[tokio::test(start_paused = true)]
async fn watchers_see_overload_and_its_end() {
    let (host, gauges) = host().await;
    let client = host.client().await;
    submit_run(&client, open("run"), tasks(1)).await.expect("submits");
    let watching = tokio::spawn({
        let client = client.clone();
        async move { Watched::to_end(&client, "run", 0).await }
    });
    common::everybody_waits().await;
    gauges.memory_permille(900);
    until(&client, LoadLevel::Overloaded).await;
    gauges.memory_permille(0);
    until(&client, LoadLevel::Normal).await;
    host.worker("w", 1, 1).await.work(Box::new(|_| Outcome::Passed), 1).await;
    let notes = watching.await.expect("no panic").notes;
    let told: Vec<_> = notes.iter().filter(|note| note.kind() == NoteKind::LevelChanged).collect();
    assert_eq!(told.len(), 2, "{notes:?}");
    assert!(told[0].text.contains("n1 is overloaded") && told[1].text.contains("room again"), "{told:?}");
}

/// Returns the number of progress reports that a watcher gets while one task runs for this many seconds.
async fn told_of_progress(stream: &mut Streaming<WatchEvent>, worker: &mut FakeWorker, seconds: u64) -> usize {
    let mut told = 0;
    for second in 0..seconds {
        // The coordinator gives up a worker that is silent for long.
        worker.beat(second).await;
        let until = Instant::now() + Duration::from_secs(1);
        while let Ok(event) = tokio::time::timeout_at(until, stream.message()).await {
            let event = event.expect("goes on").expect("the run has not ended");
            told += usize::from(matches!(event.kind, Some(Told::Progress(_))));
        }
    }
    told
}

#[tokio::test(start_paused = true)]
async fn busy_load_slows_progress_reports() {
    let (host, gauges) = host().await;
    let client = host.client().await;
    submit_run(&client, open("run"), tasks(1)).await.expect("submits");
    let mut worker = host.worker("w", 1, 1).await;
    worker.credits(1).await;
    worker.hear_until("a lease", |worker| worker.held.len() == 1).await;
    worker.started(worker.held.keys().copied().collect()).await;
    let mut stream = client.watch(WatchRequest { run_id: "run".into(), cursor: 0 }).await.expect("watches");
    let with_room = told_of_progress(&mut stream, &mut worker, 10).await;
    gauges.memory_permille(750);
    until(&client, LoadLevel::Busy).await;
    let busy = told_of_progress(&mut stream, &mut worker, 10).await;
    assert!(with_room > 50 && (8 * busy..=12 * busy).contains(&with_room), "{with_room}, then {busy}");
}

#[tokio::test(start_paused = true)]
async fn full_disk_transfers_leadership() {
    for (voters, handed_over) in [(1, vec![]), (3, vec![ClusterChange::Transfer { to: None }])] {
        let (host, gauges) = host().await;
        host.consensus.set_voters(voters);
        gauges.disk_free(10 << 20);
        common::everybody_waits().await;
        assert_eq!(host.consensus.changes(), [], "there is room");
        gauges.disk_free(0);
        until(&host.client().await, LoadLevel::ReadOnly).await;
        // The node checks its load several times a second, but does not request a new leader each time.
        tokio::time::sleep(Duration::from_secs(5)).await;
        assert_eq!(host.consensus.changes(), handed_over, "{voters} voters");
    }
}

/// Connector that reports when the client waits, and counts connections.
struct Patient {
    dialer: Dialer,
    waits: watch::Sender<Duration>,
    connections: AtomicUsize,
}

impl Patient {
    fn new(host: &Host) -> Self {
        let waits = watch::Sender::new(Duration::ZERO);
        Self { dialer: host.dialer(), waits, connections: AtomicUsize::new(0) }
    }
}

impl Connector for Patient {
    fn connect(&self) -> BoxFuture<'_, Result<Client, ClientError>> {
        self.connections.fetch_add(1, Ordering::Relaxed);
        self.dialer.connect()
    }

    fn retrying(&self, error: &ClientError, wait: Duration) {
        refused(error);
        self.waits.send_modify(|waits| *waits += wait);
    }
}

#[tokio::test(start_paused = true)]
async fn refused_client_retries_after_delay() {
    let (host, gauges) = host().await;
    gauges.memory_permille(900);
    until(&host.client().await, LoadLevel::Overloaded).await;
    let connector = Patient::new(&host);
    let mut waited = connector.waits.subscribe();
    let policy = RetryPolicy { retries_max: 0, ..RetryPolicy::default() };
    let submitting = submit_run_with(&connector, policy, open("run"), tasks(5));
    let relief = async {
        // This is far longer than the client would tolerate a failure, because its policy allows no retries.
        waited.wait_for(|waits| *waits > Duration::from_secs(60)).await.expect("it waits again and again");
        gauges.memory_permille(0);
    };
    let (submitted, ()) = tokio::join!(submitting, relief);
    assert_eq!(submitted.expect("is served in the end").tasks, 5);
    assert_eq!(connector.connections.load(Ordering::Relaxed), 1, "the connection was well all the time");
}

#[tokio::test(start_paused = true)]
async fn client_gives_up_with_last_refusal() {
    let (host, gauges) = host().await;
    gauges.memory_permille(900);
    until(&host.client().await, LoadLevel::Overloaded).await;
    let connector = Patient::new(&host);
    let policy = RetryPolicy { overload_max: Duration::from_secs(30), ..RetryPolicy::default() };
    let error = submit_run_with(&connector, policy, open("run"), tasks(5)).await.expect_err("gives up").to_string();
    assert!(error.contains("gave up after") && error.contains("overloaded"), "{error}");
    let waited = *connector.waits.borrow();
    assert!(waited >= Duration::from_secs(30) && waited <= Duration::from_secs(33), "{waited:?}");
}
