//! Tests of the keeper with real processes: how it starts, watches and reports attempts.

mod support;

use std::collections::BTreeSet;
use std::io::Write;
use std::os::unix::ffi::OsStrExt;

use muster_proto::Bytes;
use muster_proto::v1::{
    Acknowledge, EnvVar, KeepUntilEmpty, Messenger, Start, StopCause, keeper_event, keeper_request,
};
use support::{Keeper, pid_in, wait_for};

#[test]
fn exit_codes_and_signals_reported() {
    let mut keeper = Keeper::start(1);
    assert_eq!(keeper.run(1, "exit 0").exit_code, 0);
    let failed = keeper.run(2, "exit 3");
    assert_eq!((failed.exit_code, failed.signal, failed.cause()), (3, 0, StopCause::Unspecified));
    let crashed = keeper.run(3, "kill -SEGV $$");
    assert_eq!((crashed.exit_code, crashed.signal, crashed.cause()), (-1, 11, StopCause::Unspecified));
    assert!(failed.wall_us > 0 && failed.memory_peak_kib > 0 && failed.started_wall_ms > 0);
}

#[test]
fn cpu_time_includes_waited_children() {
    let mut keeper = Keeper::start(1);
    let spun = keeper.run(1, "sh -c 'i=0; while [ $i -lt 60000 ]; do i=$((i+1)); done'; exit 0");
    assert!(spun.user_us + spun.sys_us > 5_000, "{spun:?}");
}

#[test]
fn process_gets_exact_environment() {
    let mut keeper = Keeper::start(1);
    keeper.learn(&[
        ("PATH", "/usr/bin:/bin"),
        ("A", "run"),
        ("B", "run"),
        ("MUSTER_TASK", "forged"),
        ("MUSTER_OWN", "kept"),
    ]);
    let mut start = keeper.task(5, &["env"]);
    let variable =
        |key: &str, value: &str| EnvVar { key: Bytes::from(key.to_owned()), value: Bytes::from(value.to_owned()) };
    start.env = vec![variable("B", "task = 1"), variable("C", ""), variable("MUSTER_SLOT", "forged")];
    keeper.begin(start);
    assert_eq!(keeper.exited().exit_code, 0);
    let output = keeper.output(5);
    let found: BTreeSet<&str> = output.lines().collect();
    let metrics = format!("MUSTER_METRICS={}", keeper.data.metrics(support::SESSION, 5).display());
    let cookie = format!("MUSTER_COOKIE={:016x}.9.5", keeper.cookie);
    let expected = BTreeSet::from([
        "PATH=/usr/bin:/bin",
        "A=run",
        "B=task = 1",
        "C=",
        "MUSTER_OWN=kept",
        "MUSTER_TASK=task 5",
        "MUSTER_RUN_ID=run-x",
        "MUSTER_ATTEMPT=1",
        "MUSTER_ATTEMPT_TOKEN=5",
        &cookie,
        "MUSTER_SLOT=0",
        &metrics,
    ]);
    assert_eq!(found, expected);
    assert_eq!(output.lines().count(), expected.len(), "nothing twice");
}

/// Three attempts need one of two GPUs each. The first one leaves a process behind that exits later than requested.
#[test]
fn gpu_is_reserved_until_all_exit() {
    let mut keeper = Keeper::start_with(4, &["--gpus", "nvidia/=PCI_BUS_ID/4,7"]);
    keeper.learn(&[("PATH", "/usr/bin:/bin"), ("CUDA_VISIBLE_DEVICES", "9"), ("NVIDIA_VISIBLE_DEVICES", "9")]);
    let hold = "echo $CUDA_VISIBLE_DEVICES $CUDA_DEVICE_ORDER $NVIDIA_VISIBLE_DEVICES";
    let until = |gate: &str| format!("{hold}; while ! test -e {gate}; do sleep 0.01; done");
    let script = |token, gpus, text: &str| Start { gpus, ..keeper.task(token, &["sh", "-c", text]) };
    let leaves = format!("trap '' TERM; {hold}; ({}) & exit", until("gate1"));
    let starts = [(1, 1, leaves), (2, 1, until("gate2")), (3, 1, hold.to_owned()), (4, 0, hold.to_owned())];
    let starts = starts.map(|(token, gpus, text)| script(token, gpus, &text));
    keeper.begin_all(starts.into());
    // The last attempt overtakes the one that waits for a GPU, and ends while the first one's leftover process still
    // runs.
    assert_eq!([(); 3].map(|()| keeper.started().token), [1, 2, 4]);
    assert_eq!(keeper.exited().token, 4);
    assert_eq!(keeper.output(4), "9 9\n", "who holds none sees what the run says");
    std::fs::write(keeper.path("gate1"), "").expect("written");
    assert_eq!(keeper.exited().token, 1);
    assert_eq!((keeper.started().token, keeper.exited().token), (3, 3));
    std::fs::write(keeper.path("gate2"), "").expect("written");
    assert_eq!(keeper.exited().token, 2);
    assert_eq!(
        [1, 2, 3].map(|token| keeper.output(token).lines().next().map(str::to_owned)),
        [Some("4 PCI_BUS_ID 4".to_owned()), Some("7 PCI_BUS_ID 7".to_owned()), Some("4 PCI_BUS_ID 4".to_owned())]
    );
}

/// There are three slots. The second attempt needs all of them, and the third one must not overtake it, although there
/// is room for it.
#[test]
fn large_attempt_is_not_overtaken() {
    let mut keeper = Keeper::start(3);
    let first = keeper.task(1, &["sh", "-c", "while ! test -e gate; do sleep 0.01; done"]);
    let large = Start { slots: 3, ..keeper.task(2, &["true"]) };
    let small = keeper.task(3, &["true"]);
    keeper.begin_all(vec![first, large, small]);
    assert_eq!(keeper.started().token, 1);
    std::fs::write(keeper.path("gate"), "").expect("written");
    let heard = [(); 5].map(|()| match keeper.try_event() {
        Some(keeper_event::Kind::Started(started)) => ("begins", started.token),
        Some(keeper_event::Kind::Exited(exited)) => ("ends", exited.token),
        other => panic!("{other:?}"),
    });
    assert_eq!(heard, [("ends", 1), ("begins", 2), ("ends", 2), ("begins", 3), ("ends", 3)]);
}

#[test]
fn process_inherits_nothing_of_keeper() {
    let mut keeper = Keeper::start(1);
    let script = "cat; ls /proc/self/fd | wc -l; grep -E '^Sig(Blk|Ign)' /proc/self/status; cut -d' ' -f5 /proc/$$/stat; echo $$";
    assert_eq!(keeper.run(1, script).exit_code, 0);
    let output = keeper.output(1);
    let lines: Vec<&str> = output.lines().collect();
    // Descriptors 0, 1, 2 and the directory that ls reads. No descriptor of the keeper is open.
    assert_eq!(lines[0], "4");
    let signals = |line: &str| u64::from_str_radix(line.split_whitespace().last().expect("a mask"), 16).expect("hex");
    // The keeper blocks the signals of a terminal and ignores SIGPIPE. Signals above 31 belong to the C library.
    assert_eq!((signals(lines[1]), signals(lines[2]) & 0x7fff_ffff), (0, 0), "{output}");
    assert_eq!(lines[lines.len() - 2], lines[lines.len() - 1], "it leads its own process group");
}

#[test]
fn task_directory_overrides_the_runs() {
    let mut keeper = Keeper::start(1);
    keeper.run(1, "pwd -P");
    let own = keeper.path("own directory");
    std::fs::create_dir(&own).expect("made");
    let mut start = keeper.task(2, &["pwd"]);
    start.cwd = Bytes::copy_from_slice(own.as_os_str().as_bytes());
    keeper.begin(start);
    keeper.exited();
    let real = |path: &std::path::Path| std::fs::canonicalize(path).expect("there").display().to_string();
    assert_eq!(keeper.output(1).trim_end(), real(keeper.dir.path()));
    assert_eq!(keeper.output(2).trim_end(), real(&own));
}

#[test]
fn spawn_failure_reports_its_error() {
    let mut keeper = Keeper::start(1);
    let plain = keeper.path("plain");
    std::fs::write(&plain, "true\n").expect("written");
    let no_interpreter = keeper.path("script");
    std::fs::write(&no_interpreter, "#!/no/such/interpreter\n").expect("written");
    for path in [&no_interpreter, &keeper.path("noexec")] {
        std::fs::write(path, std::fs::read(&no_interpreter).expect("there")).expect("written");
        std::fs::set_permissions(path, std::os::unix::fs::PermissionsExt::from_mode(0o755)).expect("set");
    }
    std::fs::write(keeper.path("noexec"), "no program\n").expect("written");
    let mut fail = |token: u64, program: &str, cwd: &str| {
        let mut start = keeper.task(token, &[program]);
        start.cwd = Bytes::from(cwd.to_owned());
        keeper.begin(start);
        let exited = keeper.exited();
        assert_eq!((exited.token, exited.cause()), (token, StopCause::SpawnFailed));
        (exited.spawn_errno, exited.environment_fault)
    };
    assert_eq!(fail(1, "no-such-program-here", ""), (libc::ENOENT, false));
    assert_eq!(fail(2, "./plain", ""), (libc::EACCES, false));
    assert_eq!(fail(3, "./script", ""), (libc::ENOENT, false));
    assert_eq!(fail(4, "./noexec", ""), (libc::ENOEXEC, false));
    assert_eq!(fail(5, "true", "/no/such/directory"), (libc::ENOENT, true));
    assert_eq!(fail(6, "true", plain.to_str().expect("utf-8")), (libc::ENOTDIR, true));
    assert_eq!(keeper.run(7, "exit 0").exit_code, 0, "the slot is free again");
}

#[test]
fn moved_program_is_found_again() {
    let mut keeper = Keeper::start(1);
    let tool = |keeper: &Keeper, dir: &str| {
        let path = keeper.path(dir).join("tool");
        std::fs::create_dir_all(path.parent().expect("inside")).expect("made");
        std::fs::write(&path, format!("#!/bin/sh\necho {dir}\n")).expect("written");
        std::fs::set_permissions(&path, std::os::unix::fs::PermissionsExt::from_mode(0o755)).expect("set");
        path
    };
    let (first, second) = (tool(&keeper, "first"), tool(&keeper, "second"));
    let dirs = [&first, &second].map(|tool| tool.parent().expect("a directory").display().to_string());
    keeper.learn(&[("PATH", &format!("{}:{}:/usr/bin:/bin", dirs[0], dirs[1]))]);
    for token in 1..=4 {
        let start = keeper.task(token, &["tool"]);
        keeper.begin(start);
        let exited = keeper.exited();
        let expected = ["first\n", "first\n", "second\n", ""][token as usize - 1];
        assert_eq!(keeper.output(token), expected, "{exited:?}");
        match token {
            2 => std::fs::remove_file(&first).expect("removed"),
            3 => std::fs::remove_file(&second).expect("removed"),
            4 => assert_eq!(exited.spawn_errno, libc::ENOENT),
            _ => {}
        }
    }
}

#[test]
fn unknown_run_is_environment_fault() {
    let mut keeper = Keeper::start(1);
    let mut start = keeper.task(1, &["true"]);
    start.task = Some(muster_proto::v1::TaskRef::at(77, 0));
    keeper.begin(start);
    let exited = keeper.exited();
    assert_eq!((exited.cause(), exited.environment_fault), (StopCause::SpawnFailed, true));
}

#[test]
fn output_streams_share_one_file() {
    let mut keeper = Keeper::start(1);
    let script = "i=0; while [ $i -lt 200 ]; do echo out $i; echo err $i >&2; i=$((i+1)); done";
    let exited = keeper.run(1, script);
    let expected: String = (0..200).map(|n| format!("out {n}\nerr {n}\n")).collect();
    assert_eq!(keeper.output(1), expected);
    assert_eq!(exited.output_bytes, expected.len() as u64);
    assert_eq!(keeper.run(2, "exit 0").output_bytes, 0);
    assert!(!keeper.data.output(muster_proto::v1::TaskRef::at(support::RUN, 2), 1).exists(), "silent: no file");
}

#[test]
fn output_is_in_place_during_attempt() {
    let mut keeper = Keeper::start(1);
    let gate = keeper.path("gate");
    assert!(std::process::Command::new("mkfifo").arg(&gate).status().expect("mkfifo").success());
    keeper.shell(1, "echo first; cat gate; echo last");
    wait_for("the first line", || (keeper.output(1) == "first\n").then_some(()));
    std::fs::write(&gate, "middle\n").expect("written");
    keeper.exited();
    assert_eq!(keeper.output(1), "first\nmiddle\nlast\n");
}

#[test]
fn hundred_attempts_run_at_once() {
    let mut keeper = Keeper::start(100);
    let gate = keeper.path("gate");
    assert!(std::process::Command::new("mkfifo").arg(&gate).status().expect("mkfifo").success());
    // Opened for reading and writing, so that this does not wait for a reader, and late readers do not fail.
    let mut gate = std::fs::OpenOptions::new().read(true).write(true).open(&gate).expect("opened");
    for token in 1..=100 {
        keeper.shell(token, &format!("read go <gate; echo {token}; exit {}", token % 7));
    }
    let slots: BTreeSet<u32> = (1..=100).map(|_| keeper.started().slot).collect();
    assert_eq!(slots, (0..100).collect(), "all run, none has ended");
    gate.write_all(&[b'\n'; 100]).expect("an empty line for each");
    let ended: BTreeSet<u64> = (1..=100)
        .map(|_| {
            let exited = keeper.exited();
            assert_eq!(exited.exit_code as u64, exited.token % 7);
            assert_eq!(keeper.output(exited.token), format!("{}\n", exited.token));
            exited.token
        })
        .collect();
    assert_eq!(ended, (1..=100).collect());
}

#[test]
fn many_attempts_leak_nothing() {
    let mut keeper = Keeper::start(2);
    let open = |keeper: &Keeper| std::fs::read_dir(format!("/proc/{}/fd", keeper.child.id())).expect("there").count();
    keeper.run(1, "echo x");
    keeper.run(2, "exit 0");
    let before = open(&keeper);
    for token in 3..=303 {
        let start = if token % 3 == 0 { keeper.task(token, &["echo", "x"]) } else { keeper.task(token, &["true"]) };
        keeper.begin(start);
    }
    let tokens: BTreeSet<u64> = (3..=303).map(|_| keeper.exited().token).collect();
    assert_eq!(tokens, (3..=303).collect());
    assert!(open(&keeper) <= before + 2, "{before} before");
    let children = format!("/proc/{0}/task/{0}/children", keeper.child.id());
    assert_eq!(std::fs::read_to_string(children).expect("there"), "");
}

#[test]
fn finish_ends_the_keeper_when_idle() {
    let mut keeper = Keeper::start(1);
    keeper.shell(1, "echo $$ >pid; sleep 0.05");
    keeper.shell(2, "exit 0");
    keeper.send(keeper_request::Kind::Finish(KeepUntilEmpty {}));
    assert_eq!((keeper.exited().token, keeper.exited().token), (1, 2));
    assert_eq!(keeper.try_event(), None);
    assert!(keeper.wait().success());
}

#[test]
fn small_spool_keeps_acknowledged() {
    let mut keeper = Keeper::start(1);
    for token in 1..=3 {
        keeper.run(token, "exit 1");
    }
    keeper.send(keeper_request::Kind::Acknowledge(Acknowledge { tokens: vec![1, 3] }));
    keeper.run(4, "exit 0");
    keeper.hang_up();
    keeper.wait();
    // Only a spool that grows is rewritten, so all records still exist. Their tokens fence the acknowledged attempts.
    let found = muster_worker::recover_spool(&keeper.data, support::SESSION).expect("a spool");
    let tokens: Vec<u64> = found.reports.iter().map(|report| report.token).collect();
    assert_eq!((tokens, found.ignored_bytes), (vec![1, 2, 3, 4], 0));
}

#[test]
fn keeper_refuses_manual_start() {
    let run = |args: &[&str]| {
        let output = std::process::Command::new(support::keeper_program())
            .args(args)
            .stdin(std::process::Stdio::null())
            .output();
        let output = output.expect("started");
        (output.status.code(), String::from_utf8_lossy(&output.stderr).into_owned())
    };
    let (code, text) = run(&[]);
    assert!(code == Some(2) && text.contains("--slots is missing"), "{code:?} {text}");
    let args = ["--spool", "/tmp/x.spool", "--metrics-dir", "/tmp", "--session", "1", "--cookie", "1", "--slots", "1"];
    let (code, text) = run(&args);
    assert!(code == Some(1) && text.contains("standard input is not a socket"), "{code:?} {text}");
}

#[test]
fn start_events_precede_end_events() {
    let mut keeper = Keeper::start(3);
    for token in 1..=30 {
        keeper.begin(keeper.task(token, &["true"]));
    }
    let (mut started, mut ended) = (BTreeSet::new(), BTreeSet::new());
    while ended.len() < 30 {
        match keeper.try_event().expect("an event") {
            keeper_event::Kind::Started(event) => assert!(started.insert(event.token)),
            other @ (keeper_event::Kind::RunnersEnded(_) | keeper_event::Kind::ListEarlier(_)) => panic!("{other:?}"),
            keeper_event::Kind::Exited(event) => {
                assert!(started.contains(&event.token));
                assert!(ended.insert(event.token));
            }
        }
    }
}

#[test]
fn messenger_starts_after_cleanup() {
    let mut keeper = Keeper::start(1);
    keeper.shell(1, "trap '' TERM; echo $$ >pid; while :; do sleep 0.01; done");
    let (pid, told) = (pid_in(&keeper.path("pid")), keeper.path("told"));
    let script = format!("kill -0 {pid} && echo alive >$0 || echo dead >$0");
    let argv = ["sh", "-c", &script, told.to_str().expect("a plain path")].map(|word| Bytes::from(word.to_owned()));
    keeper.send(keeper_request::Kind::Messenger(Messenger { argv: argv.into() }));
    keeper.hang_up();
    let said =
        wait_for("somebody to be told", || std::fs::read_to_string(&told).ok().filter(|said| said.contains('\n')));
    assert_eq!(said, "dead\n");
}
