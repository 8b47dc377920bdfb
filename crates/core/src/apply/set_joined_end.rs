//! `set_joined_end`: how pytest ended with the reports of all workers. The verdict of the tests stays. Idempotent.

use muster_proto::Bytes;
use muster_proto::limits::{JOINED_PRINTED_BYTES_MAX, MESSAGE_TEXT_BYTES_MAX};
use muster_proto::v1::{JoinedEnd, SetJoinedEnd};

use super::Answer;
use crate::State;
use crate::effect::{Refusal, Reply};

impl State {
    pub(super) fn set_joined_end(&mut self, SetJoinedEnd { run_id, end }: SetJoinedEnd) -> Answer {
        let key = self.run_key(&run_id)?;
        let fits = |end: &JoinedEnd| {
            end.failure.len() <= MESSAGE_TEXT_BYTES_MAX && end.printed.len() <= JOINED_PRINTED_BYTES_MAX
        };
        let Some(end) = end.filter(fits) else {
            return Err(Refusal::Invalid(format!(
                "run {run_id:?} needs an end with at most {MESSAGE_TEXT_BYTES_MAX} bytes of message and \
                 {JOINED_PRINTED_BYTES_MAX} bytes of output"
            )));
        };
        let run = self.run_mut(key).expect("has a key");
        if !run.ended {
            return Err(Refusal::Precondition(format!("run {run_id:?} has not ended")));
        }
        // A slice would keep the whole entry in memory.
        run.joined_end = Some(Box::new(JoinedEnd { printed: Bytes::copy_from_slice(&end.printed), ..end }));
        Ok(Reply::Done)
    }
}
