//! Audit trail: who changed what, from where, and which callers were refused. Each entry is a line of JSON on the node
//! that received the call first. Refused calls have their own files, so that many of them cannot push out the changes.

use std::collections::HashSet;
use std::fs::{self, DirBuilder, File, OpenOptions};
use std::hash::{BuildHasher, RandomState};
use std::io::{self, Write};
use std::net::SocketAddr;
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::time::SystemTime;

use muster_identity::CertificateRole;
use muster_proto::Message;
use muster_proto::v1::cluster_change::Kind;
use muster_proto::v1::{
    BackupRecord, CancelRun, ClusterChange, DrainRequest, OpenRun, QuarantineRequest, RestartWorkerRequest, SealRun,
    SetBackupSchedule, SetTenantRequest, SetTokenRequest,
};
use parking_lot::RwLock;
use serde::{Deserialize, Serialize};
use tonic::codegen::http;
use tonic::codegen::http::uri::PathAndQuery;
use tonic::{Code, Status};

use crate::auth::caller::Caller;
use crate::limits::{AUDIT_ADDITIONS_MAX, AUDIT_FILE_BYTES_MAX, AUDIT_FILES_MAX, AUDIT_ROWS_WAITING_MAX};
use crate::net::forward::FORWARDED;

/// Names of the files for changes and for refused calls.
const TRAILS: [&str; 2] = ["done", "refused"];

/// One line.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AuditRow {
    /// Time in UTC.
    pub time: String,
    /// Coordinator that received the call.
    pub node: String,
    /// Holder of the token or certificate that was used.
    pub who: String,
    /// The address of the caller.
    pub from: String,
    /// Method that was called.
    pub call: String,
    /// Run, worker or other object that the call concerns.
    pub about: String,
    /// "done", or the reason for the refusal or failure.
    pub answer: String,
}

/// Identity with which a call was admitted, as text for users.
#[derive(Clone, Debug, Hash)]
pub(crate) struct Who(pub(crate) Arc<str>);

/// A call before its reply. Most calls make no line, so texts are made only for a line.
#[derive(Debug)]
pub(crate) struct AuditedCall {
    who: Option<Who>,
    uid: Option<u32>,
    from: Option<SocketAddr>,
    path: Option<PathAndQuery>,
    /// Another node has forwarded the call, and has recorded it unless it is a stream.
    passed_on: bool,
}

impl AuditedCall {
    pub(crate) fn of<B>(request: &http::Request<B>, was_forwarded: bool) -> Self {
        Self::new(request.uri().path_and_query().cloned(), request.headers(), request.extensions(), was_forwarded)
    }

    /// Describes a stream. The node that answers records it, because a forwarding node does not read its messages.
    pub(crate) fn of_stream<T>(path: &'static str, request: &tonic::Request<T>) -> Self {
        let (path, was_forwarded) = (PathAndQuery::from_static(path), request.metadata().contains_key(FORWARDED));
        Self::new(Some(path), request.metadata().as_ref(), request.extensions(), was_forwarded)
    }

    fn new(
        path: Option<PathAndQuery>,
        headers: &http::HeaderMap,
        extensions: &http::Extensions,
        was_forwarded: bool,
    ) -> Self {
        let caller = extensions.get::<Caller>();
        let by_node = caller.is_some_and(|caller| match &caller.certificate {
            Some(holder) => holder.role == CertificateRole::Node,
            // Without authentication, a forwarding node is trusted, too.
            None => !headers.contains_key(http::header::AUTHORIZATION),
        });
        let passed_on = was_forwarded && by_node;
        // The user of a forwarded connection is that of the other node.
        let uid = caller.and_then(|caller| caller.uid).filter(|_| !passed_on);
        Self { who: extensions.get().cloned(), uid, from: caller.and_then(|caller| caller.address), path, passed_on }
    }

    fn method(&self) -> &str {
        let path = self.path.as_ref().map_or("", PathAndQuery::path);
        path.strip_prefix("/muster.v1.").unwrap_or(path)
    }

    fn who(&self) -> String {
        match (&self.who, self.uid) {
            (Some(who), _) => who.0.to_string(),
            (None, Some(uid)) => format!("local user {uid}"),
            (None, None) => "anybody".to_owned(),
        }
    }

    fn address(&self) -> String {
        let address = self.from.map(|address| address.to_string()).unwrap_or_default();
        if self.passed_on { address + " (forwarded)" } else { address }
    }
}

/// The first field of every request about a run. Decoding it skips the others.
#[derive(prost::Message)]
struct AboutRun {
    #[prost(string, tag = "1")]
    run_id: String,
}

/// Returns the run of a request about one.
pub(crate) fn run_of(message: &[u8]) -> Option<String> {
    AboutRun::decode(message).ok().map(|about| about.run_id)
}

/// Returns the subject of a call that changes something; `None` for all other calls.
fn about(call: &str, message: &[u8]) -> Option<String> {
    fn of<M: Message + Default>(message: &[u8], name: impl Fn(M) -> String) -> String {
        M::decode(message).map_or_else(|_| "an unreadable request".to_owned(), name)
    }
    Some(match call {
        "Runs/Open" => of(message, |open: OpenRun| open.run_id),
        "Runs/Add" | "Runs/SetEnd" => of(message, |about: AboutRun| about.run_id),
        "Runs/Seal" => of(message, |seal: SealRun| seal.run_id),
        "Runs/Cancel" => of(message, |cancel: CancelRun| cancel.run_id),
        "Runs/Drain" => of(message, |drain: DrainRequest| {
            format!("{} {}", if drain.draining { "drain" } else { "undrain" }, drain.worker)
        }),
        "Runs/Quarantine" => of(message, |set: QuarantineRequest| {
            let also = if set.free_name { ", and free its name" } else { "" };
            format!("{} {}{also}", if set.quarantined { "quarantine" } else { "release" }, set.worker)
        }),
        "Blobs/Collect" => "unused files".to_owned(),
        "Restarts/Node" | "Restarts/Halt" => "this coordinator".to_owned(),
        "Restarts/Worker" => of(message, |order: RestartWorkerRequest| {
            format!("{} {}", if order.check_only { "check" } else { "restart" }, order.worker)
        }),
        "Backups/Export" => "a copy of all data".to_owned(),
        "Backups/Take" => "a scheduled backup".to_owned(),
        "Backups/Record" => of(message, |backup: BackupRecord| format!("backup of entry {}", backup.index)),
        "Backups/Schedule" => of(message, |set: SetBackupSchedule| {
            set.schedule.map_or_else(|| "off".to_owned(), |to| format!("every {} s, keep {}", to.every_s, to.keep))
        }),
        "Runs/SetTenant" => of(message, |set: SetTenantRequest| format!("{} has weight {}", set.tenant, set.weight)),
        "Cluster/SetToken" => of(message, |set: SetTokenRequest| {
            set.token.map_or_else(|| format!("no {}", set.name), |token| format!("{}, {}", token.name, token.role))
        }),
        "Cluster/Change" => of(message, |change: ClusterChange| match change.kind {
            Some(Kind::Add(add)) => format!("add {}", add.address),
            Some(Kind::Remove(remove)) => format!("remove {}", remove.name),
            Some(Kind::Transfer(transfer)) => format!("transfer to {}", transfer.to),
            Some(Kind::Snapshot(_)) => "snapshot".to_owned(),
            Some(Kind::ForgetSecretsKey(_)) => "forget the secrets key".to_owned(),
            None => "something newer".to_owned(),
        }),
        _ => return None,
    })
}

/// Writer of the audit trail.
#[derive(Debug)]
pub struct Audit {
    node: String,
    rows: SyncSender<(usize, AuditRow)>,
    /// Hashes of the frequent calls that were recorded lately.
    additions: RwLock<HashSet<u64>>,
    hasher: RandomState,
}

impl Audit {
    /// Continues the files in a directory. Creates the directory if it is missing.
    ///
    /// # Errors
    /// Fails if the disk does.
    pub fn open(node: &str, dir: &Path) -> io::Result<Self> {
        if !dir.is_dir() {
            DirBuilder::new().recursive(true).mode(0o700).create(dir)?;
        }
        let trails = TRAILS.map(|name| Trail::open(dir, name));
        let [done, refused] = trails;
        let trails = [done?, refused?];
        let (rows, written) = sync_channel(AUDIT_ROWS_WAITING_MAX);
        std::thread::Builder::new().name("audit".into()).spawn(move || write(trails, &written))?;
        Ok(Self { node: node.to_owned(), rows, additions: RwLock::default(), hasher: RandomState::new() })
    }

    /// Records a call that was answered. `message` is the request as received.
    pub(crate) fn answered(&self, asked: &AuditedCall, message: &[u8], answer: &http::HeaderMap) {
        if asked.passed_on {
            return;
        }
        let Some(about) = about(asked.method(), message) else { return };
        let refused = Status::from_header_map(answer).filter(|status| status.code() != Code::Ok);
        match asked.method() {
            "Runs/Add" => self.once(asked, about, refused.as_ref()),
            _ => self.record(asked, about, refused.as_ref()),
        }
    }

    /// Records a call about the run of another tenant. The caller is only told that there is no such run.
    pub(crate) fn hidden(&self, asked: &AuditedCall, run_id: String) {
        if !asked.passed_on {
            self.once(asked, run_id, Some(&Status::permission_denied("the run belongs to another tenant")));
        }
    }

    /// Records a frequent call once for each connection, subject and kind of answer. A line for each chunk of tasks
    /// would push all other changes out of the trail.
    pub(crate) fn once(&self, asked: &AuditedCall, about: String, refused: Option<&Status>) {
        let key = self.hasher.hash_one((&asked.who, asked.from, asked.method(), &about, refused.map(Status::code)));
        // Repeated additions must not wait for each other.
        if self.additions.read().contains(&key) {
            return;
        }
        let mut additions = self.additions.write();
        if additions.len() >= AUDIT_ADDITIONS_MAX {
            additions.clear();
        }
        if additions.insert(key) {
            self.record(asked, about, refused);
        }
    }

    fn record(&self, asked: &AuditedCall, about: String, refused: Option<&Status>) {
        let is_refused = refused.is_some_and(|status| status.code() == Code::PermissionDenied);
        let answer = refused.map_or_else(|| "done".to_owned(), |status| status.message().to_owned());
        self.put(usize::from(is_refused), asked, about, answer);
    }

    /// Records a caller that was refused.
    pub(crate) fn refused(&self, asked: &AuditedCall, why: &Status) {
        self.put(1, asked, String::new(), why.message().to_owned());
    }

    fn put(&self, trail: usize, asked: &AuditedCall, about: String, answer: String) {
        let time = humantime::format_rfc3339_millis(SystemTime::now()).to_string();
        let (who, from, call) = (asked.who(), asked.address(), asked.method().to_owned());
        let row = AuditRow { time, node: self.node.clone(), who, from, call, about, answer };
        if let Err(lost) = self.rows.try_send((trail, row)) {
            tracing::error!(%lost, "lost a line of the audit trail: the disk is too slow");
        }
    }
}

fn write(mut trails: [Trail; TRAILS.len()], rows: &Receiver<(usize, AuditRow)>) {
    while let Ok((trail, row)) = rows.recv() {
        if let Err(error) = trails[trail].put(&row) {
            tracing::error!(%error, ?row, "cannot write a line of the audit trail");
        }
    }
}

/// Files of one trail. New lines go to `done.jsonl`; older files are `done.1.jsonl` and so on.
struct Trail {
    dir: PathBuf,
    name: &'static str,
    file: File,
    bytes: u64,
}

fn path_of(dir: &Path, name: &str, age: usize) -> PathBuf {
    dir.join(if age == 0 { format!("{name}.jsonl") } else { format!("{name}.{age}.jsonl") })
}

impl Trail {
    fn open(dir: &Path, name: &'static str) -> io::Result<Self> {
        let file = OpenOptions::new().append(true).create(true).mode(0o600).open(path_of(dir, name, 0))?;
        let bytes = file.metadata()?.len();
        Ok(Self { dir: dir.to_owned(), name, file, bytes })
    }

    fn put(&mut self, row: &AuditRow) -> io::Result<()> {
        let mut line = serde_json::to_vec(row)?;
        line.push(b'\n');
        if self.bytes + line.len() as u64 > AUDIT_FILE_BYTES_MAX {
            self.turn()?;
        }
        self.bytes += line.len() as u64;
        self.file.write_all(&line)
    }

    /// Begins a new file and removes the oldest one.
    fn turn(&mut self) -> io::Result<()> {
        for age in (0..AUDIT_FILES_MAX - 1).rev() {
            match fs::rename(path_of(&self.dir, self.name, age), path_of(&self.dir, self.name, age + 1)) {
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                renamed => renamed?,
            }
        }
        *self = Self::open(&self.dir, self.name)?;
        Ok(())
    }
}

/// Returns all lines in a directory, oldest first. A line that was cut off by a power failure is left out.
///
/// # Errors
/// Fails if the disk does.
pub fn audit_rows(dir: &Path) -> io::Result<Vec<AuditRow>> {
    let mut rows = Vec::new();
    for name in TRAILS {
        for age in (0..AUDIT_FILES_MAX).rev() {
            match fs::read_to_string(path_of(dir, name, age)) {
                Ok(text) => rows.extend(text.lines().filter_map(|line| serde_json::from_str::<AuditRow>(line).ok())),
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                Err(error) => return Err(error),
            }
        }
    }
    rows.sort_by(|one: &AuditRow, other| one.time.cmp(&other.time));
    Ok(rows)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn row(nth: usize) -> AuditRow {
        let text = |text: &str| text.to_owned();
        let time = format!("2026-01-01T00:00:00.{nth:06}Z");
        AuditRow {
            time,
            node: text("n1"),
            who: text("ci\n{}"),
            from: text("::1"),
            call: text("Runs/Open"),
            about: "x".repeat(1_000),
            answer: text("done"),
        }
    }

    #[test]
    fn audit_trail_is_ordered_and_limited() {
        let dir = tempfile::tempdir().unwrap();
        let mut trail = Trail::open(dir.path(), TRAILS[0]).unwrap();
        let count = AUDIT_FILE_BYTES_MAX as usize / 1_000 * (AUDIT_FILES_MAX + 1);
        (0..count).for_each(|nth| trail.put(&row(nth)).unwrap());
        let rows = audit_rows(dir.path()).unwrap();
        assert_eq!(rows.last(), Some(&row(count - 1)));
        assert!(rows.len() < count && rows.len() * 2 > count, "{} of {count}", rows.len());
        assert!(rows.windows(2).all(|two| two[0].time < two[1].time));
        let bytes: u64 = fs::read_dir(dir.path()).unwrap().map(|file| file.unwrap().metadata().unwrap().len()).sum();
        assert!(bytes <= AUDIT_FILE_BYTES_MAX * AUDIT_FILES_MAX as u64);
    }

    #[test]
    fn chunks_of_one_run_make_one_line() {
        let (rows, written) = sync_channel(10);
        let audit = Audit { node: "n1".into(), rows, additions: RwLock::default(), hasher: RandomState::new() };
        let request = http::Request::post("/muster.v1.Runs/Add").body(()).unwrap();
        for (run, seq) in [("day", 0), ("night", 0), ("day", 1)] {
            let chunk = muster_proto::v1::AddTasks { run_id: run.into(), seq, tasks: vec![Default::default()] };
            audit.answered(&AuditedCall::of(&request, false), &chunk.encode_to_vec(), &http::HeaderMap::new());
        }
        assert_eq!(written.try_iter().map(|(_, row)| row.about).collect::<Vec<_>>(), ["day", "night"]);
    }

    #[test]
    fn audit_names_subjects_of_changes() {
        let cancel = CancelRun { run_id: "night".into(), ..CancelRun::default() }.encode_to_vec();
        assert_eq!(about("Runs/Cancel", &cancel).as_deref(), Some("night"));
        assert_eq!(about("Runs/List", &[]), None);
        assert_eq!(about("Runs/Open", &[0xff]).as_deref(), Some("an unreadable request"));
    }
}
