//! Reads outputs on other machines. The leader asks the worker that ran the attempt, over the stream of the worker's
//! session.
//!
//! Pending requests belong to the stream (see [`super::reads`]), so callers learn at once when the
//! stream ends. Few parts are requested at a time, because they share the stream with heartbeats and reports. Other
//! requests wait here.

use crate::output::request::{NoPart, Wanted};
use std::time::Duration;

use muster_proto::v1::{OutputPart, TaskRef};
use tokio::sync::oneshot;

use crate::leader::event::Event;
use crate::limits::OUTPUT_PART_MS_MAX;
use crate::shared::Shared;

/// Requests a part of an output from the worker.
pub(crate) async fn part(
    shared: &Shared,
    worker: &str,
    (task, attempt): (TaskRef, u32),
    offset: u64,
) -> Result<OutputPart, NoPart> {
    let (reply, answer) = oneshot::channel();
    let wanted = Wanted { worker: worker.to_owned(), task, attempt, offset, reply };
    if shared.inbox().send(Event::ReadOutput(wanted)).await.is_err() {
        return Err(NoPart::Away);
    }
    match tokio::time::timeout(Duration::from_millis(OUTPUT_PART_MS_MAX), answer).await {
        Ok(Ok(answer)) => answer,
        // The stream on which the part was requested has ended.
        Ok(Err(_)) => Err(NoPart::Away),
        Err(_) => Err(NoPart::Late),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::limits::OUTPUT_PARTS_WAITING_MAX;
    use crate::output::reads::Reads;

    fn wanted(attempt: u32) -> (Wanted, oneshot::Receiver<Result<OutputPart, NoPart>>) {
        let (reply, answer) = oneshot::channel();
        (Wanted { worker: "w".into(), task: TaskRef::at(1, 2), attempt, offset: 0, reply }, answer)
    }

    fn asked(reads: &mut Reads) -> Vec<(u64, u32)> {
        std::iter::from_fn(|| reads.next()).map(|question| (question.id, question.attempt)).collect()
    }

    #[test]
    fn output_requests_go_a_few_at_a_time() {
        let mut reads = Reads::default();
        let mut answers = Vec::new();
        for attempt in 1..=6 {
            let (wanted, answer) = wanted(attempt);
            reads.push(wanted);
            answers.push(answer);
        }
        assert_eq!(asked(&mut reads), [(1, 1), (2, 2), (3, 3), (4, 4)]);
        reads.answered(OutputPart { id: 3, file_bytes: 33, ..Default::default() });
        reads.answered(OutputPart { id: 3, file_bytes: 44, ..Default::default() });
        assert_eq!(asked(&mut reads), [(5, 5)]);
        assert_eq!(answers[2].try_recv().expect("answered").expect("read").file_bytes, 33);
        assert!(answers[0].try_recv().is_err(), "not yet");
    }

    #[test]
    fn those_who_gave_up_hold_nobody_up() {
        let mut reads = Reads::default();
        for attempt in 1..=6 {
            reads.push(wanted(attempt).0);
        }
        let (seventh, _answer) = wanted(7);
        reads.push(seventh);
        assert_eq!(asked(&mut reads), [(1, 7)]);
    }

    #[test]
    fn excess_output_requests_are_refused() {
        let mut reads = Reads::default();
        let mut answers = Vec::new();
        for attempt in 0..=OUTPUT_PARTS_WAITING_MAX {
            let (wanted, answer) = wanted(u32::try_from(attempt).expect("small"));
            reads.push(wanted);
            answers.push(answer);
        }
        let refused = answers.pop().expect("there").try_recv().expect("answered");
        assert_eq!(refused, Err(NoPart::Busy));
        drop(reads);
        assert!(answers.iter_mut().all(|answer| answer.try_recv() == Err(oneshot::error::TryRecvError::Closed)));
    }
}
