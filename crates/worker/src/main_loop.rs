//! The worker's main loop: waits for events, passes them to the agent, and carries out its decisions. Each new session
//! has a new nonce.

use std::future::Future;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use muster_core::agent::Input;
use muster_core::limits::SESSION_PROGRAM_LEASES_MAX;
use muster_proto::v1::{
    Farewell, OutputPart, RegisterWorker, RestartAnswer, coordinator_message, keeper_event, worker_message,
};
use tokio::sync::mpsc;
use tokio::time::Instant;
use tonic::transport::Channel;

use crate::Control;
use crate::WorkerConfig;
use crate::error::WorkerError;
use crate::limits::{KEPT_LOOK_MS, LEAVE_MS_MAX, SHUTDOWN_MS_MAX, SLOTS_MAX};
use crate::recovery::farewell;
use crate::recovery::local_spool::declared_root;
use crate::recovery::unreported::LeftOvers;
use crate::report::Composed;
use crate::restart::PendingRestart;
use crate::session::uplink::{LinkEvent, Uplink};
use crate::session::{End, Session};
use crate::system::clock;
use crate::system::process_identity::own_identity;
use crate::workspace::SharedWorkspaces;
use crate::workspace::held::Settled;

/// Everything that can happen to a worker.
enum Event {
    Link(LinkEvent),
    Keeper(io::Result<Vec<keeper_event::Kind>>),
    Composed(Result<Vec<Composed>, tokio::task::JoinError>),
    OutputRead(OutputPart),
    RestartAnswered(RestartAnswer),
    Workspace(Box<Settled>),
    Look,
    Control(Control),
    Tick,
    Shutdown,
    Overdue,
}

/// When to stop, and how far the shutdown has progressed.
struct Stopping<F> {
    shutdown: Pin<Box<F>>,
    /// True if no new session follows when the current one is over.
    retiring: bool,
    /// Deadline of the shutdown; set when it begins.
    overdue_at: Option<Instant>,
}

/// Inputs from outside the session.
struct Outside<F> {
    stopping: Stopping<F>,
    control: mpsc::Receiver<Control>,
    /// True if no more control requests can arrive.
    control_closed: bool,
    /// Timer for checks of the kept data.
    looks: tokio::time::Interval,
    restart: PendingRestart,
}

/// Executes the leases that this worker gets from a cluster, until `shutdown`. `channels` has one channel for each
/// coordinator.
///
/// Dials again whenever the stream is lost, without disturbing running attempts. On `shutdown`, it returns the leases
/// that have not started and stops running attempts within their grace period. It returns when every report is durable.
/// Dropping the future instead kills everything at once, through the keeper.
///
/// # Errors
/// [`WorkerError`]: why it gave up before it was told to, or could not deliver everything.
pub async fn run(
    config: WorkerConfig,
    channels: Vec<Channel>,
    control: mpsc::Receiver<Control>,
    shutdown: impl Future<Output = ()>,
) -> Result<(), WorkerError> {
    if config.slots == 0 || config.slots > SLOTS_MAX {
        return Err(WorkerError::Config(format!("{} slots: must be from 1 to {SLOTS_MAX}", config.slots)));
    }
    if channels.is_empty() {
        return Err(WorkerError::Config("no coordinator address given".into()));
    }
    let mut left = settle(&config).await?;
    let workspaces = workspaces(&config, channels.clone()).await?;
    let mut uplink = Uplink::new(channels, config.bearer.clone());
    let stopping = Stopping { shutdown: Box::pin(shutdown), retiring: false, overdue_at: None };
    let looks = tokio::time::interval(Duration::from_millis(KEPT_LOOK_MS));
    let mut outside = Outside {
        stopping,
        control,
        control_closed: false,
        looks,
        restart: PendingRestart::new(config.restarts.clone()),
    };
    loop {
        let mut session = Session::new(&config, hello(&config)?, std::mem::take(&mut left), workspaces.clone());
        let ended = run_session(&mut session, &mut uplink, &mut outside).await;
        left = std::mem::take(&mut session.left);
        match ended {
            Ok(End::Over(reason)) => {
                tracing::warn!("the session is over: {reason}");
                uplink.redial();
                session.close(false).await;
            }
            Ok(End::Finished) => {
                let farewell = session.farewell();
                if session.close(false).await {
                    leave(&config, &uplink.channels_from_current(), farewell).await;
                }
                return Ok(());
            }
            Err(error) => {
                let farewell = session.farewell().map(|farewell| Farewell { in_order: false, ..farewell });
                if session.close(true).await {
                    leave_behind(&config, &uplink.channels_from_current(), farewell).await;
                }
                return Err(error);
            }
        }
    }
}

/// Reports that the worker has ended in order. If no coordinator can be reached, the session ends after its grace
/// period. It holds no leases.
async fn leave(config: &WorkerConfig, channels: &[Channel], farewell: Option<Farewell>) {
    let Some(farewell) = farewell else { return };
    let said = farewell::say(channels, config.bearer.as_ref(), farewell, Vec::new(), LEAVE_MS_MAX).await;
    if let Err(why) = said {
        tracing::warn!("cannot report that this worker has left: {why}");
    }
}

/// Reports what is left in the spool when the worker ends with an error and none of its processes runs any more. The
/// spool also stays for the next process. Reports that arrive twice count once.
async fn leave_behind(config: &WorkerConfig, channels: &[Channel], farewell: Option<Farewell>) {
    let Some(farewell) = farewell else { return };
    let (data, session) = (config.data.clone(), farewell.session);
    let said = match tokio::task::spawn_blocking(move || LeftOvers::of_session(&data, session)).await {
        Ok(Ok(left)) => farewell::say(channels, config.bearer.as_ref(), farewell, left.messages, LEAVE_MS_MAX).await,
        Ok(Err(error)) => Err(error.to_string()),
        Err(panic) => std::panic::resume_unwind(panic.into_panic()),
    };
    if let Err(why) = said {
        tracing::warn!("cannot report the leftovers of session {session}, so its leases will expire: {why}");
    }
}

/// Settles the leftovers of earlier sessions, if the worker has its own data directory.
async fn settle(config: &WorkerConfig) -> Result<LeftOvers, WorkerError> {
    if !config.own_data {
        return Ok(LeftOvers::default());
    }
    let data = config.data.clone();
    match tokio::task::spawn_blocking(move || LeftOvers::settle(&data)).await {
        Ok(settled) => settled,
        Err(panic) => std::panic::resume_unwind(panic.into_panic()),
    }
}

/// Opens the workspaces that makes the files of runs, if this worker makes any. A worker in the submitting process uses the
/// original files.
async fn workspaces(
    config: &WorkerConfig,
    channels: Vec<Channel>,
) -> Result<Option<Arc<SharedWorkspaces>>, WorkerError> {
    if !config.own_data {
        return Ok(None);
    }
    let (data, cache_bytes, bearer) = (config.data.clone(), config.cache_bytes, config.bearer.clone());
    let path = data.workspaces();
    match tokio::task::spawn_blocking(move || SharedWorkspaces::open(&data, cache_bytes, channels, bearer)).await {
        Ok(opened) => opened.map(Some).map_err(|source| WorkerError::Directory { path, source }),
        Err(panic) => std::panic::resume_unwind(panic.into_panic()),
    }
}

/// Each new nonce makes a new session.
fn hello(config: &WorkerConfig) -> Result<RegisterWorker, WorkerError> {
    let mut process = own_identity().map_err(WorkerError::Identity)?;
    process.spool_mark = rand::random();
    let path = config.data.root().to_owned();
    let root = declared_root(&path).map_err(|source| WorkerError::Directory { path, source })?;
    process.data_dir = root.as_os_str().as_encoded_bytes().to_vec().into();
    Ok(RegisterWorker {
        name: config.name.clone(),
        nonce: rand::random(),
        slots: config.slots,
        leases_max: config.slots.saturating_add(config.queue),
        labels: config.labels.clone(),
        resources: config.resources.clone(),
        process: Some(process),
        // The leader sets this value.
        lease_ttl_ms: 0,
        certified: false,
        // The agent's.
        recorded: Vec::new(),
        // Checked for each hello.
        shares_user: false,
        serial_groups: true,
        program_leases_max: SESSION_PROGRAM_LEASES_MAX,
        one_at_a_time: config.slots == 1,
    })
}

async fn run_session<F: Future<Output = ()>>(
    session: &mut Session<'_>,
    uplink: &mut Uplink,
    outside: &mut Outside<F>,
) -> Result<End, WorkerError> {
    if outside.stopping.retiring || outside.stopping.overdue_at.is_some() {
        return Ok(End::Finished);
    }
    loop {
        match next_event(session, uplink, outside).await {
            Event::Link(LinkEvent::Connected) => session.feed(Input::Connected),
            Event::Link(LinkEvent::Said(coordinator_message::Kind::ReadOutput(asked))) => {
                if let Some(refused) = session.outputs.begin(asked) {
                    send_part(uplink, refused);
                }
            }
            Event::OutputRead(part) => send_part(uplink, part),
            Event::Link(LinkEvent::Said(coordinator_message::Kind::Restart(order))) => outside.restart.begin(order),
            Event::RestartAnswered(answer) => send_answer(uplink, answer),
            Event::Workspace(settled) => session.workspace_settled(*settled),
            Event::Link(LinkEvent::Said(said)) => session.pass_on(said),
            Event::Look => session.look_at_what_is_kept(),
            Event::Link(LinkEvent::Lost(reason)) => {
                tracing::debug!("lost the connection to the coordinator: {reason}");
                session.outputs.forget();
                session.feed(Input::Disconnected);
            }
            Event::Link(LinkEvent::Refused(status)) => {
                if session.agent.running() + session.agent.queued() == 0 {
                    return Err(WorkerError::Refused(status.message().to_owned()));
                }
                // A coordinator may accept the worker again before its leases end.
                tracing::error!("every coordinator rejected this worker; running tasks continue: {}", status.message());
                session.outputs.forget();
                session.feed(Input::Disconnected);
            }
            Event::Keeper(Ok(events)) => events.into_iter().for_each(|event| session.heard(event)),
            Event::Keeper(Err(error)) => session.keeper_died(&error).await?,
            Event::Composed(Ok(batch)) => {
                session.composing = None;
                session.composed(batch);
            }
            Event::Composed(Err(panic)) => std::panic::resume_unwind(panic.into_panic()),
            Event::Control(asked) => {
                outside.stopping.retiring |= matches!(asked, Control::Retire);
                session.asked(asked);
            }
            Event::Tick => session.feed(Input::Tick),
            Event::Shutdown => {
                let wait = session.grace_ms_max.saturating_add(SHUTDOWN_MS_MAX);
                outside.stopping.overdue_at = Some(Instant::now() + Duration::from_millis(wait));
                session.feed(Input::Shutdown);
            }
            Event::Overdue => {
                let attempts = session.agent.running() + session.agent.unacknowledged();
                return Err(WorkerError::Unreported { attempts });
            }
        }
        if let Some(end) = session.perform(uplink)? {
            return Ok(end);
        }
    }
}

/// Sends a part of an output on the same stream as all other messages. If there is no room, the part is dropped. The
/// stream is stuck then, and the reader gives up with it.
fn send_part(uplink: &mut Uplink, part: OutputPart) {
    let id = part.id;
    if !uplink.send(worker_message::Kind::OutputPart(part)) {
        tracing::debug!(id, "cannot send a part of an output: the stream is stuck");
    }
}

fn send_answer(uplink: &mut Uplink, answer: RestartAnswer) {
    if !uplink.send(worker_message::Kind::Restart(answer)) {
        tracing::warn!("cannot answer an order to restart: the stream is stuck");
    }
}

/// Waits for the next event. All futures that it waits for may be dropped and created again.
async fn next_event<F: Future<Output = ()>>(
    session: &mut Session<'_>,
    uplink: &mut Uplink,
    outside: &mut Outside<F>,
) -> Event {
    let wakeup =
        session.agent.next_wakeup_ms().map(|at| Duration::from_millis(at.saturating_sub(clock::boottime_ms())));
    let keeper = &mut session.keeper;
    let composing = &mut session.composing;
    let outputs = &mut session.outputs;
    let workspaces = &mut session.workspaces;
    let settled = async {
        match workspaces {
            Some(workspaces) => workspaces.next().await,
            None => std::future::pending().await,
        }
    };
    let keeper_events = async {
        match keeper {
            Some(keeper) => keeper.events().await,
            None => std::future::pending().await,
        }
    };
    let composed = async {
        match composing {
            Some(composing) => composing.await,
            None => std::future::pending().await,
        }
    };
    let Outside { stopping, control, control_closed, looks, restart } = outside;
    let control = async {
        if !*control_closed {
            match control.recv().await {
                Some(asked) => return asked,
                None => *control_closed = true,
            }
        }
        std::future::pending().await
    };
    let overdue_at = stopping.overdue_at;
    let shutdown = async {
        match overdue_at {
            None => {
                stopping.shutdown.as_mut().await;
                Event::Shutdown
            }
            Some(at) => {
                tokio::time::sleep_until(at).await;
                Event::Overdue
            }
        }
    };
    let tick = async {
        match wakeup {
            Some(wakeup) => tokio::time::sleep(wakeup).await,
            None => std::future::pending().await,
        }
    };
    tokio::select! {
        event = shutdown => event,
        events = keeper_events => Event::Keeper(events),
        batch = composed => Event::Composed(batch),
        event = uplink.next() => Event::Link(event),
        _ = looks.tick() => Event::Look,
        part = outputs.next() => Event::OutputRead(part),
        answer = restart.answer() => Event::RestartAnswered(answer),
        settled = settled => Event::Workspace(Box::new(settled)),
        asked = control => Event::Control(asked),
        () = tick => Event::Tick,
    }
}
