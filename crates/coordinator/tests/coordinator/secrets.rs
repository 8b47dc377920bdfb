//! Encrypted runs across changes of the leader.

use std::sync::Arc;

use muster_client::submit_run;
use muster_coordinator::ClusterChange;
use muster_identity::SecretsKey;
use muster_proto::v1::*;

use crate::common::{Host, MemConsensus, open, tasks, temporary};

fn new_key() -> Arc<SecretsKey> {
    Arc::new(SecretsKey::create_in(temporary().path()).and_then(|path| SecretsKey::load(&path)).expect("writable"))
}

async fn host(log: &MemConsensus, key: Option<Arc<SecretsKey>>) -> Host {
    Host::with(log.clone(), Arc::default(), temporary(), |config| config.secrets_key = key).await
}

/// Submits a run with a secret in every place for one, and reads it back.
async fn submit(host: &Host) {
    let env = vec![EnvVar { key: "A".into(), value: "planted".into() }];
    let own = vec![KeyValue { key: "B".into(), value: "planted".into() }];
    let programs = vec![TestProgram::default(), TestProgram { env: own, ..Default::default() }];
    let (mut run, mut specs) = (open("r"), tasks(2));
    let options = run.options.as_mut().expect("has some");
    options.runner = Some(RunnerSpec { env: env.clone(), programs, ..Default::default() });
    options.env.clone_from(&env);
    specs[1].command.as_mut().expect("has one").env = env;
    let client = host.client().await;
    client.open(run.clone()).await.expect("the same run");
    client.add(AddTasks { run_id: "r".into(), seq: 0, tasks: specs.clone() }).await.expect("the same chunk");
    assert_eq!(client.get("r").await.expect("exists").options, run.options);
    let request = ListTasksRequest { run_id: "r".into(), with_specs: true, ..Default::default() };
    assert_eq!(client.tasks(request).await.expect("exists").specs, specs);
}

#[tokio::test(start_paused = true)]
async fn next_leader_accepts_repeated_requests() {
    for began_with_key in [true, false] {
        let (log, key) = (MemConsensus::new(), new_key());
        for key in [began_with_key.then(|| Arc::clone(&key)), Some(key)] {
            let host = host(&log, key).await;
            submit(&host).await;
            host.coordinator.shutdown().await;
        }
        assert_eq!(format!("{:?}", log.commands()).contains("planted"), !began_with_key);
    }
}

#[tokio::test(start_paused = true)]
async fn archived_run_keeps_secrets_and_idempotence() {
    for key in [Some(new_key()), None] {
        let host = host(&MemConsensus::new(), key).await;
        submit(&host).await;
        let client = host.client().await;
        client.seal(SealRun { run_id: "r".into(), tasks: 2, partial: false }).await.expect("sealed");
        host.worker("w", 2, 2).await.work(Box::new(|_| Outcome::Passed), 2).await;
        host.until("the archive", |state| state.run_by_id("r").is_some_and(|run| run.archived().is_some())).await;
        submit(&host).await;
    }
}

#[tokio::test(start_paused = true)]
async fn leader_without_the_key_hands_over() {
    let log = MemConsensus::new();
    let first = host(&log, Some(new_key())).await;
    submit_run(&first.client().await, open("r"), tasks(1)).await.expect("submits");
    first.coordinator.shutdown().await;
    log.set_voters(3);
    let second = host(&log, None).await;
    tokio::time::sleep(second.coordinator.tick() * 3).await;
    assert_eq!(log.changes(), [ClusterChange::Transfer { to: None }]);
}
