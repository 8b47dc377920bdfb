//! Marks refusals after which a caller should ask again.

use muster_proto::RETRY_ELSEWHERE;
use tonic::Status;
use tonic::metadata::MetadataValue;

/// Marks a refusal that the next leader may not repeat.
pub(crate) fn retryable(mut status: Status) -> Status {
    status.metadata_mut().insert(RETRY_ELSEWHERE, MetadataValue::from_static("1"));
    status
}
