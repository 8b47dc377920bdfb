//! Client errors. Every error names the coordinator and the request.

use std::error::Error as _;
use std::time::Duration;

use muster_proto::{RETRY_ELSEWHERE, RETRY_PUSHBACK};
use tonic::{Code, Status};

use crate::limits::PUSHBACK_MS_MAX;

/// A failed call.
#[derive(Debug, thiserror::Error)]
pub enum ClientError {
    /// No coordinator answers at this address.
    #[error("cannot connect to the coordinator at {endpoint}: {source}")]
    Connect {
        /// The address as a user would write it.
        endpoint: String,
        /// The reason.
        #[source]
        source: Box<dyn std::error::Error + Send + Sync>,
    },
    /// The coordinator refused the call, or the connection to it failed.
    #[error("{endpoint}: cannot {asked}: {}", describe(.status))]
    Call {
        /// The address as a user would write it.
        endpoint: String,
        /// Request that failed, as in "cannot ...".
        asked: String,
        /// The coordinator's answer.
        status: Box<Status>,
    },
    /// A stream ended before its announced last message.
    #[error("{endpoint}: the stream to {asked} ended early")]
    EndedEarly {
        /// The address as a user would write it.
        endpoint: String,
        /// Request that opened the stream.
        asked: String,
    },
    /// The coordinator sent something that muster never sends.
    #[error("{endpoint}: unexpected answer to {asked}: {what}")]
    Protocol {
        /// The address as a user would write it.
        endpoint: String,
        /// Request that got the unexpected answer.
        asked: String,
        /// Problem with the answer.
        what: String,
    },
    /// The token contains characters that are not allowed in a header.
    #[error("invalid token: it contains characters that no token has")]
    Token,
    /// All retries failed.
    #[error("gave up after {attempts} attempts: {last}")]
    GaveUp {
        /// Number of attempts without any progress.
        attempts: u32,
        /// Error of the last attempt.
        #[source]
        last: Box<ClientError>,
    },
}

/// Reason why a run could not be submitted.
#[derive(Debug, thiserror::Error)]
pub enum SubmitError {
    /// A call failed.
    #[error(transparent)]
    Client(#[from] ClientError),
    /// A single task is larger than the coordinator accepts.
    #[error("task {index} ({name:?}) needs {bytes} bytes, {max} at most: shorten its arguments or its environment")]
    TaskTooLarge {
        /// Position of the task.
        index: u64,
        /// Its name.
        name: String,
        /// Encoded size of the task.
        bytes: usize,
        /// Maximum encoded size.
        max: usize,
    },
    /// More tasks than a run can hold.
    #[error("the run has more than {max} tasks: split it")]
    TooManyTasks {
        /// Maximum number of tasks.
        max: u32,
    },
    /// The run with this id holds different tasks than the ones to be submitted.
    #[error(
        "run {run_id:?} exists and holds {held} tasks, but {selected} are selected now: \
         use another run id, or select the same tasks"
    )]
    OtherTasks {
        /// Id of the run.
        run_id: String,
        /// Number of tasks that the coordinator holds.
        held: u32,
        /// Number of tasks that were to be submitted.
        selected: u32,
    },
}

/// Returns the message of a status, with its code if the message alone is not clear.
fn describe(status: &Status) -> String {
    // Only an error of the connection has a source. Its own message is "transport error" or "http2 error".
    if let Some(cause) = std::iter::successors(status.source(), |&error| error.source()).last() {
        return format!("the connection failed: {cause}");
    }
    match (status.message(), status.code()) {
        ("", code) => code.description().to_owned(),
        (message, Code::Unavailable) => format!("the coordinator is unavailable: {message}"),
        (message, _) => message.to_owned(),
    }
}

impl ClientError {
    /// Returns the code of the coordinator's answer, if there was one.
    pub fn code(&self) -> Option<Code> {
        match self {
            Self::Call { status, .. } => Some(status.code()),
            Self::GaveUp { last, .. } => last.code(),
            Self::Connect { .. } | Self::EndedEarly { .. } | Self::Protocol { .. } | Self::Token => None,
        }
    }

    /// Returns true if the machine is reachable but no process listens at the address: the process that did has exited.
    /// Other connection errors say nothing about the process.
    pub fn is_refused(&self) -> bool {
        let Self::Connect { source, .. } = self else { return false };
        source.downcast_ref::<std::io::Error>().is_some_and(|why| why.kind() == std::io::ErrorKind::ConnectionRefused)
    }

    /// Returns the wait that an overloaded coordinator asked for, if there is one.
    pub fn pushback(&self) -> Option<Duration> {
        let Self::Call { status, .. } = self else { return None };
        let said = status.metadata().get(RETRY_PUSHBACK)?.to_str().ok()?.parse::<u64>().ok()?;
        Some(Duration::from_millis(said.min(PUSHBACK_MS_MAX)))
    }

    /// Returns true if the error concerns only this coordinator, so another one may accept the call.
    pub fn may_differ_elsewhere(&self) -> bool {
        matches!(self, Self::Call { status, .. } if status.metadata().contains_key(RETRY_ELSEWHERE))
    }

    /// Returns true if the coordinator is overloaded, and all other ones would answer the same. The coordinator and the
    /// connection to it are healthy.
    pub fn is_overload(&self) -> bool {
        match self {
            Self::GaveUp { last, .. } => last.is_overload(),
            _ => self.pushback().is_some() && !self.may_differ_elsewhere(),
        }
    }

    /// Returns true if the same call may succeed later or over another connection. Refusals of the coordinator are
    /// final.
    pub fn is_retryable(&self) -> bool {
        match self {
            Self::Connect { .. } | Self::EndedEarly { .. } => true,
            Self::Call { status, .. } => is_retryable_code(status.code()),
            Self::Protocol { .. } | Self::GaveUp { .. } | Self::Token => false,
        }
    }
}

fn is_retryable_code(code: Code) -> bool {
    match code {
        // A connection that breaks during a call can also appear as `Unknown`, `Internal` or `Cancelled`.
        Code::Unavailable | Code::Unknown | Code::Internal | Code::Cancelled | Code::Aborted => true,
        Code::ResourceExhausted | Code::DeadlineExceeded => true,
        Code::Ok
        | Code::InvalidArgument
        | Code::NotFound
        | Code::AlreadyExists
        | Code::PermissionDenied
        | Code::FailedPrecondition
        | Code::OutOfRange
        | Code::Unimplemented
        | Code::DataLoss
        | Code::Unauthenticated => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn call(code: Code, message: &str) -> ClientError {
        ClientError::Call {
            endpoint: "/tmp/s.sock".into(),
            asked: "open run r1".into(),
            status: Box::new(Status::new(code, message)),
        }
    }

    #[test]
    fn call_error_names_endpoint() {
        let text = call(Code::NotFound, "there is no run \"r1\"").to_string();
        assert_eq!(text, "/tmp/s.sock: cannot open run r1: there is no run \"r1\"");
    }

    #[test]
    fn status_without_message_shows_code() {
        assert!(call(Code::Internal, "").to_string().ends_with("Internal error"), "{}", call(Code::Internal, ""));
    }

    #[tokio::test]
    async fn refused_connection_is_no_timeout() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").expect("a free port");
        let address = listener.local_addr().expect("bound").to_string();
        drop(listener);
        let refused =
            crate::Client::connect_tcp(&address, &crate::Access::default()).await.expect_err("nobody is there");
        assert!(refused.is_refused() && refused.to_string().contains("refused"), "{refused}");
        let silent = std::io::Error::from(std::io::ErrorKind::TimedOut);
        assert!(!ClientError::Connect { endpoint: address, source: silent.into() }.is_refused());
        assert!(!call(Code::Unavailable, "x").is_refused());
    }

    #[tokio::test]
    async fn broken_connection_is_named() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let address = listener.local_addr().expect("bound").to_string();
        let client = crate::Client::connect_tcp(&address, &crate::Access::default()).await.expect("it listens");
        let (answer, ()) = tokio::join!(client.status(), async { drop(listener) });
        let text = answer.expect_err("nobody answers").to_string();
        assert!(text.contains("the connection failed: ") && !text.contains("transport error"), "{text}");
    }

    #[test]
    fn only_transient_errors_are_retried() {
        for code in [Code::NotFound, Code::AlreadyExists, Code::InvalidArgument, Code::FailedPrecondition] {
            assert!(!call(code, "x").is_retryable(), "{code:?}");
        }
        for code in [Code::Unavailable, Code::Unknown, Code::Aborted, Code::ResourceExhausted] {
            assert!(call(code, "x").is_retryable(), "{code:?}");
        }
    }
}
