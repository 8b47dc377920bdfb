//! Gives a browser a session cookie for a token or for a one-time link.

use std::sync::Arc;

use axum::extract::State;
use axum::http::{HeaderMap, Request, StatusCode, header};
use axum::response::{IntoResponse, Response};
use muster_identity::session;
use muster_identity::tokens::hash;
use serde::Serialize;
use tokio::time::Instant;
use tower::ServiceExt;
use utoipa::ToSchema;

use super::app::{App, Ticket};
use super::limits::{SESSION_LIFE, TICKET_LIFE, TICKETS_MAX};
use super::problem::{Problem, Reply};
use super::visitor::{COOKIE, Visitor};

const TICKET: &str = "muster-ticket";

/// The secret of a one-time link: `/#/runs?ticket=TICKET`.
#[derive(Serialize, ToSchema)]
struct NewTicket {
    ticket: String,
}

/// Returns a session for the request's token. A session cannot renew itself.
fn new_session(visitor: &Visitor, headers: &HeaderMap) -> Result<String, Problem> {
    let given = headers.get(header::AUTHORIZATION).and_then(|value| value.to_str().ok()?.split_once(' '));
    let Some((_, token)) = given.filter(|(scheme, _)| scheme.eq_ignore_ascii_case("bearer")) else {
        return Err(Problem::new(StatusCode::UNAUTHORIZED, "this needs a token: Authorization: Bearer TOKEN"));
    };
    Ok(session::issue(token.trim(), visitor.app.shared.config.clock.wall_ms() / 1_000 + SESSION_LIFE.as_secs()))
}

fn set_cookie(session: &str, seconds: u64) -> Response {
    let cookie = format!("{COOKIE}={session}; Max-Age={seconds}; Path=/; Secure; HttpOnly; SameSite=Strict");
    (StatusCode::NO_CONTENT, [(header::SET_COOKIE, cookie)]).into_response()
}

/// Exchanges a token for a cookie that can only read.
#[utoipa::path(post, path = "/api/v1/session", responses((status = 204, description = "The cookie is set")))]
pub(super) async fn sign_in(visitor: Visitor, headers: HeaderMap) -> Reply {
    Ok(set_cookie(&new_session(&visitor, &headers)?, SESSION_LIFE.as_secs()))
}

/// Removes the cookie from the browser.
#[utoipa::path(delete, path = "/api/v1/session", responses((status = 204, description = "The cookie is removed")))]
pub(super) async fn sign_out() -> Response {
    set_cookie("", 0)
}

/// Exchanges a token for a ticket, which is valid once and for five minutes.
#[utoipa::path(post, path = "/api/v1/tickets", responses((status = 200, description = "A ticket", body = NewTicket)))]
pub(super) async fn create_ticket(visitor: Visitor, headers: HeaderMap) -> Reply {
    let session = new_session(&visitor, &headers)?;
    let ticket = format!("{:016x}{:032x}", visitor.app.shared.consensus.status().incarnation, rand::random::<u128>());
    let mut tickets = visitor.app.tickets.lock();
    tickets.push_front(Ticket { hash: hash(&ticket), session, until: Instant::now() + TICKET_LIFE });
    tickets.truncate(TICKETS_MAX);
    visitor.reply(NewTicket { ticket })
}

/// Exchanges a ticket for a cookie.
#[utoipa::path(post, path = "/api/v1/tickets/redeem", params(("muster-ticket" = String, Header)),
    responses((status = 204, description = "The cookie is set")))]
pub(super) async fn redeem_ticket(State(app): State<Arc<App>>, headers: HeaderMap) -> Reply {
    let (shared, ticket) = (&app.shared, headers.get(TICKET).and_then(|value| value.to_str().ok()).unwrap_or_default());
    // Behind a load balancer, another node may have made the ticket.
    let mut others = shared.consensus.members().into_iter().filter(|member| member.node.name != shared.node);
    let maker = others.find(|member| ticket.starts_with(&format!("{:016x}", member.incarnation)));
    if let Some(maker) = maker.filter(|_| !headers.contains_key("muster-forwarded")) {
        let request = Request::post("/api/v1/tickets/redeem").header(TICKET, ticket).header("muster-forwarded", "1");
        let request = request.body(tonic::body::Body::empty()).map_err(|error| Problem::invalid(error.to_string()))?;
        let answer = shared.pool.channel(shared.config.channels.as_ref(), &maker.node.address)?.oneshot(request).await;
        let gone = |_| Problem::unavailable("the node that made this link does not answer: run `muster open` again");
        return Ok(answer.map_err(gone)?.into_response());
    }
    let (mut tickets, hash) = (app.tickets.lock(), hash(ticket));
    let found = tickets.iter().position(|known| known.hash == hash).and_then(|at| tickets.remove(at));
    match found.filter(|ticket| Instant::now() < ticket.until) {
        Some(ticket) => Ok(set_cookie(&ticket.session, SESSION_LIFE.as_secs())),
        None => Err(Problem::new(StatusCode::UNAUTHORIZED, "this link is used or too old: run `muster open` again")),
    }
}
