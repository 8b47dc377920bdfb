//! Threads that use a node at the same time must not wait for each other in a circle.

use std::sync::{Arc, mpsc};
use std::time::Duration;

use futures::executor::block_on;

use super::support::{assert_runs, propose_runs, started};
use crate::RaftHandle;
use crate::peer::messages::Purpose;

const PATIENCE: Duration = Duration::from_secs(60);

/// A peer connects, a worker's heartbeat arrives and an entry is written, all at once.
#[test]
fn leader_greets_and_checks_its_lease_while_it_writes() {
    let dir = tempfile::tempdir().unwrap();
    // Dropping a runtime that is stuck would hang the test instead of failing it.
    let runtime = std::mem::ManuallyDrop::new(tokio::runtime::Runtime::new().unwrap());
    let node = runtime.block_on(started(dir.path()));
    let (alive, ended) = mpsc::channel::<()>();
    let uses: [fn(&RaftHandle); 2] = [
        |node| assert_eq!(node.me().welcome(&node.me().hello(Purpose::Ask, 0), None).refused, ""),
        |node| assert!(node.leads_surely()),
    ];
    let writer = std::thread::spawn({
        let node = node.clone();
        move || {
            let _alive = alive;
            block_on(propose_runs(&node, 0..300));
        }
    });
    let writer = Arc::new(writer);
    let users = uses.map(|used| {
        let (node, writer) = (node.clone(), writer.clone());
        std::thread::spawn(move || {
            while !writer.is_finished() {
                used(&node);
            }
        })
    });
    assert_eq!(ended.recv_timeout(PATIENCE), Err(mpsc::RecvTimeoutError::Disconnected), "the node is stuck");
    for user in users {
        user.join().unwrap();
    }
    node.read(|state| assert_runs(state, 300));
    runtime.block_on(node.shutdown()).unwrap();
}
