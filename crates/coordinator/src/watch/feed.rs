//! A bounded stream to one client. It can end with a status even when it is full: the status follows the queued
//! messages.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use futures::Stream;
use parking_lot::Mutex;
use tokio::sync::mpsc;
use tonic::Status;

use crate::net::places::Place;

/// Receiving end for the client.
pub(crate) struct FeedStream<T> {
    messages: mpsc::Receiver<T>,
    end: Arc<Mutex<Option<Status>>>,
}

/// Sending end for the coordinator. Dropping it ends the stream.
pub(crate) struct Feed<T> {
    messages: mpsc::Sender<T>,
    end: Arc<Mutex<Option<Status>>>,
    /// Limits the number of feeds.
    _place: Place,
}

/// Why a message was not accepted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum NotTaken {
    /// The client is disconnected.
    Gone,
    /// The client accepted no message for too long.
    Stalled,
}

/// Creates a feed in which at most `messages_max` messages can wait.
pub(crate) fn feed<T>(messages_max: usize, place: Place) -> (Feed<T>, FeedStream<T>) {
    let (messages, received) = mpsc::channel(messages_max);
    let end = Arc::new(Mutex::new(None));
    (Feed { messages, end: Arc::clone(&end), _place: place }, FeedStream { messages: received, end })
}

impl<T> Feed<T> {
    /// Sends a message, and waits until there is room.
    pub(crate) async fn send(&self, message: T) -> Result<(), NotTaken> {
        self.messages.send(message).await.map_err(|_| NotTaken::Gone)
    }

    /// Sends a message, and waits for room at most for `stall`.
    pub(crate) async fn send_within(&self, message: T, stall: Duration) -> Result<(), NotTaken> {
        match self.messages.try_reserve() {
            Ok(permit) => permit.send(message),
            Err(mpsc::error::TrySendError::Closed(())) => return Err(NotTaken::Gone),
            Err(mpsc::error::TrySendError::Full(())) => {
                tokio::time::timeout(stall, self.send(message)).await.unwrap_or(Err(NotTaken::Stalled))?;
            }
        }
        Ok(())
    }

    /// Resolves when the client is disconnected.
    pub(crate) async fn gone(&self) {
        self.messages.closed().await;
    }

    /// Ends the stream with an error, after the queued messages.
    pub(crate) fn fail(self, status: Status) {
        *self.end.lock() = Some(status);
    }
}

impl<T> Stream for FeedStream<T> {
    type Item = Result<T, Status>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.messages.poll_recv(context).map(|message| match message {
            Some(message) => Some(Ok(message)),
            None => self.end.lock().take().map(Err),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::StreamExt;

    use crate::net::places::Places;

    fn place() -> Place {
        Places::new(1).take(None).expect("one")
    }

    #[tokio::test(start_paused = true)]
    async fn full_feed_sends_queue_then_status() {
        let (feed, mut stream) = feed(2, place());
        feed.send(1).await.expect("room");
        feed.send(2).await.expect("room");
        assert_eq!(feed.send_within(3, Duration::from_secs(5)).await, Err(NotTaken::Stalled));
        feed.fail(Status::aborted("too slow"));
        assert_eq!(stream.next().await.expect("queued").expect("a message"), 1);
        assert_eq!(stream.next().await.expect("queued").expect("a message"), 2);
        assert_eq!(stream.next().await.expect("the status").expect_err("the status").code(), tonic::Code::Aborted);
        assert!(stream.next().await.is_none());
    }

    #[tokio::test]
    async fn a_client_that_went_away_is_noticed() {
        let (feed, stream) = feed(1, place());
        drop(stream);
        feed.gone().await;
        assert_eq!(feed.send(1).await, Err(NotTaken::Gone));
    }
}
