//! Workers that run as separate processes during a measurement.

use std::fs::File;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use muster_client::Client;

/// Maximum time until the cluster knows the workers.
const READY_MAX: Duration = Duration::from_secs(60);

/// A worker process. Dropping this value ends it.
pub(crate) struct Worker(Child);

impl Worker {
    /// Starts a worker. `niceness` is added to the niceness of this process.
    pub(crate) fn start(
        dir: &Path,
        addresses: &[String],
        name: &str,
        slots: usize,
        niceness: u32,
    ) -> anyhow::Result<Self> {
        let log = File::create(dir.join(format!("{name}.log")))?;
        let program = std::env::current_exe().context("where is this program?")?;
        let mut command = match niceness {
            0 => Command::new(program),
            more => {
                let mut nice = Command::new("nice");
                nice.args(["-n", &more.to_string()]).arg(program);
                nice
            }
        };
        command.args(["worker", "--coordinator", &addresses.join(","), "--name", name]);
        command.arg("--slots").arg(slots.to_string()).arg("--data-dir").arg(dir.join(format!("data-{name}")));
        command.stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log);
        Ok(Self(command.spawn().context("cannot start a worker")?))
    }

    /// Waits until the leader knows `count` workers.
    pub(crate) async fn known(client: &Client, count: usize) -> anyhow::Result<()> {
        let until = Instant::now() + READY_MAX;
        while client.workers().await?.len() < count {
            ensure!(Instant::now() < until, "not all of {count} workers come");
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        Ok(())
    }
}

impl Drop for Worker {
    fn drop(&mut self) {
        // The process may have exited already.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}
