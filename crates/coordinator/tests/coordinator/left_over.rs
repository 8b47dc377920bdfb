//! Tests of the remains of an ended worker: its session and its finished results. The session stays until a report
//! confirms that none of its processes run.

use std::time::Duration;

use muster_client::submit_run;
use muster_proto::v1::coordinator_message::Kind as Told;
use muster_proto::v1::worker_message::Kind as Said;
use muster_proto::v1::{Farewell, LeftOver, NoteKind, Outcome, ProcessIdentity, RegisterWorker};

use crate::common::{self, FakeWorker, Host, Watched, open, report, tasks};

/// Returns the hello of a later process of the same worker.
fn again() -> RegisterWorker {
    let process = ProcessIdentity { boot_id: "boot".into(), pid: 4712, start_ticks: 2, ..Default::default() };
    RegisterWorker { nonce: 2, process: Some(process), ..FakeWorker::hello("w", 1, 2, 2) }
}

/// Lets a worker with two leases die after it finished the first task. Returns the report of that task.
async fn died(host: &Host) -> LeftOver {
    let client = host.client().await;
    submit_run(&client, open("run-1"), tasks(2)).await.expect("submits");
    let mut worker = FakeWorker::connect(&host.dialer(), FakeWorker::hello("w", 1, 2, 2)).await;
    worker.credits(2).await;
    worker.hear_until("two leases", |worker| worker.held.len() == 2).await;
    let reports = vec![report(worker.held.values().next().expect("two"), Outcome::Passed)];
    let left = LeftOver { cluster: worker.welcome.cluster.clone(), session: worker.welcome.session, reports };
    worker.die();
    left
}

/// Restarts the worker, which sends the earlier report first. Returns whether each task then has a result, and its
/// number of attempts.
async fn restart(host: &Host, left: LeftOver) -> Vec<(bool, usize)> {
    let worker = FakeWorker::begin(&host.dialer()).await.expect("the host serves");
    worker.say(Said::LeftOver(left)).await;
    let worker = worker.register_as(again()).await.expect("is welcome");
    let tasks = results(host);
    drop(worker);
    tasks
}

/// Returns for each task whether it has its result, and the number of its ended attempts.
fn results(host: &Host) -> Vec<(bool, usize)> {
    host.consensus.read(|state| {
        let run = state.run_by_id("run-1").expect("submitted");
        let tasks = (0..2).map(|index| run.task(index).expect("two"));
        tasks.map(|task| (task.result().is_some(), task.attempts().len())).collect()
    })
}

/// Builds the farewell for the session of [`died`].
fn farewell(left: &LeftOver) -> Farewell {
    Farewell { cluster: left.cluster.clone(), worker: "w".into(), session: left.session, nonce: 1, in_order: false }
}

/// Sends the farewell in place of the worker. Returns the answer.
async fn say(host: &Host, left: Option<LeftOver>, farewell: Farewell) -> String {
    let mut stream = FakeWorker::begin(&host.dialer()).await.expect("the host serves");
    if let Some(left) = left {
        stream.say(Said::LeftOver(left)).await;
    }
    stream.say(Said::Farewell(farewell)).await;
    match stream.hear().await {
        Ok(Some(Told::Goodbye(goodbye))) => goodbye.reason,
        other => panic!("not answered: {other:?}"),
    }
}

#[tokio::test(start_paused = true)]
async fn leftover_results_are_recorded() {
    let host = Host::new().await;
    let left = died(&host).await;
    assert_eq!(restart(&host, left).await, [(true, 1), (false, 1)], "the second is lost with its session");
}

#[tokio::test(start_paused = true)]
async fn leftovers_of_others_are_ignored() {
    let host = Host::new().await;
    let left = died(&host).await;
    let other = LeftOver { cluster: "another".into(), ..left };
    assert_eq!(restart(&host, other).await, [(false, 1), (false, 1)]);

    let host = Host::new().await;
    let left = died(&host).await;
    let worker = FakeWorker::begin(&host.dialer()).await.expect("the host serves");
    worker.say(Said::LeftOver(left)).await;
    let worker = worker.register_as(FakeWorker::hello("v", 9, 1, 1)).await.expect("is welcome");
    let ended = host.consensus.read(|state| state.run_by_id("run-1").expect("submitted").ledger().ended());
    assert_eq!(ended, 0);
    drop(worker);
}

#[tokio::test(start_paused = true)]
async fn wrong_token_leftover_is_ignored() {
    let host = Host::new().await;
    let mut left = died(&host).await;
    left.reports[0].token += 1_000;
    assert_eq!(restart(&host, left).await, [(false, 1), (false, 1)], "fenced");
}

#[tokio::test(start_paused = true)]
async fn farewell_frees_leases_after_kill() {
    let host = Host::new().await;
    let left = died(&host).await;
    let (farewell, began) = (farewell(&left), tokio::time::Instant::now());
    assert_eq!(say(&host, Some(left), farewell.clone()).await, "session 1 has ended");
    assert!(began.elapsed() < Duration::from_secs(1), "it waited for the leases: {:?}", began.elapsed());
    assert_eq!(results(&host), [(true, 1), (false, 1)], "what had ended counts, the rest runs again");
    assert_eq!(host.consensus.read(|state| state.sessions().count()), 0);
    let again = say(&host, None, farewell).await;
    assert!(again.contains("there is no session 1"), "{again}");
}

#[tokio::test(start_paused = true)]
async fn unknown_farewell_is_refused() {
    let host = Host::new().await;
    let left = died(&host).await;
    let right = farewell(&left);
    let strangers = [
        Farewell { nonce: 2, ..right.clone() },
        Farewell { worker: "v".into(), ..right.clone() },
        Farewell { cluster: "another".into(), ..right },
    ];
    for stranger in strangers {
        assert!(say(&host, None, stranger).await.contains("there is no session"));
    }
    assert_eq!(results(&host), [(false, 0), (false, 0)], "both are still leased");
}

#[tokio::test(start_paused = true)]
async fn late_farewell_keeps_new_session() {
    let host = Host::new().await;
    let left = died(&host).await;
    let mut worker = FakeWorker::connect(&host.dialer(), again()).await;
    worker.credits(2).await;
    worker.hear_until("both again", |worker| worker.held.len() == 2).await;
    let farewell = farewell(&left);
    assert!(say(&host, Some(left), farewell).await.contains("there is no session 1"));
    worker.finish(Outcome::Passed).await;
    assert_eq!(results(&host), [(true, 2), (true, 2)]);
}

#[tokio::test(start_paused = true)]
async fn orderly_exit_is_left_and_not_lost() {
    let host = Host::new().await;
    let client = host.client().await;
    submit_run(&client, open("run-1"), tasks(2)).await.expect("submits");
    let watch = tokio::spawn({
        let client = client.clone();
        async move { Watched::to_end(&client, "run-1", 0).await }
    });
    let worker = host.worker("w", 1, 1).await;
    let cluster = worker.welcome.cluster.clone();
    common::everybody_waits().await;
    let left = Farewell { cluster, worker: "w".into(), session: 1, nonce: 1, in_order: true };
    assert_eq!(say(&host, None, left).await, "session 1 has ended");
    let mut hello = FakeWorker::hello("v", 2, 2, 2);
    hello.process.as_mut().expect("has one").pid = 4_712;
    let mut next = FakeWorker::connect(&host.dialer(), hello).await;
    next.credits(2).await;
    next.hear_until("both", |worker| worker.held.len() == 2).await;
    next.finish(Outcome::Passed).await;
    let notes = watch.await.expect("no panic").notes;
    let told =
        |kind| notes.iter().filter(|note| note.kind() == kind).map(|note| note.text.as_str()).collect::<Vec<_>>();
    assert_eq!(told(NoteKind::WorkerLeft), ["worker w left: it was told to stop"]);
    assert_eq!(told(NoteKind::WorkerLost), [] as [&str; 0]);
}

#[tokio::test(start_paused = true)]
async fn disconnected_idle_worker_expires() {
    let host = Host::new().await;
    let client = host.client().await;
    let worker = host.worker("w", 3, 3).await;
    let away = async |client: &muster_client::Client| {
        let rows = client.workers().await.expect("listed");
        rows.iter().map(|row| row.away).collect::<Vec<_>>()
    };
    assert_eq!(away(&client).await, [false]);
    let began = tokio::time::Instant::now();
    worker.die();
    while away(&client).await == [false] {
        tokio::task::yield_now().await;
    }
    assert!(began.elapsed() < Duration::from_secs(1), "{:?}", began.elapsed());
    assert_eq!(client.status().await.expect("told").slots_away, 3);
    host.until("it is given up", |state| state.sessions().next().is_none()).await;
    assert!(began.elapsed() < Duration::from_secs(6), "{:?}", began.elapsed());
}
