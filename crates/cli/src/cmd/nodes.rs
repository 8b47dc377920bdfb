//! `muster nodes` and `muster admin`: show and manage the coordinators of a cluster.

use std::collections::BTreeMap;

use muster_client::ClientError;
use muster_proto::v1::cluster_change::Kind;
use muster_proto::v1::{
    AddNode, ChecksumReply, ClusterChange, ForgetSecretsKey, NodesReply, RemoveNode, RemovedNode, TakeSnapshot,
    TransferLeader,
};
use muster_report::node_json::{MemberView, NodeJson};

use super::Context;
use crate::args::cluster::{AdminArgs, AdminCommand, NodesArgs};
use crate::exit_code::{CommandResult, Failure, OK};
use crate::host::cluster::{Endpoints, address};
use crate::host::find::client_failure;
use crate::host::reader::age;
use crate::out;
use crate::report::json::ReadJson;
use crate::report::sanitise;
use crate::report::table::{Align, Table};

pub(crate) async fn nodes(context: &Context, args: &NodesArgs) -> CommandResult {
    let endpoints = endpoints(context)?;
    let asked = first_member(&endpoints).await.map_err(|error| client_failure(&error))?;
    if asked.nodes.is_empty() {
        match context.json() {
            true => out::put_json("node", NodeJson::waiting(&asked))?,
            false => out::put(&format!("node {} belongs to no cluster yet: {}\n", asked.node, asked.waiting))?,
        }
        return Ok(OK);
    }
    // The leader knows most about the members: when each was last heard from, and how far its log is.
    let leader = asked.nodes.iter().find(|row| row.name == asked.leader).map(|row| row.address.clone());
    let best = match leader.filter(|_| !args.freshness.stale) {
        Some(address) if asked.node != asked.leader => ask(&endpoints, &address).await.unwrap_or(asked),
        _ => asked,
    };
    let seen = best.nodes.clone().into_iter().map(async |row| {
        let mut said = ask(&endpoints, &row.address).await;
        let mut checksum = None;
        if args.checksum && said.is_ok() {
            match checksum_of(&endpoints, &row.address).await {
                Ok(made) => checksum = Some(made),
                Err(error) => said = Err(error),
            }
        }
        MemberView { row, said: said.map_err(|error| error.to_string()), checksum }
    });
    let seen: Vec<MemberView> = futures::future::join_all(seen).await;
    let stale_as_of = args.freshness.stale.then_some(best.applied_index);
    if context.json() {
        for one in &seen {
            out::put_json(
                "node",
                ReadJson { body: NodeJson::new(one, &best.leader, endpoints.scheme()), stale_as_of },
            )?;
        }
        for node in removed(&seen).filter(|_| args.removed) {
            let body = serde_json::json!({
                "id": node.name,
                "url": format!("{}://{}", endpoints.scheme(), node.address),
                "incarnation": node.incarnation,
                "removed_wall_ms": node.removed_wall_ms,
            });
            out::put_json("removed_node", body)?;
        }
        return Ok(OK);
    }
    out::put(&(table(&seen, &best).show(context.screen.columns, context.screen.style) + &age(stale_as_of)))?;
    Ok(OK)
}

/// Returns the reply of the first coordinator that knows its cluster. A coordinator that has just started may not know
/// it yet. If none does, returns the first reply.
async fn first_member(endpoints: &Endpoints) -> Result<NodesReply, ClientError> {
    let first = endpoints.connect().await?.nodes().await?;
    if first.nodes.is_empty() {
        for address in endpoints.addresses() {
            // A member lists all nodes, so a node that does not answer is still shown.
            if let Ok(said) = ask(endpoints, address).await
                && !said.nodes.is_empty()
            {
                return Ok(said);
            }
        }
    }
    Ok(first)
}

/// Returns the former members that any member remembers, by name.
fn removed(seen: &[MemberView]) -> impl Iterator<Item = &RemovedNode> {
    let remembered = seen.iter().flat_map(|one| &one.said).flat_map(|said| &said.removed);
    let former = remembered.filter(|node| seen.iter().all(|member| member.row.name != node.name));
    former.map(|node| (&node.name, node)).collect::<BTreeMap<_, _>>().into_values()
}

async fn ask(endpoints: &Endpoints, address: &str) -> Result<NodesReply, ClientError> {
    endpoints.connect_to(address).await?.nodes().await
}

async fn checksum_of(endpoints: &Endpoints, address: &str) -> Result<ChecksumReply, ClientError> {
    endpoints.connect_to(address).await?.checksum().await
}

fn table(seen: &[MemberView], best: &NodesReply) -> Table<8> {
    let has_sites = seen.iter().flat_map(|one| &one.said).any(|said| !said.site.is_empty());
    let mut table = Table::new([
        ("NODE", Align::Left),
        ("ADDRESS", Align::Left),
        (if has_sites { "SITE" } else { "" }, Align::Left),
        ("ROLE", Align::Left),
        ("TERM", Align::Right),
        ("APPLIED", Align::Right),
        ("BEHIND", Align::Right),
        ("STATE", Align::Left),
    ]);
    let last = seen.iter().filter_map(|one| one.said.as_ref().ok()).map(|said| said.last_log_index).max().unwrap_or(0);
    for one in seen {
        let said = one.said.as_ref().ok();
        let number = |number: Option<u64>| number.map_or_else(|| "?".to_owned(), |number| number.to_string());
        let state = match &one.said {
            Ok(said) if said.waiting.is_empty() => match &one.checksum {
                None => "answers".to_owned(),
                Some(made) => format!("has {} at {}", sanitise::line(&made.checksum), made.applied_index),
            },
            Ok(said) => sanitise::line(&said.waiting).into_owned(),
            Err(_) => "does not answer".to_owned(),
        };
        table.push([
            sanitise::line(&one.row.name).into_owned(),
            sanitise::line(&one.row.address).into_owned(),
            said.map(|said| sanitise::line(&said.site).into_owned()).unwrap_or_default(),
            one.role(&best.leader).to_owned(),
            number(said.map(|said| said.term)),
            number(said.map(|said| said.applied_index)),
            number(said.map(|said| last.saturating_sub(said.applied_index))),
            state,
        ]);
    }
    for node in removed(seen) {
        let row = [&node.name, &node.address, "", "removed", "-", "-", "-", "no longer a member"];
        table.push(row.map(|text| sanitise::line(text).into_owned()));
    }
    table
}

pub(crate) async fn admin(context: &Context, args: AdminArgs) -> CommandResult {
    let endpoints = endpoints(context)?;
    let encrypted = endpoints.scheme() == "https";
    let kind = match args.what {
        AdminCommand::AddNode { address: at } => Kind::Add(AddNode { address: address("add-node", &at, encrypted)? }),
        AdminCommand::RemoveNode { node, force } => Kind::Remove(RemoveNode { name: node, force }),
        AdminCommand::TransferLeader { node } => Kind::Transfer(TransferLeader { to: node.unwrap_or_default() }),
        AdminCommand::Snapshot => Kind::Snapshot(TakeSnapshot {}),
        AdminCommand::ForgetSecretsKey => Kind::ForgetSecretsKey(ForgetSecretsKey {}),
    };
    let change = ClusterChange { kind: Some(kind) };
    let done = endpoints.ask(async |client| client.change_cluster(change.clone()).await).await;
    let done = done.map_err(|error| client_failure(&error))?;
    if context.json() {
        out::put_json("done", serde_json::json!({ "text": done }))?;
    } else {
        out::put(&format!("{}\n", sanitise::line(&done)))?;
    }
    Ok(OK)
}

pub(super) fn endpoints(context: &Context) -> Result<std::sync::Arc<Endpoints>, Failure> {
    let none = || Failure::usage("no cluster given: use --cluster ADDR,ADDR or MUSTER_CLUSTER");
    context.place.cluster.clone().ok_or_else(none)
}
