//! Tests the limit of the tokens that a cluster keeps.

use muster_core::limits::TOKENS_MAX;
use muster_proto::v1::Token;

use crate::common::Host;

#[tokio::test(start_paused = true)]
async fn full_table_evicts_only_expired_tokens() {
    let host = Host::new().await;
    let client = host.client().await;
    let create = async |name: String, expires| {
        let token =
            Token { name: name.clone(), role: "read".into(), sha256: name.clone(), expires, ..Token::default() };
        client.set_token(&name, Some(token)).await
    };
    let exists = |name: &str| host.consensus.read(|state| state.token(name).is_some());
    create("expired".into(), 1).await.expect("there is room");
    create("expires-later".into(), u64::MAX).await.expect("there is room");
    for batch in Vec::from_iter(2..TOKENS_MAX).chunks(100) {
        let created = batch.iter().map(|nth| create(format!("endless-{nth}"), 0));
        futures::future::try_join_all(created).await.expect("there is room");
    }
    assert!(exists("expired"), "it stays while there is room");

    create("new".into(), 0).await.expect("the expired token makes room");
    assert!(exists("new") && !exists("expired"));

    let refused = create("one-more".into(), 0).await.expect_err("no token has expired");
    assert!(refused.to_string().contains("revoke some"), "{refused}");
    assert_eq!(host.consensus.read(|state| state.tokens().count()), TOKENS_MAX);
}
