//! `muster worker`: executes the tasks that a cluster leases to this machine.

use std::convert::Infallible;
use std::ffi::OsString;
use std::time::Duration;

use muster_client::Access;
use muster_core::limits::SESSION_LEASES_MAX;
use muster_identity::{CertificateRole, Holder, Tls};
use muster_proto::resource::{CPU, amount_of};
use muster_proto::v1::{KeyValue, Resource};
use muster_report::plural::counted;
use muster_worker::{Control, Messenger, WorkerConfig};
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::{mpsc, oneshot};

use super::{Context, doctor};
use crate::args::cluster::WorkerArgs;
use crate::exit_code::{CommandResult, Failure, OK};
use crate::host::ProjectDir;
use crate::host::access::access;
use crate::host::cluster::Endpoints;
use crate::host::hosting::{KEEPER, RUNNER};
use crate::host::own_dir::{self, Kind};
use crate::limits::{CONTROL_MAX, SLOTS_MAX};
use crate::logging::{self, LogLevel};
use crate::out;
use crate::reexec::{self, Orders};
use crate::service::{self, Service};
use crate::worker_user;

pub(crate) async fn worker(context: &Context, args: &WorkerArgs) -> CommandResult {
    let logging = logging::begin(args.log_level, Some(LogLevel::Warn), args.log_format.unwrap_or_default())?;
    logging.end(Box::pin(start(context, args)).await)
}

async fn start(context: &Context, args: &WorkerArgs) -> CommandResult {
    let access = access(&context.global.access)?;
    let tls = access.tls().cloned();
    let certified = certified(&access)?;
    // If the worker sent a token, the token would count instead of the certificate.
    let bearer = if certified.is_some() { None } else { access.bearer() };
    let name = name(args, certified)?;
    let (option, addresses) = match (&args.coordinator, &context.global.cluster) {
        (Some(addresses), _) => ("--coordinator", addresses),
        (None, Some(addresses)) => ("--cluster", addresses),
        (None, None) => {
            return Err(Failure::usage("no coordinators given: use --cluster ADDR,ADDR or MUSTER_CLUSTER"));
        }
    };
    let endpoints = Endpoints::parse(option, addresses, access)?;
    args.user.as_deref().map(worker_user::switch).transpose()?;
    if args.preflight {
        return reexec::report_ready();
    }
    if let Some(errand) = &args.farewell {
        // The data directory belongs to the worker, not to this process. A later worker may already use it.
        let data = own_dir::find(context.global.data_dir.as_deref(), Kind::Worker, &name)?.data;
        let channels = endpoints.channels().map_err(|error| Failure::usage(error.to_string()))?;
        let said = muster_worker::deliver(&Messenger { worker: name, bearer, data }, &channels, errand).await;
        return said.map(|()| OK).map_err(|error| Failure::cluster(error.to_string()));
    }
    let (place, _lock) = own_dir::open(context.global.data_dir.as_deref(), Kind::Worker, &name)?;
    let mut config = WorkerConfig { bearer, ..config(args, &name, &place)? };
    // Without TLS, a coordinator has no keys, and only its own user submits tasks.
    if tls.is_some() && !args.allow_shared_user {
        warn_of_shared_user();
        // A check that fails proves nothing, and the warning has named its error.
        config.shares_user = || !matches!(doctor::exposed_coordinator(), Ok(None));
    }
    work(config, &endpoints, tls.as_deref(), args.drain_timeout).await
}

fn warn_of_shared_user() {
    match doctor::exposed_coordinator() {
        Ok(None) => {}
        Ok(Some(pid)) => tracing::warn!(
            "tasks of this worker can read the keys and change the data of coordinator process {pid}: start the worker \
             as another user, or as root with --user NAME"
        ),
        Err(error) => tracing::warn!("cannot check if a coordinator runs as this worker's user: {error}"),
    }
}

/// Runs the worker until a signal stops it.
async fn work(
    config: WorkerConfig,
    endpoints: &Endpoints,
    tls: Option<&Tls>,
    drain: Option<Duration>,
) -> CommandResult {
    let service = Service::new()?;
    let channels = endpoints.channels().map_err(|error| Failure::usage(error.to_string()))?;
    let refused = |error| Failure::cluster(format!("signals cannot be received: {error}"));
    let mut interrupt = signal(SignalKind::interrupt()).map_err(refused)?;
    let mut terminate = signal(SignalKind::terminate()).map_err(refused)?;
    let (restarts, orders) = Orders::channel();
    let config = WorkerConfig { restarts: Some(restarts), ..config };
    let (control, controlled) = mpsc::channel(CONTROL_MAX);
    let stop = async {
        tokio::select! {
            _ = interrupt.recv() => return,
            never = retire_on_order(orders, &control) => match never {},
            _ = terminate.recv() => {}
        }
        service::stopping();
        let Some(drain) = drain else { return };
        if control.send(Control::Retire).await.is_err() {
            return;
        }
        let line = format!("stopping: running tasks may finish within {}", humantime::format_duration(drain));
        if logging::is_json() {
            logging::status(&line)
        } else {
            out::complain(&line)
        }
        tokio::select! {
            _ = interrupt.recv() => {}
            _ = terminate.recv() => {}
            () = tokio::time::sleep(drain) => {}
        }
    };
    let line = format!(
        "worker {} · {} · connects to {}",
        config.name,
        counted(config.slots, "slot"),
        endpoints.addresses().join(", ")
    );
    service::status(&line);
    if logging::is_json() {
        logging::status(&line);
    } else {
        // A worker continues even if the reader of its output has gone away.
        let _ = out::put(&format!("{line}\n"));
    }
    let reload = || match tls {
        Some(tls) => tls.reload().map(|()| "reloaded the certificates".to_owned()).map_err(Failure::usage),
        None => Ok("nothing to reload: this worker uses no certificates".to_owned()),
    };
    tokio::select! {
        ended = Box::pin(muster_worker::run(config, channels, controlled, stop)) => {
            ended.map(|()| OK).map_err(|error| Failure::cluster(error.to_string()))
        }
        never = service.run(async || ping(&control).await, reload) => match never {},
    }
}

/// Waits until the worker's main loop answers.
async fn ping(control: &mpsc::Sender<Control>) -> Result<(), String> {
    let (answer, answered) = oneshot::channel();
    let is_alive = control.send(Control::Ping(answer)).await.is_ok() && answered.await.is_ok();
    if is_alive { Ok(()) } else { Err("the main loop has ended".into()) }
}

/// Returns the name in the worker's certificate. Over TLS, a worker is identified by a certificate, or by a token with
/// the role `worker`. The coordinator checks the token.
fn certified(access: &Access) -> Result<Option<String>, Failure> {
    let Some(tls) = access.tls() else { return Ok(None) };
    match tls.own() {
        Some(Holder { role: CertificateRole::Worker, name }) => Ok(Some(name)),
        _ if access.bearer().is_some() => Ok(None),
        other => {
            let other = other.map_or_else(|| "none was given".to_owned(), |own| format!("the given one is for {own}"));
            Err(Failure::usage(format!(
                "a worker over TLS needs a worker token or a worker certificate; {other}:\n  muster certs issue \
                 NAME --role worker\nand                  --tls-cert NAME.pem --tls-key NAME.key\no\
                 r                   --token-file FILE, of: muster token --tokens FILE create --role worker"
            )))
        }
    }
}

/// Lets the worker finish its running tasks once an order to restart is accepted.
async fn retire_on_order(orders: Orders, control: &mpsc::Sender<Control>) -> Infallible {
    orders.accepted().await;
    // This fails only if the worker has ended already.
    let _ = control.send(Control::Retire).await;
    std::future::pending().await
}

/// Returns the worker's name. If there is a certificate, its name is used.
fn name(args: &WorkerArgs, certified: Option<String>) -> Result<String, Failure> {
    match (&args.name, certified) {
        (Some(name), Some(certified)) if *name != certified => Err(Failure::usage(format!(
            "--name {name}: the certificate is for worker/{certified}; use --name {certified}, or issue another \
             one:\n  muster certs issue {name} --role worker"
        ))),
        (Some(name), _) => Ok(name.clone()),
        (None, Some(certified)) => Ok(certified),
        (None, None) => Ok(rustix::system::uname().nodename().to_string_lossy().into_owned()),
    }
}

fn config(args: &WorkerArgs, name: &str, place: &ProjectDir) -> Result<WorkerConfig, Failure> {
    let program = std::env::current_exe()
        .map_err(|error| Failure::cluster(format!("cannot find the program file of this process: {error}")))?;
    // The same command also reports that the worker has exited, because it has all the necessary arguments.
    let own_words = std::env::args_os().skip(1).chain([OsString::from("--farewell")]);
    let mut detected = muster_worker::detect(place.data.root());
    for Resource { name, amount } in &args.resource {
        let refused = |why| Failure::usage(format!("--resource {name}={amount}: {why}"));
        detected.declare(name, *amount).map_err(refused)?;
    }
    // By default there is one slot for each processor that tasks may use.
    let cpus = u32::try_from(amount_of(&detected.resources, CPU)).unwrap_or(SLOTS_MAX).clamp(1, SLOTS_MAX);
    let slots = args.slots.unwrap_or(cpus);
    let mut labels = detected.labels;
    for label in &args.label {
        let Some((key, value)) = label.split_once('=').filter(|(key, _)| !key.is_empty()) else {
            return Err(Failure::usage(format!("--label {label}: write it as key=value")));
        };
        if args.resource.iter().any(|resource| resource.name == key) && value.parse::<u64>().is_ok() {
            return Err(Failure::usage(format!("--label {label}: --resource already sets {key}")));
        }
        labels.retain(|known| known.key != key);
        labels.push(KeyValue { key: key.to_owned(), value: value.to_owned() });
    }
    Ok(WorkerConfig {
        name: name.to_owned(),
        bearer: None,
        slots,
        // All tests of a program are leased at once, regardless of the number of slots.
        queue: SESSION_LEASES_MAX.saturating_sub(slots),
        labels,
        resources: detected.resources,
        gpus: detected.gpus,
        data: place.data.clone(),
        own_data: true,
        keeper_command: vec![program.clone().into_os_string(), OsString::from(KEEPER)],
        messenger_command: std::iter::once(program.clone().into_os_string()).chain(own_words).collect(),
        runner_command: vec![program.into_os_string(), OsString::from(RUNNER)],
        cache_bytes: args.cache_bytes,
        restarts: None,
        shares_user: || false,
        reveal: |_| {},
    })
}
