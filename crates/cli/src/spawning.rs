//! Prints a clear message if no more threads may be started. The runtime and the standard library panic in that case.

use std::panic::PanicHookInfo;
use std::sync::mpsc;
use std::{io, thread};

use tokio::runtime::Runtime;

use crate::exit_code::CLUSTER;
use crate::out;

const CURE: &str = "raise `ulimit -u` or the container's pids limit, or stop some processes";

/// If no more threads can be started, ends the process with a message instead of a panic.
pub(crate) fn say_when_threads_run_out() {
    let usual = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| match is_for_threads(panic) {
        true => {
            out::complain(&format!("cannot start more processes or threads: {CURE}"));
            #[expect(clippy::disallowed_methods, reason = "a panic comes back to nobody who could return a code")]
            std::process::exit(i32::from(CLUSTER))
        }
        false => usual(panic),
    }));
}

/// Starts a thread that owns `runtime`.
pub(crate) fn spawn_with_runtime(
    thread: thread::Builder,
    runtime: Runtime,
    body: impl FnOnce(Runtime) + Send + 'static,
) -> io::Result<()> {
    // A failed spawn drops its closure, and dropping a runtime in async code panics.
    let (sender, receiver) = mpsc::sync_channel(1);
    let spawned = thread.spawn(move || receiver.recv().map(body));
    if let Err(mpsc::SendError(unused)) = sender.send(runtime) {
        unused.shutdown_background();
    }
    spawned.map(drop).map_err(|error| io::Error::other(format!("{error}; {CURE}")))
}

fn is_for_threads(panic: &PanicHookInfo<'_>) -> bool {
    let payload = panic.payload();
    let text = payload.downcast_ref::<&str>().copied().or_else(|| payload.downcast_ref::<String>().map(String::as_str));
    is_about_threads(text.unwrap_or_default())
}

/// Libraries have their own words for a thread that cannot start, and add the reason of the system.
fn is_about_threads(text: &str) -> bool {
    let reasons = ["Resource temporarily unavailable", "Cannot allocate memory"];
    text.contains("thread") && reasons.iter().any(|reason| text.contains(reason))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn failed_spawn_does_not_panic() {
        let runtime = tokio::runtime::Builder::new_current_thread().build().expect("a runtime");
        let impossible = thread::Builder::new().stack_size(usize::MAX / 4);
        let error = spawn_with_runtime(impossible, runtime, drop).expect_err("no such stack");
        assert!(error.to_string().contains("ulimit -u"), "{error}");
    }

    #[test]
    fn missing_threads_are_recognised() {
        let system = r#"Os { code: 11, kind: WouldBlock, message: "Resource temporarily unavailable" }"#;
        for text in [
            &format!("failed to spawn thread: {system}"),
            &format!("Failed to start sync worker thread: {system}"),
            "OS can't spawn worker thread: Cannot allocate memory (os error 12)",
        ] {
            assert!(is_about_threads(text), "{text}");
        }
        assert!(!is_about_threads("a thread panicked"));
    }
}
