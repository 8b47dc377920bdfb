//! Passes the leader's order to restart to the process that contains the worker, and waits for its answer.

use muster_proto::v1::{RestartAnswer, RestartOrder};
use tokio::sync::mpsc::error::TrySendError;
use tokio::sync::{mpsc, oneshot};

/// Channel for orders to restart. The receiver closes it once the process is restarting or stopping.
pub type RestartSender = mpsc::Sender<(RestartOrder, oneshot::Sender<RestartAnswer>)>;

/// The order that waits for its answer.
pub(crate) struct PendingRestart {
    host: Option<RestartSender>,
    answer: Option<oneshot::Receiver<RestartAnswer>>,
}

impl PendingRestart {
    pub(crate) fn new(host: Option<RestartSender>) -> Self {
        Self { host, answer: None }
    }

    pub(crate) fn begin(&mut self, order: RestartOrder) {
        let (reply, answer) = oneshot::channel();
        self.answer = Some(answer);
        let (reply, refusal) = match &self.host {
            None => (reply, "only `muster worker` can restart itself"),
            Some(host) => match host.try_send((order, reply)) {
                Ok(()) | Err(TrySendError::Closed(_)) => return,
                Err(TrySendError::Full((_, reply))) => (reply, "it is busy with another order to restart; retry"),
            },
        };
        reply
            .send(RestartAnswer { refusal: refusal.into(), ..RestartAnswer::default() })
            .expect("the receiver is kept");
    }

    /// Waits for the answer. The future may be dropped and created again.
    pub(crate) async fn answer(&mut self) -> RestartAnswer {
        let Some(answer) = &mut self.answer else { return std::future::pending().await };
        let answer = answer.await.unwrap_or_else(|_| RestartAnswer { leaving: true, ..RestartAnswer::default() });
        self.answer = None;
        answer
    }
}
