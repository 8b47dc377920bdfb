//! Coordinators that are short of file descriptors or memory, or too slow.

use std::time::Duration;

use muster_client::{Access, Client};
use muster_raft::limits::CATCH_UP_ENTRIES_MAX;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;

use super::recovery::{configure, through_shell, until_diagnosed};
use crate::support::Sandbox;
use crate::support::nodes::Nodes;

#[tokio::test(flavor = "multi_thread")]
async fn lack_of_descriptors_is_named() {
    let sandbox = Sandbox::new();
    let nodes = Nodes::start_with(&sandbox, 1, |command| through_shell(&command, "ulimit -n 256; exec \"$0\""));
    configure(&sandbox, &nodes.all());
    until_diagnosed(&sandbox, "HEALTHY");
    let connect = async || {
        let client = Client::connect_tcp(nodes.address(0), &Access::default()).await?;
        client.nodes().await.map(|_| client)
    };
    let mut clients = Vec::new();
    for _ in 0..110 {
        clients.push(connect().await);
    }
    until_diagnosed(&sandbox, "n0 is short of file descriptors");
    for _ in 0..40 {
        clients.push(connect().await);
    }
    until_diagnosed(&sandbox, "n0 is out of file descriptors");
    drop(clients);
    until_diagnosed(&sandbox, "HEALTHY");
}

#[test]
fn lack_of_memory_is_named() {
    let sandbox = Sandbox::new();
    let nodes = Nodes::start_with(&sandbox, 1, |mut command| {
        command.args(["--memory-limit", "32MiB"]);
        command
    });
    configure(&sandbox, &nodes.all());
    until_diagnosed(&sandbox, "MiB of memory, of 32 MiB");
}

/// Passes connections on. While `slow` is set, only 100 bytes per second reach the target.
async fn relay(listener: TcpListener, target: String, slow: watch::Receiver<bool>) {
    while let Ok((mut from, _)) = listener.accept().await {
        let (target, slow) = (target.clone(), slow.clone());
        tokio::spawn(async move {
            let mut to = TcpStream::connect(target).await?;
            let ((mut requests, mut caller), (mut replies, mut callee)) = (from.split(), to.split());
            let forth = async {
                let mut bytes = [0; 1_000];
                while let count @ 1.. = requests.read(&mut bytes).await? {
                    if *slow.borrow() {
                        tokio::time::sleep(Duration::from_millis(10 * count as u64)).await;
                    }
                    callee.write_all(&bytes[..count]).await?;
                }
                callee.shutdown().await
            };
            tokio::try_join!(forth, tokio::io::copy(&mut replies, &mut caller))
        });
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn slow_follower_is_named() {
    let sandbox = Sandbox::new();
    let nodes = Nodes::start(&sandbox, 2);
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let (own, relayed) = (super::backups::free_address(), listener.local_addr().expect("bound"));
    let (slow, is_slow) = watch::channel(false);
    tokio::spawn(relay(listener, own.clone(), is_slow));
    let options = format!("--listen {own} --advertise {relayed} --enable-redundancy --peers {}", nodes.all());
    let follower = sandbox.start("n2", &format!("coordinator --node-id n2 --data-dir data-n2 {options}"));
    follower.until_stdout(|text| text.contains("muster admin add-node"));
    sandbox.run(&nodes.line(&format!("admin add-node {relayed}"))).exits(0);
    configure(&sandbox, &format!("{},{own}", nodes.all()));
    slow.send_replace(true);
    let client = Client::connect_tcp(nodes.address(0), &Access::default()).await.expect("it listens");
    for weight in (1..=2).cycle().take(CATCH_UP_ENTRIES_MAX as usize * 3 / 2) {
        let set = client.set_tenant("busy", weight).await;
        assert!(set.as_ref().err().is_none_or(|error| error.is_retryable()), "{set:?}");
    }
    until_diagnosed(&sandbox, "entries behind");
    sandbox.run("recover plan --config recover.json").says("no repairs");
    slow.send_replace(false);
    until_diagnosed(&sandbox, "HEALTHY");
}
