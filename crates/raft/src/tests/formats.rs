//! Entries are written in a format that all members read.

use muster_proto::version::LOG_ENTRY_FORMAT;

use super::support::{propose_runs, started};
use crate::peer::messages::Welcome;

#[tokio::test(flavor = "multi_thread")]
async fn newest_format_needs_all_members() {
    let dir = tempfile::tempdir().unwrap();
    let node = started(dir.path()).await;
    let own = node.incarnation();
    assert_eq!(node.me().read_by_all([own].into_iter()), LOG_ENTRY_FORMAT);
    assert_eq!(node.me().read_by_all([own, 7].into_iter()), 1, "nothing was heard of it");
    for (said, read) in [(0, 1), (1, 1), (LOG_ENTRY_FORMAT, LOG_ENTRY_FORMAT), (u32::MAX, LOG_ENTRY_FORMAT)] {
        node.me().note_format(7, said);
        assert_eq!(node.me().read_by_all([own, 7].into_iter()), read);
    }
    propose_runs(&node, 0..1).await;
    assert_eq!(node.read(muster_core::State::format), LOG_ENTRY_FORMAT);
}

#[tokio::test(flavor = "multi_thread")]
async fn older_node_cannot_be_added() {
    let dir = tempfile::tempdir().unwrap();
    let node = started(dir.path()).await;
    propose_runs(&node, 0..1).await;
    let welcome = |reads| Welcome { name: "late".into(), reads, ..Welcome::default() };
    let refused = node.check_new(&welcome(0), "late:1").unwrap_err().to_string();
    assert!(refused.contains(&format!("format 1, but the cluster has written format {LOG_ENTRY_FORMAT}")), "{refused}");
    assert!(node.check_new(&welcome(LOG_ENTRY_FORMAT), "late:1").is_ok());
}
