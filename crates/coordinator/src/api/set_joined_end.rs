//! Stores how pytest ended with the reports of all workers.

use muster_core::Reply;
use muster_proto::v1::command::Kind;
use muster_proto::v1::{SetEndReply, SetJoinedEnd};
use tonic::Status;

use super::Decision;
use crate::shared::Shared;

pub(crate) async fn call(shared: &Shared, request: SetJoinedEnd) -> Result<SetEndReply, Status> {
    let answer = |reply| matches!(reply, Reply::Done).then_some(SetEndReply {});
    Decision::propose(Kind::SetJoinedEnd(request)).carry_out(shared, answer).await
}
