//! `muster open [RUN]`: prints the link to a web page, and serves the pages of a project without a cluster.

use std::io::IsTerminal;
use std::net::Ipv4Addr;
use std::process::Stdio;
use std::sync::Arc;

use http_body_util::{BodyExt, Limited};
use muster_coordinator::local_pages;
use tokio::net::TcpListener;
use tonic::codegen::http::{Request, header};
use tower::ServiceExt;

use super::{Context, resolve};
use crate::args::report::OpenArgs;
use crate::exit_code::{CommandResult, Failure, OK};
use crate::host::Reader;
use crate::host::access::access;
use crate::host::find::client_failure;
use crate::host::pages::ProjectPages;
use crate::limits::TOKEN_TEXT_BYTES_MAX;
use crate::out;

pub(crate) async fn open(context: &Context, args: &OpenArgs) -> CommandResult {
    let page = match &args.run {
        Some(said) => {
            format!("runs/{}", resolve::run_id(context, &mut Reader::open(&context.place).await?, said).await?)
        }
        None => String::new(),
    };
    if let Some(endpoints) = &context.place.cluster {
        if args.port.is_some() {
            return Err(Failure::usage("--port has no use with --cluster: the coordinators serve the pages"));
        }
        let client = endpoints.connect().await.map_err(|error| client_failure(&error))?;
        let mut link = format!("{}://{}/#/{page}", endpoints.scheme(), client.endpoint());
        if endpoints.scheme() == "https" {
            link = format!("{link}?ticket={}", ticket(context, client.endpoint()).await?);
        }
        // Other users of this machine could read a ticket in the browser's arguments.
        return show(context, &link, !args.no_browser && endpoints.scheme() == "http").map(|()| OK);
    }
    let port = args.port.unwrap_or(0);
    let failure = |error| Failure::cluster(format!("cannot serve on 127.0.0.1:{port}: {error}; try another --port"));
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, port)).await.map_err(failure)?;
    show(context, &format!("http://{}/#/{page}", listener.local_addr().map_err(failure)?), !args.no_browser)?;
    if !context.json() {
        out::put("serving this project's runs; Ctrl-C ends it\n")?;
    }
    local_pages::serve(listener, Arc::new(ProjectPages::new(&context.place))).await.map_err(failure)?;
    Ok(OK)
}

/// Exchanges the user's token for the secret of a one-time link.
async fn ticket(context: &Context, address: &str) -> Result<String, Failure> {
    let access = access(&context.global.access)?;
    let bearer = access.bearer().ok_or_else(|| {
        Failure::usage(
            "a browser signs in with a token: add --token-file FILE (`muster token create --role read` makes one)",
        )
    })?;
    let asking = async {
        let request = Request::post("/api/v1/tickets").header(header::AUTHORIZATION, bearer.as_bytes());
        let answer =
            muster_client::channel_tcp(address, &access)?.oneshot(request.body(tonic::body::Body::empty())?).await?;
        let body = Limited::new(answer.into_body(), TOKEN_TEXT_BYTES_MAX as usize).collect().await?.to_bytes();
        let json: serde_json::Value = serde_json::from_slice(&body).map_err(|_| "it has no web pages: upgrade it")?;
        let ticket = json["ticket"].as_str().ok_or_else(|| json["detail"].as_str().unwrap_or("no reason given"))?;
        Ok::<_, Box<dyn std::error::Error + Send + Sync>>(ticket.to_owned())
    };
    asking.await.map_err(|error| Failure::cluster(format!("{address} gave no link: {error}")))
}

fn show(context: &Context, link: &str, in_browser: bool) -> Result<(), Failure> {
    if context.json() {
        return out::put_json("link", serde_json::json!({ "url": link }));
    }
    out::put(&format!("{link}\n"))?;
    let has_desktop = ["DISPLAY", "WAYLAND_DISPLAY"].iter().any(|name| std::env::var_os(name).is_some());
    if in_browser && has_desktop && std::io::stdout().is_terminal() {
        let mut browser = tokio::process::Command::new("xdg-open");
        // In its own group, the browser survives Ctrl-C.
        browser.arg(link).stdin(Stdio::null()).stdout(Stdio::null()).process_group(0);
        if let Err(error) = browser.spawn() {
            out::complain(&format!("cannot start xdg-open: {error}; open the link yourself"));
        }
    }
    Ok(())
}
