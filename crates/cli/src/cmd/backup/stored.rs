//! `muster backup list`, `verify` and `restore`: the commands that read a store and need no cluster.

use std::io::{self, Read};

use bytesize::ByteSize;
use muster_backup::{Entry, Location, Restore, Scratch, Store};
use muster_raft::NodeAddress;
use serde_json::json;

use super::show;
use crate::args::backup::RestoreArgs;
use crate::cmd::Context;
use crate::exit_code::{CommandResult, FAILED, Failure, OK};
use crate::host::cluster::address;
use crate::host::lock::{self, Tried};
use crate::out;
use crate::report::duration::wall_ms_now;
use crate::report::sanitise;
use crate::report::table::{Align, Table};

pub(super) fn list(context: &Context, location: &Location) -> CommandResult {
    let store = open(location)?;
    let mut entries = store.list().map_err(unavailable)?;
    entries.sort_by_key(|entry| std::cmp::Reverse(entry.name.created_ms));
    if context.json() {
        for Entry { name, bytes } in entries {
            let row = json!({
                "location": store.address(&name.to_string()), "index": name.index, "created_ms": name.created_ms,
                "origin": name.origin.word(), "bytes": bytes,
            });
            out::put_json("backup", row)?;
        }
    } else if entries.is_empty() {
        out::put(&format!("no backups in {location}\n"))?;
    } else {
        let mut table = Table::new([("AGE", Align::Right), ("SIZE", Align::Right), ("BACKUP", Align::Left)]);
        for Entry { name, bytes } in entries {
            table.push([show::age(name.created_ms), ByteSize(bytes).to_string(), store.address(&name.to_string())]);
        }
        out::put(&table.show(None, context.screen.style))?;
    }
    Ok(OK)
}

pub(super) fn verify(context: &Context, location: &Location) -> CommandResult {
    let (found, mut input) = find(location)?;
    let verified = muster_backup::verify(&mut input, Scratch { dir: &std::env::temp_dir(), reserve_bytes: 0 });
    show::contents(context, "verified", &found, &verified.map_err(|error| failure(&found, &error))?)
}

pub(super) fn restore(context: &Context, args: &RestoreArgs) -> CommandResult {
    if context.global.data_dir.is_none() {
        return Err(Failure::usage("no place given for the restored data: use --data-dir DIR"));
    }
    let advertise = address("--advertise", &args.advertise, args.advertise.starts_with("https://"))?;
    let (found, mut input) = find(&args.backup)?;
    let (place, node) = (&context.place, &args.node_id);
    let root = place.data.root().display();
    place.create()?;
    let Tried::Locked(_lock) = lock::try_exclusive(place)? else {
        return Err(Failure::usage(format!("{root} is in use by another process: choose an empty --data-dir")));
    };
    let options = Restore {
        node: NodeAddress { name: node.clone(), address: advertise.clone() },
        cancel_runs: args.cancel_runs,
        revoke_tokens: args.revoke_tokens,
        wall_ms: wall_ms_now(),
    };
    let contents =
        muster_backup::restore(&mut input, &place.data, &options).map_err(|error| failure(&found, &error))?;
    let code = show::contents(context, "restored", &found, &contents)?;
    if contents.tokens > 0 && !args.revoke_tokens {
        out::complain("tokens that were revoked after this backup are valid again: check `muster token list`");
    }
    if !context.json() {
        let node = sanitise::line(node);
        out::put(&format!(
            "{node} is the only coordinator of a new cluster\n\
             1. start {node} at {advertise} with --data-dir {root}\n\
             2. start the other coordinators with empty data directories, and add each: muster admin add-node ADDRESS\n\
             3. start the workers again\n"
        ))?;
    }
    Ok(code)
}

pub(super) fn open(location: &Location) -> Result<Store, Failure> {
    Store::open(location).map_err(|error| Failure::usage(error.to_string()))
}

/// Opens the named backup, or the newest one of a store. Also returns its address.
fn find(location: &Location) -> Result<(String, Box<dyn Read>), Failure> {
    let (store, name) = match location.split_file() {
        Some((store, name)) => (open(&store)?, name),
        None => {
            let store = open(location)?;
            let entries = store.list().map_err(unavailable)?;
            let newest = &entries.last().ok_or_else(|| Failure::usage(format!("no backups in {location}")))?.name;
            if entries.iter().any(|entry| entry.name.cluster != newest.cluster) {
                return Err(Failure::usage(format!(
                    "{location} has backups of several clusters: name one from `muster backup list {location}`"
                )));
            }
            (store, newest.to_string())
        }
    };
    Ok((store.address(&name), store.get(&name).map_err(unavailable)?))
}

fn unavailable(error: io::Error) -> Failure {
    Failure::cluster(error.to_string())
}

fn failure(backup: &str, error: &io::Error) -> Failure {
    match error.kind() {
        io::ErrorKind::InvalidData => Failure { code: FAILED, message: format!("{backup}: {error}") },
        io::ErrorKind::AlreadyExists => Failure::usage(error.to_string()),
        _ => Failure::cluster(format!("{backup}: {error}")),
    }
}
