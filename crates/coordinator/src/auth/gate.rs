//! The checks of a caller that come before every method and page.

use muster_identity::{CertificateRole, Role};
use tonic::codegen::http;
use tonic::{Code, Status};

use super::audit::AuditedCall;
use super::caller::Caller;
use crate::net::retryable;
use crate::shared::Shared;

/// Admits a request that needs this role, or records its refusal in the audit trail.
pub(crate) fn admit<B>(shared: &Shared, request: &mut http::Request<B>, needed: Role) -> Result<(), Status> {
    let admitted = check(shared, request, needed);
    match (&admitted, &shared.config.audit) {
        (Ok(()), _) => request.extensions().get().into_iter().for_each(Caller::set_admitted),
        (Err(refused), Some(audit)) => audit.refused(&AuditedCall::of(request, false), refused),
        (Err(_), None) => {}
    }
    admitted
}

fn check<B>(shared: &Shared, request: &mut http::Request<B>, needed: Role) -> Result<(), Status> {
    let caller = request.extensions().get::<Caller>();
    if let Some(stranger) = caller.and_then(|caller| caller.stranger) {
        return Err(Status::permission_denied(stranger.to_string()));
    }
    let Some(guard) = &shared.config.guard else { return Ok(()) };
    let holder = caller.and_then(|caller| caller.certificate.as_ref());
    if let Some(node) = holder.filter(|holder| holder.role == CertificateRole::Node) {
        // The certificate of a removed node stays valid, and would let it act for any client or worker.
        let members = shared.consensus.members();
        if !members.is_empty() && members.iter().all(|member| member.node.name != node.name) {
            // A client whose call that node forwards must try the next coordinator.
            return Err(Status::unavailable(format!("node {} is not a member of this cluster", node.name)));
        }
    }
    guard.admit(request, needed, &|sha256| shared.token(sha256)).map_err(|refused| {
        let has_token = request.headers().contains_key(http::header::AUTHORIZATION);
        // A node with empty data lacks the cluster's tokens, and the caller must try the next coordinator.
        let is_empty = !shared.leads() && shared.consensus.members().is_empty();
        if refused.code() != Code::Unauthenticated || !has_token || !is_empty {
            return refused;
        }
        retryable(Status::unavailable("this node is in no cluster yet, and cannot check the token; ask another node"))
    })
}
