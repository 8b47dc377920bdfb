//! Opens a run, or finds it if the client has opened it before.

use muster_core::state::LOCAL_TENANT;
use muster_core::{Reply, State};
use muster_proto::v1::command::Kind;
use muster_proto::v1::{AdvanceTime, OpenRun, OpenRunReply};
use muster_proto::{encrypted, run_size};
use tonic::Status;

use super::Decision;
use crate::auth::tenant::{Sight, Tenant};
use crate::secrets;
use crate::shared::Shared;

pub(crate) async fn call(
    shared: &Shared,
    mut request: OpenRun,
    tenant: Option<Tenant>,
) -> Result<OpenRunReply, Status> {
    let whose = tenant.as_ref().map_or(LOCAL_TENANT, |tenant| &tenant.name);
    shared.read(|state| {
        // An existing run is no new load: its client only continues it.
        if let Some(run) = state.run_by_id(&request.run_id) {
            let taken = || Status::already_exists(format!("the run id {:?} is taken: choose another", request.run_id));
            return if Sight(tenant.as_ref()).sees(run) { Ok(()) } else { Err(taken()) };
        }
        shared.admission.admit_priority(request.options.as_ref().map_or(0, |options| options.priority))?;
        shared.admission.admit_tenant(state, whose)
    })?;
    let key = shared.key_for(&request.run_id)?;
    if key.is_some() {
        check_format(shared).await?;
    }
    secrets::encrypt_run(key, &mut request)?;
    decide(request, tenant).carry_out(shared, answer).await
}

/// Refuses to encrypt while a member is too old to decrypt.
async fn check_format(shared: &Shared) -> Result<(), Status> {
    let is_old = || shared.read(State::format) < encrypted::FIRST_FORMAT;
    if is_old() {
        // The format rises only with an entry.
        shared.propose(Kind::AdvanceTime(AdvanceTime {})).await?;
    }
    if is_old() {
        return Err(Status::failed_precondition(
            "a coordinator runs an older muster that cannot encrypt runs: upgrade it, or leave out --secrets-key",
        ));
    }
    Ok(())
}

/// Decides about the request. The run belongs to the authenticated caller. A tenant named in the request is ignored.
fn decide(mut request: OpenRun, tenant: Option<Tenant>) -> Decision<OpenRunReply> {
    if let Some(options) = &mut request.options {
        options.tenant = tenant.map_or_else(String::new, |tenant| tenant.name);
    }
    match run_size::check(&request) {
        Ok(()) => Decision::propose(Kind::OpenRun(Box::new(request))),
        Err(why) => Decision::Refuse(Status::invalid_argument(why)),
    }
}

fn answer(reply: Reply) -> Option<OpenRunReply> {
    match reply {
        Reply::RunOpened { existed, tasks, next_seq, sealed } => {
            Some(OpenRunReply { existed, tasks, next_seq, sealed })
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use muster_identity::{CertificateRole, Holder, Role};
    use muster_proto::limits::RUN_OPTIONS_BYTES_MAX;
    use muster_proto::v1::{EnvVar, RunOptions};

    #[test]
    fn oversized_environment_is_refused() {
        let env = vec![EnvVar { key: "K".into(), value: vec![b'v'; RUN_OPTIONS_BYTES_MAX].into() }];
        let request = |env| OpenRun { options: Some(RunOptions { env, ..Default::default() }), ..Default::default() };
        match decide(request(env), None) {
            Decision::Refuse(status) => assert!(status.message().contains("2621440 at most"), "{status}"),
            other => panic!("{other:?}"),
        }
        assert!(matches!(decide(request(Vec::new()), None), Decision::Propose(_)));
    }

    #[test]
    fn authentication_sets_run_tenant() {
        let claimed = || {
            let options = RunOptions { tenant: "somebody".into(), ..Default::default() };
            OpenRun { options: Some(options), ..Default::default() }
        };
        let ci = Holder { role: CertificateRole::Client, name: "ci".into() };
        for tenant in [None, Some(Tenant::certified(ci, Role::Submit))] {
            let expected = tenant.clone().map_or_else(String::new, |tenant| tenant.name);
            match decide(claimed(), tenant) {
                Decision::Propose(kind) => match kind {
                    Kind::OpenRun(open) => assert_eq!(open.options.unwrap().tenant, expected),
                    other => panic!("{other:?}"),
                },
                other => panic!("{other:?}"),
            }
        }
    }
}
