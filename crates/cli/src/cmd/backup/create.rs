//! `muster backup create`: from a follower of a working cluster, or from the data of a stopped coordinator.

use std::io::{self, Write};

use muster_backup::{Name, Origin, Scratch, Store, is_intact, prune, save};
use muster_client::BackupReader;
use muster_proto::v1::{BackupHeader, BackupRecord};
use muster_raft::{RealDisk, offline};
use tokio::runtime::Handle;

use super::show;
use super::stored::open;
use crate::args::backup::CreateArgs;
use crate::cmd::Context;
use crate::exit_code::{CommandResult, Failure, INCOMPLETE};
use crate::host::cluster::Endpoints;
use crate::host::files;
use crate::host::find::client_failure;
use crate::host::lock::{self, Tried};
use crate::monitor::observe::observe;
use crate::out;
use crate::report::duration::wall_ms_now;

pub(super) async fn create(context: &Context, args: &CreateArgs) -> CommandResult {
    let store = open(&args.store)?;
    let endpoints = match (&context.place.cluster, &context.global.data_dir) {
        (Some(endpoints), None) => endpoints,
        (None, Some(_)) => return from_directory(context, args, &store),
        _ => {
            return Err(Failure::usage(
                "name one source: --cluster ADDR (MUSTER_CLUSTER), or --data-dir DIR of a stopped coordinator",
            ));
        }
    };
    let mut reader = export(endpoints).await?;
    let header = reader.header.clone();
    let copy = |out: &mut dyn Write| {
        while let Some(bytes) = Handle::current().block_on(reader.next()).map_err(io::Error::other)? {
            out.write_all(&bytes)?;
        }
        Ok(())
    };
    let (record, code) = tokio::task::block_in_place(|| keep(context, args, &store, &header, copy))?;
    let recorded = endpoints.ask(async |client| client.record_backup(record.clone()).await).await;
    recorded
        .map_err(|error| Failure::incomplete(format!("the backup is good, but not in `muster status`: {error}")))?;
    Ok(code)
}

/// Begins the backup on a follower if possible, because the leader has the most work.
async fn export(endpoints: &Endpoints) -> Result<BackupReader, Failure> {
    let seen = observe(endpoints).await;
    for (node, _) in seen.fellows().filter(|(_, answer)| !answer.status.leader && !answer.nodes.leader.is_empty()) {
        match async { endpoints.connect_to(&node.address).await?.export_backup().await }.await {
            Ok(reader) => return Ok(reader),
            Err(error) if error.is_retryable() => out::complain(&format!("{error}; trying another coordinator")),
            // The last attempt below reports a refusal that all coordinators share.
            Err(_) => {}
        }
    }
    let last = match seen.leading() {
        Some((leader, _)) => endpoints.connect_to(&leader.address).await,
        None => endpoints.connect().await,
    };
    async { last?.export_backup().await }.await.map_err(|error| match error.code() {
        Some(tonic::Code::Unimplemented) => Failure::cluster(
            "the coordinators are too old to send backups: stop one, and back up its data with --data-dir DIR",
        ),
        _ => client_failure(&error),
    })
}

fn from_directory(context: &Context, args: &CreateArgs, store: &Store) -> CommandResult {
    let data = &context.place.data;
    let root = data.root().display();
    if !data.raft().is_dir() {
        return Err(Failure::usage(format!("{root} has no coordinator data")));
    }
    let Tried::Locked(_lock) = lock::try_shared(&context.place)? else {
        return Err(Failure::usage(format!("{root} is in use: back up a running coordinator with --cluster ADDR")));
    };
    files::check_format(&context.place)?;
    if data.differs().exists() {
        return Err(Failure::usage(format!("the state in {root} differs from its cluster: back up another node")));
    }
    let unreadable = |why: String| Failure::cluster(format!("cannot read {root}: {why}"));
    let (node, cluster) =
        offline::read_names(&data.raft(), &RealDisk).map_err(|error| unreadable(error.to_string()))?;
    let cluster = format!("{:032x}", cluster.ok_or_else(|| unreadable(format!("{node} never joined a cluster")))?);
    let (state, at) = offline::read_state(&data.raft(), &RealDisk).map_err(|error| unreadable(error.to_string()))?;
    let (stored, version) = (state.stored(), env!("CARGO_PKG_VERSION").to_owned());
    drop(state);
    let header = BackupHeader { cluster, node, term: at.term, index: at.index, created_ms: wall_ms_now(), version };
    let write = |out: &mut dyn Write| muster_backup::write(out, &header, stored, data, |blob| is_intact(data, blob));
    keep(context, args, store, &header, write).map(|(_, code)| code)
}

/// Stores, verifies and reports the backup, and applies `--keep`. Returns its record and the exit code.
fn keep(
    context: &Context,
    args: &CreateArgs,
    store: &Store,
    header: &BackupHeader,
    fill: impl FnOnce(&mut dyn Write) -> io::Result<()>,
) -> Result<(BackupRecord, u8), Failure> {
    let (name, dir) = (Name::new(header, Origin::Manual), std::env::temp_dir());
    let saved = save(store, &name, Scratch { dir: &dir, reserve_bytes: 0 }, fill);
    let (record, contents) = saved.map_err(|error| Failure::cluster(error.to_string()))?;
    let mut code = show::contents(context, "created", &record.location, &contents)?;
    if contents.missing_files > 0 && args.keep.is_some() {
        out::complain("old backups are not removed, because this one lacks files");
        return Ok((record, code));
    }
    match args.keep.map_or_else(|| Ok(Vec::new()), |keep| prune(store, &name, keep)) {
        Ok(removed) => removed.iter().try_for_each(|name| show::removed(context, &store.address(&name.to_string())))?,
        Err(error) => {
            out::complain(&format!("the backup is good, but old ones are not removed: {error}"));
            code = INCOMPLETE;
        }
    }
    Ok((record, code))
}
