//! Simulates a slow network to a coordinator: a port that forwards all traffic with a delay.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use tokio::task::AbortHandle;
use tokio::time::Instant;

/// Maximum size of one read, in bytes.
const READ_BYTES: usize = 64 << 10;
/// Maximum number of reads that are delayed at the same time in one direction.
const ON_THE_WAY: usize = 1_024;

/// A port that forwards connections with a delay. Dropping this value ends it.
pub(crate) struct Relay {
    pub(crate) address: String,
    bytes: Arc<AtomicUsize>,
    task: AbortHandle,
}

impl Relay {
    /// Forwards connections to `to`. `delay` applies to each direction.
    pub(crate) async fn start(to: String, delay: Duration) -> io::Result<Self> {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let address = listener.local_addr()?.to_string();
        let bytes = Arc::new(AtomicUsize::new(0));
        let counted = Arc::clone(&bytes);
        let task = tokio::spawn(async move {
            while let Ok((near, _)) = listener.accept().await {
                tokio::spawn(pass(near, to.clone(), delay, Arc::clone(&counted)));
            }
        });
        Ok(Self { address, bytes, task: task.abort_handle() })
    }

    /// Returns the number of bytes that have passed, in both directions.
    pub(crate) fn bytes(&self) -> usize {
        self.bytes.load(Ordering::Relaxed)
    }
}

impl Drop for Relay {
    fn drop(&mut self) {
        self.task.abort();
    }
}

async fn pass(near: TcpStream, to: String, delay: Duration, counted: Arc<AtomicUsize>) -> io::Result<()> {
    // Simulates the time that a connection over the slow network takes to open.
    tokio::time::sleep(2 * delay).await;
    let far = TcpStream::connect(to).await?;
    near.set_nodelay(true)?;
    far.set_nodelay(true)?;
    let ((near_reads, near_writes), (far_reads, far_writes)) = (near.into_split(), far.into_split());
    tokio::try_join!(later(near_reads, far_writes, delay, &counted), later(far_reads, near_writes, delay, &counted))
        .map(drop)
}

/// Forwards all data in order, each part after `delay`.
async fn later(
    mut from: OwnedReadHalf,
    mut to: OwnedWriteHalf,
    delay: Duration,
    counted: &AtomicUsize,
) -> io::Result<()> {
    let (sent, mut on_the_way) = mpsc::channel::<(Instant, Vec<u8>)>(ON_THE_WAY);
    let leaving = async move {
        let mut bytes = vec![0; READ_BYTES];
        loop {
            let count = from.read(&mut bytes).await?;
            if count == 0 || sent.send((Instant::now() + delay, bytes[..count].to_vec())).await.is_err() {
                return Ok(());
            }
        }
    };
    let arriving = async move {
        while let Some((due, bytes)) = on_the_way.recv().await {
            tokio::time::sleep_until(due).await;
            counted.fetch_add(bytes.len(), Ordering::Relaxed);
            to.write_all(&bytes).await?;
        }
        to.shutdown().await
    };
    tokio::try_join!(leaving, arriving).map(drop)
}
