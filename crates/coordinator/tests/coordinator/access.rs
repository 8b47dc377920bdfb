//! Tests every call about a run with every role, for a run of the caller's tenant and for one of another tenant.

use std::sync::Arc;

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use http_body::Frame;
use http_body_util::StreamBody;
use muster_coordinator::Guard;
use muster_coordinator::limits::{BLOB_UPLOADS_MAX, CALLS_MAX};
use muster_identity::{Expiry, Role, TokenFile};
use muster_proto::v1::*;
use muster_proto::{Bytes, Message};
use sha2::{Digest, Sha256};
use tonic::body::Body;
use tonic::codegen::http;
use tonic::codegen::http::uri::PathAndQuery;
use tonic::transport::{Channel, Endpoint};
use tonic::{Code, Request, Status};
use tonic_prost::ProstCodec;
use tower::ServiceExt;

use crate::common::{ADDRESS, Host, MemConsensus, open, tasks, temporary};

/// Sends one request with a token. For a stream, checks only whether it begins.
async fn ask<A: Message + Default + 'static>(
    channel: &Channel,
    token: &str,
    call: &str,
    message: impl Message + Default + 'static,
) -> Result<A, Status> {
    let mut grpc = tonic::client::Grpc::new(channel.clone());
    grpc.ready().await.expect("it serves");
    let mut request = Request::new(message);
    request.metadata_mut().insert("authorization", format!("Bearer {token}").parse().expect("printable"));
    let service = if call == "Put" { "Blobs" } else { "Runs" };
    let path: PathAndQuery = format!("/muster.v1.{service}/{call}").parse().expect("a path");
    if ["Watch", "Output", "AddStream"].contains(&call) {
        let mut stream = grpc.server_streaming(request, path, ProstCodec::default()).await?.into_inner();
        return stream.message().await.map(Option::unwrap_or_default);
    }
    grpc.unary(request, path, ProstCodec::default()).await.map(tonic::Response::into_inner)
}

#[tokio::test(start_paused = true)]
async fn role_access_matches_the_manual() {
    let dir = temporary();
    let file = TokenFile::at(dir.path().join("tokens"));
    let mint = |name: &str, owner: Option<&str>, role| {
        file.create_for(Some(name), owner, role, Expiry::Never).expect("writable").0
    };
    // Each caller has a token, a role, and whether it may access runs of its own tenant and of others.
    let callers = [
        (mint("eye", None, Role::Read), Role::Read, [true, true]),
        (mint("ci-eye", Some("ci"), Role::Read), Role::Read, [true, false]),
        (mint("ci-1", Some("ci"), Role::Submit), Role::Submit, [true, false]),
        (mint("boss", None, Role::Admin), Role::Admin, [true, true]),
        (mint("robot", Some("ci"), Role::Worker), Role::Worker, [false, false]),
    ];
    let submitters = [mint("ci-2", Some("ci"), Role::Submit), mint("ada", None, Role::Submit)];
    let guard = Arc::new(Guard::new(Some(TokenFile::at(dir.path().join("tokens")))));
    let host = Host::with(MemConsensus::new(), Arc::default(), temporary(), |config| config.guard = Some(guard)).await;
    let channel = host.dialer().channel_over(Endpoint::from_static(ADDRESS), |pipe| pipe).await.expect("it serves");
    for (run, token) in ["own", "other"].into_iter().zip(&submitters) {
        let mut wanted = open(run);
        let env = vec![EnvVar { key: "SECRET".into(), value: "x".into() }];
        wanted.options = wanted.options.map(|options| RunOptions { env, ..options });
        let _: OpenRunReply = ask(&channel, token, "Open", wanted.clone()).await.expect("it may submit");
        let again: Result<(), Status> = ask(&channel, &submitters[0], "Open", wanted).await;
        assert_eq!(again.is_ok(), run == "own", "{again:?}");
        let added = AddTasks { run_id: run.into(), seq: 0, tasks: tasks(2) };
        let _: AddTasksReply = ask(&channel, token, "Add", added).await.expect("it is its own");
    }
    for (token, role, sees) in &callers {
        for (run, seen) in ["own", "other"].into_iter().zip(sees) {
            let run_id = || run.to_owned();
            let about = format!("{role} {run}");
            let got: Result<RunSummary, Status> = ask(&channel, token, "Get", GetRunRequest { run_id: run_id() }).await;
            let shown = got.as_ref().is_ok_and(|run| !run.options.clone().unwrap_or_default().env.is_empty());
            assert_eq!(shown, *seen && role.includes(Role::Submit), "{about}: its environment");
            let mut answers: Vec<(&str, Role, Result<(), Status>)> = vec![("Get", Role::Read, got.map(drop))];
            let asked = ListTasksRequest { run_id: run_id(), ..Default::default() };
            answers.push(("Tasks", Role::Read, ask(&channel, token, "Tasks", asked).await));
            let asked = WhyRequest { run_id: run_id(), ..Default::default() };
            answers.push(("Why", Role::Read, ask(&channel, token, "Why", asked).await));
            let asked = WatchRequest { run_id: run_id(), cursor: 0 };
            answers.push(("Watch", Role::Read, ask(&channel, token, "Watch", asked).await));
            let asked = OutputRequest { run_id: run_id(), ..Default::default() };
            answers.push(("Output", Role::Read, ask(&channel, token, "Output", asked).await));
            let asked = AddTasks { run_id: run_id(), seq: 0, tasks: tasks(2) };
            answers.push(("Add", Role::Submit, ask(&channel, token, "Add", asked).await));
            let asked = AddTasks { run_id: run_id(), seq: 0, tasks: tasks(2) };
            answers.push(("AddStream", Role::Submit, ask(&channel, token, "AddStream", asked).await));
            let asked = SealRun { run_id: run_id(), tasks: 9, partial: false };
            answers.push(("Seal", Role::Submit, ask(&channel, token, "Seal", asked).await));
            let asked = CancelRun { run_id: run_id(), ..Default::default() };
            answers.push(("Cancel", Role::Submit, ask(&channel, token, "Cancel", asked).await));
            for (call, needed, answer) in answers {
                let refused = answer.as_ref().err().map(Status::code) == Some(Code::PermissionDenied);
                assert_eq!(refused, !role.includes(needed), "{about} {call}: {answer:?}");
                let hidden = answer.as_ref().is_err_and(|status| status.message().contains("there is no run"));
                assert_eq!(hidden, role.includes(needed) && !seen, "{about} {call}: {answer:?}");
            }
            let listed: Result<ListRunsReply, Status> = ask(&channel, token, "List", ListRunsRequest::default()).await;
            let listed = listed.is_ok_and(|reply| reply.runs.iter().any(|listed| listed.run_id == run));
            assert_eq!(listed, *seen, "{about}: the list");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn one_tenant_cannot_fill_the_blob_store() {
    let dir = temporary();
    let file = TokenFile::at(dir.path().join("tokens"));
    let [greedy, other] =
        ["greedy", "other"].map(|name| file.create(Some(name), Role::Submit, Expiry::Never).expect("writable").0);
    let guard = Some(Arc::new(Guard::new(Some(file))));
    let host = Host::with(MemConsensus::new(), Arc::default(), temporary(), |config| {
        (config.guard, config.blobs_bytes_max) = (guard, 1_000)
    })
    .await;
    let channel = host.dialer().channel().await.expect("it serves");
    let put = async |token: &str, byte: u8| {
        let data = vec![byte; 50];
        let digest = Sha256::digest(&data).to_vec().into();
        // A client cannot pass its upload off as that of another tenant.
        let chunk =
            BlobChunk { digest, bytes: 50, data: data.into(), here: true, upload: true, tenant: "other".into() };
        ask::<()>(&channel, token, "Put", chunk).await
    };
    for byte in 0..15 {
        put(&greedy, byte).await.expect("three quarters are open to all");
    }
    let refused = put(&greedy, 15).await.expect_err("the rest is for others");
    assert!(refused.code() == Code::ResourceExhausted && refused.message().contains("\"greedy\""), "{refused}");
    put(&other, 15).await.expect("it holds little");
}

/// Sends the start of a request, and never its end. Returns the code of the answer.
async fn unfinished(channel: Channel, token: &str, method: &str, start: Option<Bytes>) -> Option<Code> {
    let start = futures::stream::iter(start.map(|start| Ok::<_, Status>(Frame::data(start))));
    let request = http::Request::post(format!("/muster.v1.{method}"))
        .header("authorization", format!("Bearer {token}"))
        .body(Body::new(StreamBody::new(start.chain(futures::stream::pending()))));
    let answer = channel.oneshot(request.expect("a request")).await.expect("it serves");
    Status::from_header_map(answer.headers()).map(|status| status.code())
}

#[tokio::test(start_paused = true)]
async fn unfinished_calls_lock_nobody_out() {
    let dir = temporary();
    let file = TokenFile::at(dir.path().join("tokens"));
    let [greedy, other] =
        ["greedy", "other"].map(|name| file.create(Some(name), Role::Submit, Expiry::Never).expect("writable").0);
    let guard = Some(Arc::new(Guard::new(Some(file))));
    let host = Host::with(MemConsensus::new(), Arc::default(), temporary(), |config| config.guard = guard).await;
    let chunk = |bytes| BlobChunk {
        digest: Sha256::digest(b"x").to_vec().into(),
        bytes,
        data: "x".into(),
        ..Default::default()
    };
    let upload = chunk(2).encode_to_vec();
    let upload = Bytes::from([&[0, 0, 0, 0, upload.len() as u8], &upload[..]].concat());
    for (method, most, start) in [("Blobs/Put", BLOB_UPLOADS_MAX, Some(upload)), ("Runs/List", CALLS_MAX, None)] {
        let channel = host.dialer().channel().await.expect("it serves");
        let calls = (0..=most * 3 / 4).map(|_| unfinished(channel.clone(), &greedy, method, start.clone()));
        let mut calls: FuturesUnordered<_> = calls.collect();
        assert_eq!(calls.next().await, Some(Some(Code::ResourceExhausted)), "{method}");
        let channel = host.dialer().channel().await.expect("it serves");
        ask::<()>(&channel, &other, "Put", chunk(1)).await.expect("a quarter is left");
    }
}

#[tokio::test(start_paused = true)]
async fn run_without_tenant_is_hidden_from_tenants() {
    let (dir, consensus) = (temporary(), MemConsensus::new());
    let unguarded = Host::with(consensus.clone(), Arc::default(), temporary(), |_| {}).await;
    unguarded.client().await.open(open("early")).await.expect("anybody may submit");
    let file = TokenFile::at(dir.path().join("tokens"));
    let [ci, boss] =
        [Role::Submit, Role::Admin].map(|role| file.create(None, role, Expiry::Never).expect("writable").0);
    let guard = Some(Arc::new(Guard::new(Some(file))));
    let host = Host::with(consensus, Arc::default(), temporary(), |config| config.guard = guard).await;
    let channel = host.dialer().channel().await.expect("it serves");
    let get = async |token| ask::<RunSummary>(&channel, token, "Get", GetRunRequest { run_id: "early".into() }).await;
    assert_eq!(get(&ci).await.expect_err("it is not theirs").code(), Code::NotFound);
    get(&boss).await.expect("an administrator sees all runs");
}
