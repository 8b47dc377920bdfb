//! `set_backup_schedule` and `record_backup`: the schedule of backups, and their latest outcome.

use std::sync::Arc;

use muster_proto::limits::{BACKUP_EVERY_S_MAX, BACKUP_KEEP_MAX, BACKUP_TEXT_BYTES_MAX};
use muster_proto::v1::{BackupSchedule, RecordBackup, SetBackupSchedule};

use super::Answer;
use crate::State;
use crate::effect::{Refusal, Reply};

impl State {
    pub(super) fn set_backup_schedule(&mut self, command: SetBackupSchedule) -> Answer {
        if let Some(BackupSchedule { every_s, keep }) = command.schedule {
            if !(1..=BACKUP_EVERY_S_MAX).contains(&every_s) {
                return Err(Refusal::Invalid(format!(
                    "the time between backups must be from 1 to {BACKUP_EVERY_S_MAX} seconds, not {every_s}"
                )));
            }
            if !(1..=BACKUP_KEEP_MAX).contains(&keep) {
                return Err(Refusal::Invalid(format!("1 to {BACKUP_KEEP_MAX} backups can be kept, not {keep}")));
            }
        }
        let backups = Arc::make_mut(self.stored.backups.get_or_insert_default());
        backups.schedule = command.schedule;
        backups.attempt_ms = 0;
        backups.failure.clear();
        Ok(Reply::Done)
    }

    pub(super) fn record_backup(&mut self, command: RecordBackup) -> Answer {
        let RecordBackup { backup, attempt_ms, failure } = command;
        let texts = backup.iter().flat_map(|backup| [&backup.location, &backup.node]).chain([&failure]);
        if let Some(bytes) = texts.map(String::len).find(|bytes| *bytes > BACKUP_TEXT_BYTES_MAX) {
            return Err(Refusal::Invalid(format!(
                "a text about a backup has {bytes} bytes, {BACKUP_TEXT_BYTES_MAX} at most"
            )));
        }
        let applied = self.stored.applied.index;
        if let Some(index) = backup.as_ref().map(|backup| backup.index).filter(|index| *index >= applied) {
            return Err(Refusal::Invalid(format!("the backup has entry {index}, but this log ends at {applied}")));
        }
        let backups = Arc::make_mut(self.stored.backups.get_or_insert_default());
        if attempt_ms > 0 && backups.schedule.is_some() {
            (backups.attempt_ms, backups.failure) = (attempt_ms, failure);
        }
        // A slow backup can end after a newer one.
        if backup.as_ref().map(|backup| backup.index) >= backups.last.as_ref().map(|last| last.index) {
            backups.last = backup;
        }
        Ok(Reply::Done)
    }
}
