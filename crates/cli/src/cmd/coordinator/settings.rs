//! Settings of a coordinator: from its flags and variables, then the file of `--config`, then the defaults.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use bytesize::ByteSize;
use clap::ValueEnum;
use muster_backup::Location;
use muster_core::limits::LEASE_TTL_MS;
use muster_input::{Document, FileError};
use muster_raft::Timing;

use crate::args::Global;
use crate::args::cluster::CoordinatorArgs;
use crate::args::identity::AccessArgs;
use crate::args::value;
use crate::exit_code::Failure;
use crate::limits::{
    CONFIG_FILE_BYTES_MAX, ELECTION_TIMEOUT_MS_MAX, ELECTION_TIMEOUT_MS_MIN, HEARTBEAT_INTERVAL_MS_MAX,
    HEARTBEAT_INTERVAL_MS_MIN, MEMORY_LIMIT_MIN, WORKER_TIMEOUT_ELECTIONS_MIN, WORKER_TIMEOUT_MAX, WORKER_TIMEOUT_MIN,
};
use crate::logging::{LogFormat, LogLevel};

/// Default address on which a coordinator listens.
const LISTEN: SocketAddr = SocketAddr::new(std::net::IpAddr::V4(std::net::Ipv4Addr::LOCALHOST), 8080);

/// All settings of one coordinator.
#[derive(Clone, Debug)]
pub(crate) struct Settings {
    pub(crate) node_id: String,
    pub(crate) listen: SocketAddr,
    pub(crate) advertise: Option<String>,
    pub(crate) enable_redundancy: bool,
    pub(crate) peers: Vec<String>,
    pub(crate) site: Option<String>,
    pub(crate) leader_site: Option<String>,
    pub(crate) allow_host: Vec<String>,
    pub(crate) tokens: Option<PathBuf>,
    pub(crate) secrets_key: Option<PathBuf>,
    pub(crate) backup_store: Option<Location>,
    pub(crate) preflight: bool,
    pub(crate) insecure: bool,
    pub(crate) timing: Timing,
    pub(crate) worker_timeout: Duration,
    pub(crate) memory_limit: Option<ByteSize>,
    /// Log level from the file. The flag and `MUSTER_LOG` take precedence.
    pub(crate) log_level: Option<LogLevel>,
    pub(crate) log_format: LogFormat,
    pub(crate) data_dir: Option<PathBuf>,
    pub(crate) access: AccessArgs,
}

/// The configuration file. Its keys are the long options without the leading dashes. Paths are relative to the
/// directory of the file.
#[derive(Debug, Default)]
struct NodeFile {
    node_id: Option<String>,
    listen: Option<SocketAddr>,
    advertise: Option<String>,
    enable_redundancy: Option<bool>,
    peers: Vec<String>,
    site: Option<String>,
    leader_site: Option<String>,
    allow_host: Vec<String>,
    tokens: Option<PathBuf>,
    secrets_key: Option<PathBuf>,
    backup_store: Option<Location>,
    insecure: Option<bool>,
    heartbeat_interval: Option<u64>,
    election_timeout_min: Option<u64>,
    election_timeout_max: Option<u64>,
    worker_timeout: Option<Duration>,
    memory_limit: Option<ByteSize>,
    log_level: Option<LogLevel>,
    log_format: Option<LogFormat>,
    data_dir: Option<PathBuf>,
    tls_ca: Option<PathBuf>,
    tls_cert: Option<PathBuf>,
    tls_key: Option<PathBuf>,
}

const KEYS: [&str; 23] = [
    "advertise",
    "allow-host",
    "backup-store",
    "data-dir",
    "election-timeout-max",
    "election-timeout-min",
    "enable-redundancy",
    "heartbeat-interval",
    "insecure",
    "leader-site",
    "listen",
    "log-format",
    "log-level",
    "memory-limit",
    "node-id",
    "peers",
    "secrets-key",
    "site",
    "tls-ca",
    "tls-cert",
    "tls-key",
    "tokens",
    "worker-timeout",
];

impl NodeFile {
    /// # Errors
    /// A usage error that names the file, the line and the key.
    fn read(path: &Path) -> Result<Self, Failure> {
        let read = Document::read(path, CONFIG_FILE_BYTES_MAX).and_then(|document| match document {
            Some(document) => Self::of(&document),
            None => Err(FileError { path: path.to_owned(), line: None, problem: "there is no such file".into() }),
        });
        read.map_err(|error| Failure::usage(format!("--config {error}")))
    }

    fn of(document: &Document) -> Result<Self, FileError> {
        let file = document.section()?;
        file.only(&KEYS)?;
        let ms = |key: &str| {
            let text = file.setting(key)?.map(|text| value::milliseconds(&text));
            text.transpose().map_err(|_| file.wrong(key, "is not a number of milliseconds"))
        };
        let site = |key: &str| {
            let name = file.setting(key)?.map(|text| value::site(&text));
            name.transpose().map_err(|why| file.wrong(key, &format!("is invalid: {why}")))
        };
        let dir = file.path().parent().unwrap_or_else(|| Path::new(""));
        let store = file.setting("backup-store")?.map(|text| Location::parse(&text, dir));
        let listen = file.setting("listen")?.map(|text| value::listen(&text));
        let level = file.setting("log-level")?.map(|text| LogLevel::from_str(&text, true));
        let format = file.setting("log-format")?.map(|text| LogFormat::from_str(&text, true));
        let levels = "must be off, error, warn, info, debug or trace";
        Ok(Self {
            node_id: file.setting("node-id")?,
            listen: listen.transpose().map_err(|why| file.wrong("listen", &format!("is not an address: {why}")))?,
            advertise: file.setting("advertise")?,
            enable_redundancy: file.boolean("enable-redundancy")?,
            peers: file.texts("peers")?.unwrap_or_default(),
            site: site("site")?,
            leader_site: site("leader-site")?,
            allow_host: file.texts("allow-host")?.unwrap_or_default(),
            tokens: file.file("tokens")?,
            secrets_key: file.file("secrets-key")?,
            backup_store: store.transpose().map_err(|why| file.wrong("backup-store", &format!("is invalid: {why}")))?,
            insecure: file.boolean("insecure")?,
            heartbeat_interval: ms("heartbeat-interval")?,
            election_timeout_min: ms("election-timeout-min")?,
            election_timeout_max: ms("election-timeout-max")?,
            worker_timeout: file.duration("worker-timeout")?,
            memory_limit: file.size("memory-limit", MEMORY_LIMIT_MIN)?,
            log_level: level.transpose().map_err(|_| file.wrong("log-level", levels))?,
            log_format: format.transpose().map_err(|_| file.wrong("log-format", "must be text or json"))?,
            data_dir: file.file("data-dir")?,
            tls_ca: file.file("tls-ca")?,
            tls_cert: file.file("tls-cert")?,
            tls_key: file.file("tls-key")?,
        })
    }
}

/// Splits each entry of a list at commas, so that an entry can hold several addresses.
fn addresses(list: &[String]) -> Vec<String> {
    let parts = list.iter().flat_map(|text| text.split(','));
    parts.map(str::trim).filter(|part| !part.is_empty()).map(str::to_owned).collect()
}

/// Combines the flags and the file, and checks everything that can be checked without other nodes.
///
/// # Errors
/// A usage error that names the option.
pub(crate) fn settle(args: &CoordinatorArgs, global: &Global) -> Result<Settings, Failure> {
    let file = args.config.as_deref().map(NodeFile::read).transpose()?.unwrap_or_default();
    let node_id = args.node_id.clone().or(file.node_id).filter(|name| !name.is_empty());
    let node_id = node_id.ok_or_else(|| {
        Failure::usage("a coordinator needs a name: use --node-id NAME, or node-id = \"NAME\" in the --config file")
    })?;
    let default = Timing::default();
    let access = &global.access;
    let settings = Settings {
        node_id,
        listen: args.listen.or(file.listen).unwrap_or(LISTEN),
        advertise: args.advertise.clone().or(file.advertise),
        enable_redundancy: args.enable_redundancy.or(file.enable_redundancy).unwrap_or(false),
        peers: addresses(if args.peers.is_empty() { &file.peers } else { &args.peers }),
        site: args.site.clone().or(file.site),
        leader_site: args.leader_site.clone().or(file.leader_site),
        allow_host: addresses(if args.allow_host.is_empty() { &file.allow_host } else { &args.allow_host }),
        tokens: args.tokens.clone().or(file.tokens),
        secrets_key: args.secrets_key.clone().or(file.secrets_key),
        backup_store: args.backup_store.clone().or(file.backup_store),
        preflight: args.preflight,
        insecure: args.insecure.or(file.insecure).unwrap_or(false),
        timing: Timing {
            heartbeat_ms: args.heartbeat_interval.or(file.heartbeat_interval).unwrap_or(default.heartbeat_ms),
            election_ms_min: args.election_timeout_min.or(file.election_timeout_min).unwrap_or(default.election_ms_min),
            election_ms_max: args.election_timeout_max.or(file.election_timeout_max).unwrap_or(default.election_ms_max),
        },
        worker_timeout: args.worker_timeout.or(file.worker_timeout).unwrap_or(Duration::from_millis(LEASE_TTL_MS)),
        memory_limit: args.memory_limit.or(file.memory_limit),
        log_level: file.log_level,
        log_format: args.log_format.or(file.log_format).unwrap_or_default(),
        data_dir: global.data_dir.clone().or(file.data_dir),
        access: AccessArgs {
            tls_ca: access.tls_ca.clone().or(file.tls_ca),
            tls_cert: access.tls_cert.clone().or(file.tls_cert),
            tls_key: access.tls_key.clone().or(file.tls_key),
            token_file: access.token_file.clone(),
        },
    };
    check(&settings)?;
    Ok(settings)
}

fn check(settings: &Settings) -> Result<(), Failure> {
    if settings.enable_redundancy && settings.peers.is_empty() {
        return Err(Failure::usage("--enable-redundancy needs --peers ADDR,ADDR, the other coordinators"));
    }
    if !settings.enable_redundancy && !settings.peers.is_empty() {
        return Err(Failure::usage("--peers needs --enable-redundancy: a single coordinator has no peers"));
    }
    if settings.leader_site.is_some() && settings.site.is_none() {
        return Err(Failure::usage("--leader-site needs --site NAME, the site of this coordinator"));
    }
    let Timing { heartbeat_ms, election_ms_min, election_ms_max } = settings.timing;
    let timeouts = (ELECTION_TIMEOUT_MS_MIN, ELECTION_TIMEOUT_MS_MAX);
    let within = [
        ("--heartbeat-interval", heartbeat_ms, (HEARTBEAT_INTERVAL_MS_MIN, HEARTBEAT_INTERVAL_MS_MAX)),
        ("--election-timeout-min", election_ms_min, timeouts),
        ("--election-timeout-max", election_ms_max, timeouts),
    ];
    for (option, ms, (least, most)) in within {
        if !(least..=most).contains(&ms) {
            return Err(Failure::usage(format!("{option} {ms}: must be from {least} to {most} milliseconds")));
        }
    }
    if election_ms_min < 3 * heartbeat_ms {
        return Err(Failure::usage("--election-timeout-min must be at least three times --heartbeat-interval"));
    }
    if election_ms_min >= election_ms_max {
        return Err(Failure::usage("--election-timeout-min must be less than --election-timeout-max"));
    }
    let show = humantime::format_duration;
    let timeout = settings.worker_timeout;
    if !(WORKER_TIMEOUT_MIN..=WORKER_TIMEOUT_MAX).contains(&timeout) {
        let (least, most) = (show(WORKER_TIMEOUT_MIN), show(WORKER_TIMEOUT_MAX));
        return Err(Failure::usage(format!("--worker-timeout {}: must be from {least} to {most}", show(timeout))));
    }
    if timeout < Duration::from_millis(election_ms_max) * WORKER_TIMEOUT_ELECTIONS_MIN {
        return Err(Failure::usage(format!(
            "--worker-timeout {} must be at least {WORKER_TIMEOUT_ELECTIONS_MIN} times --election-timeout-max, so that \
             workers outlive a change of leaders",
            show(timeout)
        )));
    }
    Ok(())
}
