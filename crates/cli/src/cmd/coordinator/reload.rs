//! Applies changed files to a running coordinator.

use muster_identity::Tls;

use super::exposure;
use super::settings::Settings;
use crate::exit_code::Failure;
use crate::logging::{LogLevel, Logging};

/// Reads certificates and tokens again, and applies the log level. Returns a line that also names the changed settings
/// that need a restart.
pub(super) fn reload(
    running: &Settings,
    new: &Settings,
    tls: Option<&Tls>,
    logging: &Logging,
) -> Result<String, Failure> {
    tls.map(Tls::reload).transpose().map_err(Failure::usage)?;
    // Each call reads the tokens anyway; this reports a damaged file before a caller meets it.
    exposure::guard(running, tls)?;
    logging.set_default_level(new.log_level.unwrap_or(LogLevel::Warn))?;
    Ok(match need_restart(running, new).as_slice() {
        [] => "reloaded the configuration".to_owned(),
        keys => format!("reloaded the configuration; restart to change {}", keys.join(", ")),
    })
}

fn need_restart(old: &Settings, new: &Settings) -> Vec<&'static str> {
    let changes = [
        ("advertise", old.advertise != new.advertise),
        ("allow-host", old.allow_host != new.allow_host),
        ("backup-store", old.backup_store != new.backup_store),
        ("data-dir", old.data_dir != new.data_dir),
        ("election-timeout-max", old.timing.election_ms_max != new.timing.election_ms_max),
        ("election-timeout-min", old.timing.election_ms_min != new.timing.election_ms_min),
        ("enable-redundancy", old.enable_redundancy != new.enable_redundancy),
        ("heartbeat-interval", old.timing.heartbeat_ms != new.timing.heartbeat_ms),
        ("insecure", old.insecure != new.insecure),
        ("leader-site", old.leader_site != new.leader_site),
        ("listen", old.listen != new.listen),
        ("log-format", old.log_format != new.log_format),
        ("memory-limit", old.memory_limit != new.memory_limit),
        ("node-id", old.node_id != new.node_id),
        ("peers", old.peers != new.peers),
        ("secrets-key", old.secrets_key != new.secrets_key),
        ("site", old.site != new.site),
        ("tls-ca", old.access.tls_ca != new.access.tls_ca),
        ("tls-cert", old.access.tls_cert != new.access.tls_cert),
        ("tls-key", old.access.tls_key != new.access.tls_key),
        ("tokens", old.tokens != new.tokens),
        ("worker-timeout", old.worker_timeout != new.worker_timeout),
    ];
    changes.into_iter().filter_map(|(key, changed)| changed.then_some(key)).collect()
}
