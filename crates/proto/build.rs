//! Compiles the `.proto` files with a compiler written in Rust, so building muster needs no `protoc`.

/// Large and rare fields. Without a box, each task and command would be several times as large. Millions of these are
/// moved and kept.
const BOXED: [&str; 7] = [
    ".muster.v1.TaskSpec.quarantine",
    ".muster.v1.TaskSpec.retry_rules",
    ".muster.v1.AttemptReport.cause",
    ".muster.v1.Command.kind.open_run",
    ".muster.v1.Command.kind.register_worker",
    ".muster.v1.Command.kind.record_backup",
    ".muster.v1.RunSummary.joined_end",
];

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let files = ["types", "backup", "restart", "command", "api", "worker", "snapshot", "workspace"]
        .map(|name| format!("proto/muster/v1/{name}.proto"));
    println!("cargo:rerun-if-changed=proto");
    let descriptors = protox::compile(files, ["proto"])?;
    let mut config = prost_build::Config::new();
    config.bytes(["."]);
    for path in BOXED {
        config.boxed(path);
    }
    config.compile_fds(descriptors)?;
    Ok(())
}
