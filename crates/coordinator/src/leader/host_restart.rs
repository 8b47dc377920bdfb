//! Settles sessions whose processes died with the host, before any client is served. The reports that each session's
//! keeper recorded come first. Then the session is lost as preempted, which costs its tasks no retry budget. Results
//! are kept and not repeated. Interrupted attempts run again at once.

use std::collections::BTreeMap;
use std::sync::Arc;

use muster_core::leader::finish_attempts;
use muster_core::{Refusal, Reply};
use muster_proto::v1::command::Kind;
use muster_proto::v1::{Command, LogEntry, ProcessIdentity, WorkerLost};
use muster_proto::version::LOG_ENTRY_FORMAT;

use crate::config::LocalRecovery;
use crate::consensus::ProposeError;
use crate::shared::Shared;

/// Reason why recovery could not be completed.
#[derive(Debug, thiserror::Error)]
pub enum RecoverError {
    /// The log did not accept a command.
    #[error("cannot record what the previous host process left: {0}")]
    Propose(#[from] ProposeError),
    /// The state refused a command.
    #[error("what the previous host process left was refused: {0}")]
    Refused(#[from] Refusal),
    /// The thread that reads spools ended.
    #[error("reading the spool of session {0} ended unexpectedly")]
    Interrupted(u64),
}

/// Session whose process has exited.
struct GoneSession {
    id: u64,
    worker: String,
    process: ProcessIdentity,
    /// Number of leases that the session holds, by run.
    leases: BTreeMap<u64, u32>,
}

/// Settles every session whose process has exited.
pub(crate) async fn recover(shared: &Shared, recovery: &Arc<dyn LocalRecovery>) -> Result<(), RecoverError> {
    let gone: Vec<_> = shared.read(|state| {
        let sessions = state.sessions();
        sessions.filter_map(|session| gone_session(session, recovery.as_ref())).collect()
    });
    for session in gone {
        settle(shared, recovery, session).await?;
    }
    Ok(())
}

fn gone_session(session: &muster_core::state::Session, recovery: &dyn LocalRecovery) -> Option<GoneSession> {
    let process = session.process().filter(|process| recovery.is_gone(process))?;
    let mut leases = BTreeMap::new();
    for (_, task) in session.leases() {
        *leases.entry(task.run).or_default() += 1;
    }
    Some(GoneSession { id: session.id(), worker: session.name().to_owned(), process: process.clone(), leases })
}

async fn settle(shared: &Shared, recovery: &Arc<dyn LocalRecovery>, session: GoneSession) -> Result<(), RecoverError> {
    let (reader, id, process) = (Arc::clone(recovery), session.id, session.process.clone());
    let read = tokio::task::spawn_blocking(move || reader.spooled(id, &process)).await;
    let (reports, unreadable) = match read.map_err(|_| RecoverError::Interrupted(id))? {
        Ok(reports) => (reports, None),
        Err(why) => {
            tracing::error!(session = id, why, "cannot read the spool of a session: its attempts run again");
            (Vec::new(), Some(why))
        }
    };
    let mut found = 0;
    for finish in finish_attempts(id, reports) {
        let reply = propose(shared, Kind::FinishAttempts(finish)).await?;
        if let Reply::AttemptsEnded { accepted, .. } = reply {
            found += accepted;
        }
    }
    let reason = format!("its host process (pid {}) ended", session.process.pid);
    let lost = WorkerLost { session: id, reason, preempted: true, left: false };
    let reply = propose(shared, Kind::WorkerLost(lost)).await?;
    let Reply::AttemptsEnded { accepted: repeated, .. } = reply else { return Ok(()) };
    if found + repeated > 0 || unreadable.is_some() {
        tell(shared, &session, found, repeated, unreadable.as_deref());
    }
    Ok(())
}

/// Leaves a note about the recovery for clients that will watch the affected runs.
fn tell(shared: &Shared, session: &GoneSession, found: u32, repeated: u32, unreadable: Option<&str>) {
    let GoneSession { worker, process: ProcessIdentity { pid, .. }, .. } = session;
    let mut text = format!(
        "the host process (pid {pid}) of worker {worker} exited: recovered {found} finished attempts; \
         {repeated} others run again, started or not"
    );
    if let Some(why) = unreadable {
        text.push_str(&format!("; finished attempts that were not yet recorded run again, because {why}"));
    }
    tracing::info!(session = session.id, "{text}");
    for run in session.leases.keys() {
        shared.signals.recovered(*run, text.clone());
    }
}

async fn propose(shared: &Shared, kind: Kind) -> Result<Reply, RecoverError> {
    let entry = LogEntry {
        format: LOG_ENTRY_FORMAT,
        elapsed_us: 0,
        wall_ms: shared.config.clock.wall_ms(),
        commands: vec![Command { kind: Some(kind) }],
    };
    let (_, applied) = shared.consensus.propose(entry).await?;
    // No client is connected yet, so the effects can be ignored. Later steps follow from the state: the main loop
    // archives an ended run when it starts.
    let reply = applied.replies.into_iter().next();
    Ok(reply.unwrap_or(Ok(Reply::Done))?)
}
