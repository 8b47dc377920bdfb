//! Reads output from the machine of the worker that ran the attempt, part by part through the worker's session.

use std::time::Duration;

use muster_proto::v1::OutputPart;
use tokio::time::Instant;
use tonic::Status;

use super::{Cut, Reader};
use crate::limits::{OUTPUT_POLL_MS, OUTPUT_WORKER_MS_MAX};
use crate::output::relay::part;
use crate::output::request::NoPart;

impl Reader {
    pub(super) async fn read_remote(&mut self) -> Result<(), Cut> {
        loop {
            let was_live = self.file.live;
            let part = self.part().await?;
            if !part.error.is_empty() {
                let (worker, what) = (&self.file.worker, &self.file.what);
                let text = format!("worker {worker} cannot read the output of {what}: {}", part.error);
                return Err(Status::data_loss(text).into());
            }
            if !part.data.is_empty() {
                self.send_bytes(part.data.clone(), false).await?;
                // The output of an attempt that has ended cannot grow, so its end needs no further request.
                if was_live || self.offset < part.file_bytes {
                    continue;
                }
            }
            if was_live && !self.file.live {
                // The attempt ended during this read, so it may have written more output since.
                continue;
            }
            if !self.goes_on(&part).await? {
                return self.send(Vec::new(), true).await.map_err(Cut::from);
            }
        }
    }

    /// Checks whether to continue after all current output was sent. Returns false if nothing follows and nothing is
    /// missing.
    async fn goes_on(&mut self, part: &OutputPart) -> Result<bool, Cut> {
        let file = &self.file;
        if file.live && self.request.follow {
            self.pause().await?;
            self.look_again().await?;
            return Ok(true);
        }
        if file.live && !part.found {
            return Err(Status::not_found(format!("{} has not started yet: there is no output", file.what)).into());
        }
        if file.live || file.never_started || file.is_empty() {
            return Ok(false);
        }
        if !part.found {
            return Err(file.lost_at_worker("has no output file").into());
        }
        if file.incomplete || file.bytes.is_some_and(|bytes| bytes > part.file_bytes) {
            return Err(file.cut_at_worker(part.file_bytes).into());
        }
        Ok(false)
    }

    /// Returns the next part. Waits for a worker that is briefly disconnected because the worker or the leader changed
    /// its stream.
    async fn part(&mut self) -> Result<OutputPart, Cut> {
        let give_up_at = Instant::now() + Duration::from_millis(OUTPUT_WORKER_MS_MAX);
        loop {
            let of = (self.file.task, self.file.attempt);
            let asked = part(&self.shared, &self.file.worker, of, self.offset);
            let answer = tokio::select! {
                answer = asked => answer,
                () = self.feed.gone() => return Err(Cut::Gone),
            };
            let why = match answer {
                Ok(part) => return Ok(part),
                Err(why) => why,
            };
            // The worker is expected back while the attempt holds its lease. At the end of a run, the attempt holds
            // none.
            let at_end = !self.request.end_on.is_empty() && why == NoPart::Gone;
            let patient = self.file.live && self.request.follow && !at_end;
            let hopeless = why == NoPart::Gone || Instant::now() >= give_up_at;
            if hopeless && !patient {
                return Err(self.no_part(why));
            }
            tokio::time::sleep(Duration::from_millis(OUTPUT_POLL_MS)).await;
            self.look_again().await?;
        }
    }

    fn no_part(&self, why: NoPart) -> Cut {
        let worker = &self.file.worker;
        match why {
            NoPart::Gone | NoPart::Away if self.file.is_empty() => Cut::Complete,
            NoPart::Gone | NoPart::Away => self.file.lost_at_worker("is not connected").into(),
            NoPart::Busy => {
                self.shared.admission.full(format_args!("too many outputs are being read from worker {worker}")).into()
            }
            NoPart::Late => {
                let what = &self.file.what;
                Status::unavailable(format!("worker {worker} did not send the output of {what} in time; retry")).into()
            }
        }
    }
}
