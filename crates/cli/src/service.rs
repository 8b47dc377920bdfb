//! Cooperates with a service manager: readiness, status and watchdog by sd_notify(3), and reloading on SIGHUP.

use std::convert::Infallible;
use std::io::{self, IsTerminal};
use std::time::Duration;

use sd_notify::NotifyState;
use tokio::signal::unix::{Signal, SignalKind, signal};

use crate::exit_code::Failure;
use crate::limits::RESTART_WATCHDOG;
use crate::logging;

/// Signs of life within one watchdog timeout, so that a late one does no harm.
const PINGS_PER_TIMEOUT: u32 = 3;

/// A coordinator or a worker, as its service manager sees it.
pub(crate) struct Service {
    hangup: Option<Signal>,
}

impl Service {
    /// Takes over SIGHUP, except on a terminal. There it means that the terminal was closed, and ends the process.
    pub(crate) fn new() -> Result<Self, Failure> {
        let on_terminal = io::stdin().is_terminal() || io::stdout().is_terminal() || io::stderr().is_terminal();
        let hangup = (!on_terminal).then(|| signal(SignalKind::hangup())).transpose();
        Ok(Self { hangup: hangup.map_err(|error| Failure::cluster(format!("cannot receive SIGHUP: {error}")))? })
    }

    /// Reports readiness and feeds the watchdog while `check` succeeds. Calls `reload` at each SIGHUP.
    pub(crate) async fn run(
        self,
        check: impl AsyncFn() -> Result<(), String>,
        reload: impl Fn() -> Result<String, Failure>,
    ) -> Infallible {
        tokio::join!(report_health(check), self.reload_on_hangup(reload));
        std::future::pending().await
    }

    async fn reload_on_hangup(self, reload: impl Fn() -> Result<String, Failure>) {
        let Some(mut hangup) = self.hangup else { return };
        while hangup.recv().await.is_some() {
            match reload() {
                Ok(done) => logging::status(&done),
                Err(failure) => logging::failure(&format!("cannot reload: {failure}")),
            }
        }
    }
}

async fn report_health(check: impl AsyncFn() -> Result<(), String>) {
    // The program before a restart in place has extended the timeout.
    set_watchdog(Duration::ZERO);
    let mut ready = Some(NotifyState::Ready);
    loop {
        match check().await {
            Ok(()) => notify(ready.take().unwrap_or(NotifyState::Watchdog)),
            Err(why) => tracing::error!("sent no sign of life to the service manager: {why}"),
        }
        let Some(timeout) = sd_notify::watchdog_enabled() else { return };
        tokio::time::sleep(timeout / PINGS_PER_TIMEOUT).await;
    }
}

/// Sets the line that `systemctl status` shows.
pub(crate) fn status(line: &str) {
    // A line end would begin another message.
    notify(NotifyState::Status(&line.replace(['\n', '\r'], " ")));
}

/// Reports that the shutdown has begun.
pub(crate) fn stopping() {
    notify(NotifyState::Stopping);
}

/// Extends the watchdog for a restart in place. The service manager sees no new start, so its watchdog keeps running.
pub(crate) fn restarting() {
    set_watchdog(RESTART_WATCHDOG);
}

/// Sets the timeout to the configured one, or to `at_least` if that is longer.
fn set_watchdog(at_least: Duration) {
    if let Some(configured) = sd_notify::watchdog_enabled() {
        notify(NotifyState::Custom(&format!("WATCHDOG_USEC={}", configured.max(at_least).as_micros())));
    }
}

fn notify(state: NotifyState<'_>) {
    if let Err(error) = sd_notify::notify(&[state]) {
        tracing::warn!(%error, "cannot reach the service manager at NOTIFY_SOCKET");
    }
}
