//! The checks of a caller that come before every method and page.

use muster_identity::{CertificateRole, Role};
use tonic::Status;
use tonic::codegen::http;

use super::audit::AuditedCall;
use super::caller::Caller;
use crate::shared::Shared;

/// Admits a request that needs this role, or records its refusal in the audit trail.
pub(crate) fn admit<B>(shared: &Shared, request: &mut http::Request<B>, needed: Role) -> Result<(), Status> {
    let admitted = check(shared, request, needed);
    match (&admitted, &shared.config.audit) {
        (Ok(()), _) => request.extensions().get().into_iter().for_each(Caller::set_admitted),
        (Err(refused), Some(audit)) => audit.refused(AuditedCall::of(request, false), refused),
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
    guard.admit(request, needed, &|sha256| shared.token(sha256))
}
