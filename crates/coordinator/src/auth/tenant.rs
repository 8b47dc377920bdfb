//! Decides which runs a caller sees and changes, after the [`guard`](crate::auth::guard) has admitted the caller.

use muster_core::State;
use muster_core::state::Run;
use muster_identity::{Holder, Role, TokenRow};
use tonic::Status;

use crate::query::{self, QueryError};

/// Tenant that shares the workers with other tenants: the owner of the call's token, or the certificate's holder.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Tenant {
    pub(crate) name: String,
    role: Role,
    /// True if the tenant sees the runs of all tenants.
    sees_all: bool,
}

impl Tenant {
    /// Returns the tenant for the holder of a certificate with this role.
    pub(crate) fn certified(holder: Holder, role: Role) -> Self {
        Self { name: holder.name, role, sees_all: false }
    }

    /// Returns the tenant of a token. Admin tokens, and read-only tokens without an owner, see the runs of all tenants.
    pub(crate) fn of_token(row: &TokenRow) -> Self {
        let sees_all = match row.role {
            Role::Admin => true,
            Role::Read => row.owner.is_none(),
            Role::Submit | Role::Worker => false,
        };
        Self { name: row.owner().to_owned(), role: row.role, sees_all }
    }

    /// Returns the tenant of a browser's session: it sees the runs of its token, but not their environment.
    pub(crate) fn of_session(row: &TokenRow) -> Self {
        Self { role: Role::Read, ..Self::of_token(row) }
    }

    /// Returns true if the tenant may see the run. Runs from before callers were authenticated belong to no tenant.
    pub(crate) fn sees(&self, run: &Run) -> bool {
        self.sees_all || run.options().tenant == self.name
    }

    /// Returns true if the tenant may see the environment of the run. The environment can contain secrets. Only tenants
    /// that could have submitted the run may see it.
    fn sees_environment(&self, run: &Run) -> bool {
        self.role.includes(Role::Submit) && self.sees(run)
    }
}

/// Access of one caller to runs. `None` if callers are not authenticated; then every run is visible.
#[derive(Clone, Copy)]
pub(crate) struct Sight<'a>(pub(crate) Option<&'a Tenant>);

impl Sight<'_> {
    /// Returns the name that distinguishes this caller, if callers are authenticated.
    pub(crate) fn name(&self) -> Option<&str> {
        self.0.map(|tenant| tenant.name.as_str())
    }

    /// Returns the run with this id. Callers that may not see the run are not told that it exists.
    pub(crate) fn run<'s>(self, state: &'s State, run_id: &str) -> Result<&'s Run, QueryError> {
        let run = query::run(state, run_id)?;
        if self.sees(run) { Ok(run) } else { Err(query::no_run(run_id)) }
    }

    pub(crate) fn sees(self, run: &Run) -> bool {
        self.0.is_none_or(|tenant| tenant.sees(run))
    }

    pub(crate) fn sees_environment(self, run: &Run) -> bool {
        self.0.is_none_or(|tenant| tenant.sees_environment(run))
    }

    /// Refuses access to a run that the caller may not see. If the run does not exist, the called method handles that.
    pub(crate) fn check(self, state: &State, run_id: &str) -> Result<(), Status> {
        match state.run_by_id(run_id) {
            Some(run) if !self.sees(run) => Err(query::no_run(run_id).into()),
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn token(role: Role, owner: Option<&str>) -> Tenant {
        let (name, sha256) = ("t1".to_owned(), String::new());
        Tenant::of_token(&TokenRow { name, role, owner: owner.map(str::to_owned), sha256, created: 0, expires: None })
    }

    #[test]
    fn who_sees_the_runs_of_all_tenants() {
        assert!(token(Role::Admin, Some("ci")).sees_all);
        assert!(token(Role::Read, None).sees_all);
        assert!(!token(Role::Read, Some("ci")).sees_all);
        assert!(!token(Role::Submit, None).sees_all);
        assert_eq!(token(Role::Submit, Some("ci")).name, "ci");
        assert_eq!(token(Role::Submit, None).name, "t1");
    }
}
