//! Several entries in flight at once, and chunks of tasks that do not wait for one another.

use std::collections::BTreeSet;
use std::time::Duration;

use muster_coordinator::limits::ADDS_IN_FLIGHT_MAX;
use muster_core::leader::limits::{ENTRIES_IN_FLIGHT_MAX, ENTRY_COMPANY_BYTES};
use muster_proto::Message;
use muster_proto::limits::TASK_ITEM_BYTES_MAX;
use muster_proto::v1::command::Kind;
use muster_proto::v1::{AddTasks, CancelRun};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::Code;

use crate::common::{Host, open, tasks};

/// Waits until all sent requests have reached the main loop. The paused clock advances only when every task waits.
async fn everybody_waits() {
    // This is less than the time after which a coordinator considers an entry too slow.
    tokio::time::sleep(Duration::from_millis(50)).await;
}

#[tokio::test(start_paused = true)]
async fn entries_in_flight_are_limited() {
    let host = Host::new().await;
    let client = host.client().await;
    let runs = ENTRIES_IN_FLIGHT_MAX + 5;
    for number in 0..runs {
        client.open(open(&format!("run-{number}"))).await.expect("opens");
    }
    let before = host.consensus.entry_count();
    host.consensus.hold(true);
    let mut adds = Vec::new();
    for number in 0..runs {
        let (client, mut chunk) = (client.clone(), chunk(0, 4));
        chunk.run_id = format!("run-{number}");
        // The chunk is large enough to get an entry without waiting for other commands.
        chunk.tasks.iter_mut().for_each(|task| task.item = "x".repeat(TASK_ITEM_BYTES_MAX));
        chunk.tasks.iter_mut().for_each(|task| task.command = None);
        assert!(chunk.encoded_len() >= ENTRY_COMPANY_BYTES);
        adds.push(tokio::spawn(async move { client.add(chunk).await }));
        everybody_waits().await;
        assert_eq!(host.consensus.in_flight(), (number + 1).min(ENTRIES_IN_FLIGHT_MAX));
    }
    host.consensus.hold(false);
    for add in adds {
        // The runs have no runner for these items, so the state refuses them. The log contains them nevertheless.
        assert!(add.await.expect("no panic").is_err());
    }
    assert_eq!(host.consensus.entry_count() - before, ENTRIES_IN_FLIGHT_MAX + 1, "the rest shared one");
}

#[tokio::test(start_paused = true)]
async fn small_requests_share_next_entry() {
    let host = Host::new().await;
    let client = host.client().await;
    client.open(open("first")).await.expect("opens");
    let before = host.consensus.entry_count();
    host.consensus.hold(true);
    let mut opens = Vec::new();
    for number in 0..5 {
        let client = client.clone();
        opens.push(tokio::spawn(async move { client.open(open(&format!("run-{number}"))).await.expect("opens") }));
        everybody_waits().await;
        assert_eq!(host.consensus.in_flight(), 1);
    }
    host.consensus.hold(false);
    for open in opens {
        assert!(!open.await.expect("no panic").existed);
    }
    assert_eq!(host.consensus.entry_count() - before, 2);
}

#[tokio::test(start_paused = true)]
async fn in_flight_grants_are_not_repeated() {
    let host = Host::new().await;
    let client = host.client().await;
    muster_client::submit_run(&client, open("run-1"), tasks(1)).await.expect("submits");
    client.open(open("run-2")).await.expect("opens");
    let mut worker = host.worker("w", 4, 8).await;
    host.consensus.hold(true);
    worker.credits(8).await;
    host.consensus.until_in_flight().await;
    // Now there are grants to plan, and another entry that could carry them.
    worker.credits(8).await;
    everybody_waits().await;
    let cancel = CancelRun { run_id: "run-2".into(), ..CancelRun::default() };
    let cancelling = tokio::spawn(async move { client.cancel(cancel).await });
    host.consensus.until_in_flight_are(2).await;
    host.consensus.hold(false);
    cancelling.await.expect("no panic").expect("is cancelled");
    worker.hear_until("its lease", |worker| !worker.held.is_empty()).await;
    everybody_waits().await;
    let grants = host.consensus.commands().into_iter().filter_map(|command| match command {
        Kind::GrantLeases(granted) => Some(granted.grants),
        _ => None,
    });
    assert_eq!(grants.flatten().count(), 1);
}

fn chunk(seq: u32, count: u32) -> AddTasks {
    let mut tasks = tasks(count as usize);
    tasks.iter_mut().for_each(|task| task.name = format!("{}-{seq}", task.name));
    AddTasks { run_id: "run-1".into(), seq, tasks }
}

#[tokio::test(start_paused = true)]
async fn chunks_are_pipelined_in_order() {
    let host = Host::new().await;
    let client = host.client().await;
    client.open(open("run-1")).await.expect("opens");
    let before = host.consensus.entry_count();
    host.consensus.hold(true);
    let (chunks, sent) = mpsc::channel(ADDS_IN_FLIGHT_MAX + 4);
    let mut answers = client.add_stream("run-1", ReceiverStream::new(sent)).await.expect("is taken");
    for seq in 0..ADDS_IN_FLIGHT_MAX as u32 + 4 {
        chunks.send(chunk(seq, 3)).await.expect("there is room");
    }
    drop(chunks);
    everybody_waits().await;
    host.consensus.hold(false);
    let mut tasks = Vec::new();
    while let Some(answer) = answers.message().await.expect("goes on") {
        tasks.push(answer.tasks);
    }
    assert_eq!(tasks, (1..=ADDS_IN_FLIGHT_MAX as u32 + 4).map(|chunks| 3 * chunks).collect::<Vec<_>>());
    let entries = host.consensus.entry_count() - before;
    assert!(entries < ADDS_IN_FLIGHT_MAX, "{entries} entries: each chunk waited for the one before");
}

#[tokio::test(start_paused = true)]
async fn refused_chunk_ends_the_stream() {
    let host = Host::new().await;
    let client = host.client().await;
    client.open(open("run-1")).await.expect("opens");
    let chunks = [chunk(0, 2), chunk(1, 2), chunk(3, 2), chunk(4, 2)];
    let mut answers = client.add_stream("run-1", tokio_stream::iter(chunks)).await.expect("is taken");
    for tasks in [2, 4] {
        assert_eq!(answers.message().await.expect("is added").expect("an answer").tasks, tasks);
    }
    let refused = answers.message().await.expect_err("chunk 2 is missing");
    assert_eq!(refused.code(), Code::FailedPrecondition);
    assert!(refused.message().contains("chunk 3") && refused.message().contains("chunk 2 is next"), "{refused}");
    let names: BTreeSet<_> = host.consensus.read(|state| {
        let run = state.run_by_id("run-1").expect("is there");
        (0..run.task_count()).map(|index| run.task(index).expect("is there").name().to_owned()).collect()
    });
    assert_eq!(names.len(), 4);
}

#[tokio::test(start_paused = true)]
async fn lost_leader_ends_chunk_stream() {
    let host = Host::new().await;
    let client = host.client().await;
    client.open(open("run-1")).await.expect("opens");
    let (chunks, sent) = mpsc::channel(1);
    let mut answers = client.add_stream("run-1", ReceiverStream::new(sent)).await.expect("is taken");
    chunks.send(chunk(0, 1)).await.expect("there is room");
    assert_eq!(answers.message().await.expect("is added").expect("an answer").tasks, 1);
    host.consensus.elect(2, false);
    assert_eq!(answers.message().await.expect_err("it leads no more").code(), Code::Unavailable);
}

/// The runtime interrupts a task that does much at once. No chunk may overtake another one meanwhile.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn parallel_streams_keep_chunk_order() {
    let host = Host::new().await;
    let add = |number: u32| {
        let dialer = host.dialer();
        tokio::spawn(async move {
            let (client, run_id) = (dialer.client().await.expect("the host serves"), format!("run-{number}"));
            client.open(open(&run_id)).await.expect("opens");
            let of_run = run_id.clone();
            let chunks = (0..2_000).map(move |seq| AddTasks { run_id: of_run.clone(), ..chunk(seq, 1) });
            let mut answers = client.add_stream(&run_id, tokio_stream::iter(chunks)).await.expect("is taken");
            for tasks in 1..=2_000 {
                assert_eq!(answers.message().await.expect("is added").expect("an answer").tasks, tasks);
            }
        })
    };
    for added in (0..4).map(add).collect::<Vec<_>>() {
        added.await.expect("all are added");
    }
}
