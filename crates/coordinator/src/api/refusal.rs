//! Converts refusals of the state and failures of the coordinator to gRPC statuses for callers.

use muster_core::Refusal;
use tonic::Status;

use crate::consensus::ProposeError;
use crate::limits::PUSHBACK_MS_OVERLOADED;
use crate::net::admission::with_pushback;
use crate::net::retryable;

/// Reason why a command has no reply.
#[derive(Clone, Debug)]
pub(crate) enum Failure {
    /// The state refused the command and did not change.
    Refused(Refusal),
    /// The coordinator could not carry out the command.
    Coordinator(Status),
}

impl From<Failure> for Status {
    fn from(failure: Failure) -> Self {
        match failure {
            Failure::Refused(refusal) => refused(&refusal),
            Failure::Coordinator(status) => status,
        }
    }
}

impl From<&ProposeError> for Failure {
    fn from(error: &ProposeError) -> Self {
        Self::Coordinator(match error {
            ProposeError::Unavailable(why) => retryable(Status::unavailable(why.clone())),
            ProposeError::Fatal(why) => End::Failed(why.clone()).status(),
        })
    }
}

/// Converts a refusal of the state to a status.
pub(crate) fn refused(refusal: &Refusal) -> Status {
    let text = refusal.to_string();
    match refusal {
        Refusal::NotFound(_) => Status::not_found(text),
        Refusal::AlreadyExists(_) => Status::already_exists(text),
        Refusal::Invalid(_) => Status::invalid_argument(text),
        Refusal::Precondition(_) => Status::failed_precondition(text),
        Refusal::Exhausted(_) => with_pushback(Status::resource_exhausted(text), PUSHBACK_MS_OVERLOADED),
    }
}

/// Reason why the coordinator stopped.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum End {
    /// A stop was requested.
    ShuttingDown,
    /// Permanent storage failure.
    Failed(String),
}

impl End {
    /// Returns the status for callers whose requests were in progress.
    pub(crate) fn status(&self) -> Status {
        match self {
            Self::ShuttingDown => Status::unavailable(
                "the coordinator is shutting down; the request may or may not have been recorded: retry",
            ),
            Self::Failed(why) => Status::internal(format!(
                "the coordinator stopped because its storage failed: {why}; the request may or may not have \
                 been recorded: check once it runs again"
            )),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tonic::Code;

    #[test]
    fn refusals_keep_code_and_message() {
        let cases = [
            (Refusal::NotFound("a".into()), Code::NotFound),
            (Refusal::AlreadyExists("b".into()), Code::AlreadyExists),
            (Refusal::Invalid("c".into()), Code::InvalidArgument),
            (Refusal::Precondition("d".into()), Code::FailedPrecondition),
            (Refusal::Exhausted("e".into()), Code::ResourceExhausted),
        ];
        for (refusal, code) in cases {
            let status = refused(&refusal);
            assert_eq!((status.code(), status.message()), (code, refusal.to_string().as_str()));
        }
    }

    #[test]
    fn storage_failure_outcome_is_unknown() {
        let status = Status::from(Failure::from(&ProposeError::Fatal("cannot fsync /d/log: EIO".into())));
        assert_eq!(status.code(), Code::Internal);
        assert!(status.message().contains("cannot fsync /d/log: EIO"), "{status}");
        assert!(status.message().contains("may or may not"), "{status}");
    }
}
