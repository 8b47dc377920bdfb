//! Reports the status of the coordinator.

use std::collections::BTreeSet;
use std::path::PathBuf;

use muster_core::leader::Level;
use muster_core::{explain, view};
use muster_proto::v1::StatusReply;
use tonic::Status;

use crate::auth::certificate;
use crate::shared::Shared;

pub(crate) fn call(shared: &Shared) -> Result<StatusReply, Status> {
    shared.check_open()?;
    let status = shared.consensus.status();
    let (live_runs, slots, slots_away, mut circuits) = shared.read(|state| {
        let slots = state.sessions().map(|session| session.slots()).fold(0, u32::saturating_add);
        let away = shared.present.slots_away(state.sessions().map(|session| (session.id(), session.slots())));
        (state.live_runs().count(), slots, away, view::broken_rows(state))
    });
    // Only the leader has streams of workers and knows which are connected.
    let slots_away = if status.leader { slots_away } else { 0 };
    if status.leader {
        shared.present.look_for(&mut circuits);
    }
    let stranded: BTreeSet<_> = shared.read(explain::stranded).into_iter().map(|tasks| tasks.run).collect();
    let timing = shared.config.timing();
    let (memory, disk) = (shared.config.gauges.memory(), shared.config.gauges.disk());
    let load = shared.admission.load();
    let (level, level_reason) = match shared.leads() {
        // Without a leader, no write can be acknowledged.
        false => (Level::ReadOnly, "no leader is known".to_owned()),
        true => (load.level(), load.reason().to_owned()),
    };
    let (open_files, open_files_limit) = shared.config.gauges.open_files().unwrap_or_default();
    let damaged = shared.config.gauges.damaged_files();
    let shown = |paths: &[PathBuf]| paths.iter().map(|path| path.display().to_string()).collect();
    Ok(StatusReply {
        version: env!("CARGO_PKG_VERSION").to_owned(),
        pid: std::process::id(),
        started_ms: shared.started_ms,
        wall_ms: shared.config.clock.wall_ms(),
        node: status.node,
        leader: status.leader,
        term: status.term,
        last_log_index: status.last_log_index,
        applied_index: status.applied_index,
        snapshot_index: status.snapshot_index,
        live_runs: u32::try_from(live_runs).unwrap_or(u32::MAX),
        slots,
        circuits,
        level: level.into(),
        level_reason,
        memory_bytes: memory.map_or(0, |room| room.bytes),
        memory_limit_bytes: memory.map_or(0, |room| room.limit_bytes),
        disk_free_bytes: disk.map_or(0, |room| room.bytes),
        disk_reserve_bytes: disk.map_or(0, |room| room.limit_bytes),
        open_files,
        open_files_limit,
        damaged_votes: shown(&damaged.votes),
        damaged_snapshots: shown(&damaged.snapshots),
        refused: shared.admission.refused(),
        heartbeat_ms: timing.heartbeat_ms,
        lease_ttl_ms: timing.lease_ttl_ms,
        reconnect_grace_ms: timing.reconnect_grace_ms,
        backups: Some(shared.read(|state| state.backups().cloned()).unwrap_or_default()),
        slots_away,
        runs_without_worker: u32::try_from(stranded.len()).unwrap_or(u32::MAX),
        certificate_left_s: certificate::left_s(shared),
    })
}
