//! Reads of outputs that wait for a worker.

use std::collections::{BTreeMap, VecDeque};

use muster_proto::limits::{OUTPUT_CHUNK_BYTES_MAX, OUTPUT_READS_MAX};
use muster_proto::v1::{OutputPart, ReadOutput};

use crate::limits::OUTPUT_PARTS_WAITING_MAX;
use crate::output::request::{NoPart, PartSender, Wanted};

/// Requests for parts of outputs on one worker's stream.
#[derive(Debug, Default)]
pub(crate) struct Reads {
    last_id: u64,
    pub(crate) asked: BTreeMap<u64, PartSender>,
    waiting: VecDeque<Wanted>,
}

impl Reads {
    /// Adds a request, or refuses it if too many wait.
    pub(crate) fn push(&mut self, wanted: Wanted) {
        self.waiting.retain(|other| !other.reply.is_closed());
        if self.waiting.len() < OUTPUT_PARTS_WAITING_MAX {
            return self.waiting.push_back(wanted);
        }
        tell(wanted.reply, Err(NoPart::Busy));
    }

    /// Returns the next request that may be sent to the worker now.
    pub(crate) fn next(&mut self) -> Option<ReadOutput> {
        // Requests whose callers have given up make room for others. A late answer to them is dropped.
        self.asked.retain(|_, reply| !reply.is_closed());
        if self.asked.len() >= OUTPUT_READS_MAX {
            return None;
        }
        let wanted = loop {
            let wanted = self.waiting.pop_front()?;
            if !wanted.reply.is_closed() {
                break wanted;
            }
        };
        self.last_id += 1;
        self.asked.insert(self.last_id, wanted.reply);
        Some(ReadOutput {
            id: self.last_id,
            task: Some(wanted.task),
            attempt: wanted.attempt,
            offset: wanted.offset,
            bytes_max: OUTPUT_CHUNK_BYTES_MAX as u32,
        })
    }

    /// Passes a worker's answer to its caller. Drops the answer if no caller waits for it.
    pub(crate) fn answered(&mut self, part: OutputPart) {
        if let Some(reply) = self.asked.remove(&part.id) {
            tell(reply, Ok(part));
        }
    }
}

/// Sends the answer to the reader. A disconnected reader needs no answer.
pub(crate) fn tell(reply: PartSender, answer: Result<OutputPart, NoPart>) {
    drop(reply.send(answer));
}
