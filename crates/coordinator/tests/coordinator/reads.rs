//! Stale reads: they need no leader, are marked, and include everything that their caller has seen.

use muster_client::{Access, Client, submit_run};
use muster_proto::v1::{CancelRun, ListRunsRequest, ListTasksRequest, Outcome, TaskState};
use tonic::Code;

use crate::common::cluster::Cluster;
use crate::common::{self, Dialer, Host, open, tasks};

async fn client_with(dialer: &Dialer, access: &Access) -> Client {
    Client::with_access(dialer.channel().await.expect("the host serves"), "the test's pipe", access)
}

#[tokio::test(flavor = "multi_thread")]
async fn leaderless_reads_report_their_age() {
    let mut cluster = Cluster::of(3).await;
    let leader = cluster.leader().await;
    submit_run(&cluster.nodes[leader].client().await, open("run-1"), tasks(3)).await.expect("submits");
    for node in &cluster.nodes {
        node.until("the run", |state| state.run_by_id("run-1").is_some_and(|run| run.sealed())).await;
    }
    cluster.stop(leader).await;
    cluster.stop(0).await;
    let node = &cluster.nodes[0];
    let client = node.client().await;
    let error = client.get("run-1").await.expect_err("nobody confirms that this is the newest");
    assert_eq!(error.code(), Some(Code::Unavailable), "{error}");
    let stale = client.stale();
    assert_eq!(stale.stale_as_of(), None, "nothing was read yet");
    assert_eq!(stale.get("run-1").await.expect("is read").ledger.expect("has one").selected, 3);
    let as_of = stale.stale_as_of().expect("it is marked");
    assert!(as_of > 0 && as_of <= node.raft.applied(), "{as_of}");
    assert_eq!(stale.list(ListRunsRequest::default()).await.expect("is read").runs.len(), 1);
    let request = ListTasksRequest { run_id: "run-1".into(), ..ListTasksRequest::default() };
    assert_eq!(stale.tasks(request).await.expect("is read").rows.len(), 3);
    assert_eq!(stale.workers().await.expect("is read"), []);
    assert_eq!(stale.tenants().await.expect("is read").len(), 1);
    assert!(!stale.why("run-1", 0).await.expect("is read").lines.is_empty());
    assert_eq!(stale.status().await.expect("is read").live_runs, 1);
}

/// One client uses two nodes that apply the same log. The first node is ahead.
#[tokio::test(start_paused = true)]
async fn stale_read_waits_for_seen_entries() {
    let (ahead, behind, access) = (Host::new().await, Host::new().await, Access::default());
    submit_run(&client_with(&ahead.dialer(), &access).await, open("run-1"), tasks(3)).await.expect("submits");
    let stale = client_with(&behind.dialer(), &access).await.stale();
    let error = stale.get("run-1").await.expect_err("it does not come");
    assert_eq!(error.code(), Some(Code::Unavailable), "{error}");
    assert!(error.may_differ_elsewhere() && error.to_string().contains("has seen entry"), "{error}");
    let reading = tokio::spawn({
        let stale = stale.clone();
        async move { stale.get("run-1").await }
    });
    common::everybody_waits().await;
    assert!(!reading.is_finished(), "an answer now would be without what this client did");
    submit_run(&behind.client().await, open("run-1"), tasks(3)).await.expect("comes here, too");
    assert!(reading.await.expect("no panic").expect("is read").sealed);
    let stranger = behind.client().await.stale();
    stranger.get("run-1").await.expect("whoever has seen nothing waits for nothing");
}

#[tokio::test(start_paused = true)]
async fn unknown_run_cancel_confirms_read() {
    let host = Host::new().await;
    let client = host.client().await;
    host.consensus.confirm(false);
    let cancel = CancelRun { run_id: "run-1".into(), ..CancelRun::default() };
    let error = client.cancel(cancel.clone()).await.expect_err("it may have been opened on the real leader");
    assert_eq!(error.code(), Some(Code::Unavailable), "{error}");
    host.consensus.confirm(true);
    assert_eq!(client.cancel(cancel).await.expect_err("there is none").code(), Some(Code::NotFound));
}

#[tokio::test(start_paused = true)]
async fn leased_tasks_are_listed_by_worker() {
    let host = Host::new().await;
    let client = host.client().await;
    submit_run(&client, open("run-1"), tasks(1)).await.expect("submits");
    let (mut before, mut now) = (host.worker("before", 1, 1).await, host.worker("now", 1, 1).await);
    before.credits(1).await;
    before.hear_until("a lease", |worker| worker.held.len() == 1).await;
    before.finish(Outcome::Env).await;
    now.credits(1).await;
    now.hear_until("a lease", |worker| worker.held.len() == 1).await;
    let listed = async |worker: &str, state| {
        let mut request =
            ListTasksRequest { run_id: "run-1".into(), worker: worker.into(), ..ListTasksRequest::default() };
        request.set_state(state);
        client.tasks(request).await.expect("is read").rows.len()
    };
    assert_eq!((listed("now", TaskState::Leased).await, listed("before", TaskState::Leased).await), (1, 0));
    assert_eq!(listed("before", TaskState::Unspecified).await, 1, "it had an attempt");
}
