//! Names of backups, such as `muster-20260301T020000.000Z-9f3c01aa52e7-4711-scheduled.backup`. Listing and retention
//! need only the names.

use std::fmt;
use std::time::{Duration, UNIX_EPOCH};

use muster_proto::v1::BackupHeader;

/// Digits of the cluster's id in a name.
const CLUSTER_DIGITS: usize = 12;
/// End of the year 9999, the last time that a name can hold.
const CREATED_MS_MAX: u64 = 253_402_300_799_999;

/// Cause of a backup. Retention counts each origin separately.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Origin {
    /// `muster backup create`.
    Manual,
    /// The schedule of the cluster.
    Scheduled,
}

impl Origin {
    /// Returns the word in names and in JSON.
    pub fn word(self) -> &'static str {
        match self {
            Self::Manual => "manual",
            Self::Scheduled => "scheduled",
        }
    }
}

/// Name of a backup. Within a cluster, names sort by log entry, so a wrong clock cannot make an old backup look new.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Name {
    /// First digits of the cluster's id.
    pub cluster: String,
    /// Last log entry.
    pub index: u64,
    /// Unix time.
    pub created_ms: u64,
    /// Its cause.
    pub origin: Origin,
}

impl Name {
    /// Returns the name of the backup with this header.
    pub fn new(header: &BackupHeader, origin: Origin) -> Self {
        let cluster = header.cluster.chars().filter(char::is_ascii_hexdigit).take(CLUSTER_DIGITS).collect();
        Self { cluster, index: header.index, created_ms: header.created_ms.min(CREATED_MS_MAX), origin }
    }

    /// Returns `None` for every name that muster would not have written.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let parts: Vec<&str> = text.strip_circumfix("muster-", ".backup")?.split('-').collect();
        let [time, cluster, index, origin] = parts[..] else { return None };
        let (date, hour) = (format!("{}-{}", time.get(..4)?, time.get(4..6)?), time.get(6..11)?);
        let time = humantime::parse_rfc3339(&format!("{date}-{hour}:{}:{}", time.get(11..13)?, time.get(13..)?));
        let created_ms = u64::try_from(time.ok()?.duration_since(UNIX_EPOCH).ok()?.as_millis()).ok()?;
        let origin = [Origin::Manual, Origin::Scheduled].into_iter().find(|known| known.word() == origin)?;
        let header =
            BackupHeader { cluster: cluster.into(), index: index.parse().ok()?, created_ms, ..Default::default() };
        Some(Self::new(&header, origin)).filter(|name| name.to_string() == text)
    }
}

impl fmt::Display for Name {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let time = humantime::format_rfc3339_millis(UNIX_EPOCH + Duration::from_millis(self.created_ms));
        let time = time.to_string().replace(['-', ':'], "");
        write!(out, "muster-{time}-{}-{}-{}.backup", self.cluster, self.index, self.origin.word())
    }
}
