//! Decides which callers may call which methods, on a node that authenticates its callers.
//!
//! The table of [`methods`] says which role each method needs. A caller's token decides its role; without a token, its
//! certificate does. On its own behalf, a node requests only blobs, which every node has. Otherwise it forwards calls:
//! with the original token, or with the name of the certificate's holder. So a node can act for workers and clients,
//! but never for an administrator.

use crate::auth::caller::Caller;

use muster_identity::tokens::hash;
use muster_identity::{CertificateRole, Holder, Role, TokenError, TokenFile, TokenRow, session};
use muster_proto::v1::Token;
use tonic::Status;
use tonic::codegen::http;

use crate::api::methods;
use crate::auth::audit::Who;
use crate::auth::tenant::Tenant;

/// Header that names the original caller of a forwarded call: the holder of a certificate.
const CALLER: &str = "muster-caller";
const AUTHORIZATION: &str = "authorization";
const SCHEME: &str = "bearer ";
/// Scheme under which the cookie of a browser is checked and forwarded.
pub(crate) const SESSION: &str = "session ";

/// Returns true for the headers that identify an admitted caller to other nodes.
pub(crate) fn is_credential(header: &http::HeaderName) -> bool {
    header == AUTHORIZATION || header == CALLER
}

/// Returns the name that a worker must send in its hello. It is the name in the certificate that this node, or the
/// forwarding node, checked.
pub(crate) fn certified_worker(metadata: &tonic::metadata::MetadataMap) -> Option<String> {
    let said = metadata.get(CALLER)?.to_str().ok()?;
    said.parse::<Holder>().ok().filter(|holder| holder.role == CertificateRole::Worker).map(|holder| holder.name)
}

/// Looks up a token of the cluster by its hash.
pub(crate) type Known<'a> = &'a dyn Fn(&str) -> Option<Token>;

fn row_of(token: Token) -> Option<TokenRow> {
    let Token { name, role, owner, sha256, created, expires } = token;
    // A newer muster may have roles that this version does not know.
    let role = role.parse().ok()?;
    let (owner, expires) = (Some(owner).filter(|owner| !owner.is_empty()), Some(expires).filter(|until| *until > 0));
    Some(TokenRow { name, role, owner, sha256, created, expires })
}

/// Authenticates every caller.
#[derive(Debug, Default)]
pub struct Guard {
    tokens: Option<TokenFile>,
}

impl Guard {
    /// Creates a guard that accepts certificates and these tokens.
    pub fn new(tokens: Option<TokenFile>) -> Self {
        Self { tokens }
    }

    /// Admits a request that needs this role. Its headers then hold only an identity that other nodes may trust.
    pub(crate) fn admit<B>(
        &self,
        request: &mut http::Request<B>,
        needed: Role,
        known: Known<'_>,
    ) -> Result<(), Status> {
        let path = request.uri().path().to_owned();
        let vouched = request.headers_mut().remove(CALLER);
        let by_itself = vouched.is_none() && !request.headers().contains_key(AUTHORIZATION);
        // Only the listener sets this value. A connection without it has no known caller.
        let caller = request.extensions().get::<Caller>().cloned().unwrap_or_default();
        let node = caller.certificate.as_ref().filter(|holder| holder.role == CertificateRole::Node);
        if let Some(node) = node
            && by_itself
            && methods::find(&path).is_some_and(|method| method.of_nodes)
        {
            request.extensions_mut().insert(Who(format!("the certificate of {node}").into()));
            return Ok(());
        }
        let (who, role, tenant) = match request.headers().get(AUTHORIZATION) {
            Some(given) => self.of_token(given, known)?,
            None => {
                let holder = holder(&caller, vouched.as_ref())?;
                // Names are always printable, so this cannot fail.
                if let Ok(said) = http::HeaderValue::from_str(&holder.to_string()) {
                    request.headers_mut().insert(CALLER, said);
                }
                let (who, role) = (format!("the certificate of {holder}"), holder.role.may());
                (who, role, role.map(|role| Tenant::certified(holder, role)))
            }
        };
        request.extensions_mut().insert(Who(who.as_str().into()));
        match role {
            Some(role) if role.includes(needed) => {
                tenant.map(|tenant| request.extensions_mut().insert(tenant));
                Ok(())
            }
            role => {
                let has = role.map_or_else(|| "no role".to_owned(), |role| format!("the role {role}"));
                tracing::debug!(%path, %who, from = ?caller.address, "a call was refused");
                Err(Status::permission_denied(format!("{path} needs the role {needed}: {who} has {has}")))
            }
        }
    }

    /// Returns the refusal if a token that opened a stream has been revoked or has expired since.
    pub(crate) fn recheck(&self, authorization: &http::HeaderValue, known: Known<'_>) -> Option<Status> {
        self.of_token(authorization, known).err().filter(|status| status.code() == tonic::Code::Unauthenticated)
    }

    /// Returns the token of a session, if both are valid.
    fn of_session(&self, given: &str, known: Known<'_>) -> Option<TokenRow> {
        let prefix = session::hash_prefix(given)?;
        // Signing in again reports a file that cannot be read.
        let row = known(prefix).and_then(row_of).or_else(|| self.tokens.as_ref()?.by_hash_prefix(prefix).ok()?)?;
        let now = std::time::UNIX_EPOCH.elapsed().ok()?.as_secs();
        row.check().ok().filter(|row| session::is_valid(given, &row.sha256, now))
    }

    fn of_token(
        &self,
        given: &http::HeaderValue,
        known: Known<'_>,
    ) -> Result<(String, Option<Role>, Option<Tenant>), Status> {
        let text = given.to_str().unwrap_or_default();
        if let Some(session) = text.strip_prefix(SESSION) {
            let row = self.of_session(session, known);
            let row = row.ok_or_else(|| Status::unauthenticated("the session has ended: sign in again"))?;
            let role = row.role.includes(Role::Read).then_some(Role::Read);
            return Ok((format!("a session of the token {:?}", row.name), role, Some(Tenant::of_session(&row))));
        }
        let is_bearer = text.get(..SCHEME.len()).is_some_and(|scheme| scheme.eq_ignore_ascii_case(SCHEME));
        let Some(token) = is_bearer.then(|| text[SCHEME.len()..].trim()) else {
            return Err(Status::unauthenticated("the authorization is not \"bearer TOKEN\""));
        };
        let in_file = self.tokens.as_ref().map_or(Err(TokenError::Unknown), |tokens| tokens.check(token));
        let in_cluster = || known(&hash(token)).and_then(row_of).map(TokenRow::check);
        let found = match in_file {
            Ok(row) => Ok(row),
            Err(error) => in_cluster().unwrap_or(Err(error)),
        };
        match found {
            Ok(row) => Ok((format!("the token {:?}", row.name), Some(row.role), Some(Tenant::of_token(&row)))),
            Err(error @ TokenError::File { .. }) => {
                tracing::warn!(%error, "cannot read the tokens: all tokens are rejected");
                Err(Status::unavailable("this coordinator cannot read its tokens: see its log"))
            }
            Err(error) => Err(Status::unauthenticated(error.to_string())),
        }
    }
}

/// Returns the holder whose certificate counts: the caller, or the original caller that a node names.
fn holder(caller: &Caller, vouched: Option<&http::HeaderValue>) -> Result<Holder, Status> {
    let Some(own) = &caller.certificate else {
        return Err(Status::unauthenticated(
            "this coordinator requires authentication: use a token (--token-file FILE or MUSTER_TOKEN), or a \
             certificate (--tls-cert and --tls-key)",
        ));
    };
    match (own.role, vouched) {
        (CertificateRole::Node, Some(said)) => {
            let said = said.to_str().ok().and_then(|said| said.parse::<Holder>().ok());
            said.ok_or_else(|| Status::invalid_argument("a node forwarded a call without a valid caller"))
        }
        _ => Ok(own.clone()),
    }
}

#[cfg(test)]
mod tests {
    use muster_identity::Expiry;
    use tonic::body::Body;

    use super::*;
    use crate::api::methods::{METHODS, Method};

    fn certificate(role: CertificateRole) -> Option<Holder> {
        Some(Holder { role, name: "x".into() })
    }

    fn role_of(path: &str) -> Role {
        methods::find(path).unwrap().role
    }

    struct Call<'a> {
        certificate: Option<Holder>,
        token: Option<&'a str>,
        vouched: Option<&'a str>,
    }

    fn admit(guard: &Guard, path: &str, call: &Call<'_>) -> (Result<(), tonic::Code>, http::Request<Body>) {
        let mut request = http::Request::new(Body::empty());
        *request.uri_mut() = path.parse().unwrap();
        request.extensions_mut().insert(Caller { certificate: call.certificate.clone(), ..Caller::default() });
        if let Some(token) = call.token {
            request.headers_mut().insert(AUTHORIZATION, format!("Bearer {token}").parse().unwrap());
        }
        if let Some(vouched) = call.vouched {
            request.headers_mut().insert(CALLER, vouched.parse().unwrap());
        }
        let admitted = guard.admit(&mut request, role_of(path), &|_| None).map_err(|status| status.code());
        (admitted, request)
    }

    /// Returns the table of `docs/security.md`.
    fn manual() -> String {
        let roles = [Role::Read, Role::Submit, Role::Worker, Role::Admin];
        let mut text = String::from("| call | `read` | `submit` | `worker` | `admin` |\n|---|---|---|---|---|\n");
        for Method { path, role: needed, .. } in METHODS {
            let may = roles.map(|role| if role.includes(*needed) { "yes" } else { "" });
            text.push_str(&format!("| `{}` | {} |\n", path.trim_start_matches("/muster.v1."), may.join(" | ")));
        }
        text
    }

    #[test]
    fn the_manual_has_the_table_of_calls() {
        let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/security.md");
        let text = std::fs::read_to_string(path).unwrap();
        assert!(text.contains(&manual()), "put this into docs/security.md:\n{}", manual());
    }

    #[test]
    fn file_token_allows_its_role_only() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("tokens");
        let guard = Guard::new(Some(TokenFile::at(&path)));
        for role in Role::ALL {
            let (token, _) = TokenFile::at(&path).create(Some(role.word()), role, Expiry::Never).unwrap();
            // A certificate in addition to the token gives no further rights, whatever its role.
            for certificate in [None, certificate(CertificateRole::Node), certificate(CertificateRole::Worker)] {
                for Method { path: method, role: needed, .. } in METHODS {
                    let needed = *needed;
                    let call =
                        Call { certificate: certificate.clone(), token: Some(&token), vouched: Some("worker/w") };
                    let expected = if role.includes(needed) { Ok(()) } else { Err(tonic::Code::PermissionDenied) };
                    assert_eq!(admit(&guard, method, &call).0, expected, "{role} {method}");
                }
            }
            TokenFile::at(&path).revoke(role.word()).unwrap();
            let call = Call { certificate: certificate(CertificateRole::Client), token: Some(&token), vouched: None };
            let refused = admit(&guard, "/muster.v1.Runs/Status", &call).0;
            assert_eq!(refused, Err(tonic::Code::Unauthenticated), "it was revoked");
        }
    }

    #[test]
    fn cluster_token_allows_its_role_only() {
        let (token, row) = TokenRow::mint(Some("t1"), Some("ci"), Role::Submit, Expiry::Never).unwrap();
        let kept = Token {
            name: row.name,
            role: row.role.to_string(),
            owner: "ci".into(),
            sha256: row.sha256,
            ..Token::default()
        };
        let admit = |kept: &Token, path: &str| {
            let mut request = http::Request::new(Body::empty());
            *request.uri_mut() = path.parse().unwrap();
            request.headers_mut().insert(AUTHORIZATION, format!("Bearer {token}").parse().unwrap());
            let known = |sha256: &str| (sha256 == kept.sha256).then(|| kept.clone());
            Guard::default().admit(&mut request, role_of(path), &known).map_err(|status| status.code())
        };
        assert_eq!(admit(&kept, "/muster.v1.Runs/Open"), Ok(()));
        assert_eq!(admit(&kept, "/muster.v1.Cluster/Change"), Err(tonic::Code::PermissionDenied));
        let over = Token { expires: 1, ..kept.clone() };
        assert_eq!(admit(&over, "/muster.v1.Runs/Open"), Err(tonic::Code::Unauthenticated));
        let newer = Token { role: "auditor".into(), ..kept };
        assert_eq!(admit(&newer, "/muster.v1.Runs/Open"), Err(tonic::Code::Unauthenticated));
    }

    #[test]
    fn certificate_role_limits_methods() {
        let guard = Guard::default();
        for Method { path: method, role: needed, of_nodes, .. } in METHODS {
            let needed = *needed;
            for role in CertificateRole::ALL {
                let call = Call { certificate: certificate(role), token: None, vouched: None };
                let copies = role == CertificateRole::Node && *of_nodes;
                let may = copies || role.may().is_some_and(|may| may.includes(needed));
                assert_eq!(admit(&guard, method, &call).0.is_ok(), may, "{role:?} {method}");
            }
            let nobody = Call { certificate: None, token: None, vouched: Some("client/c") };
            assert_eq!(admit(&guard, method, &nobody).0, Err(tonic::Code::Unauthenticated), "{method}");
        }
    }

    #[test]
    fn own_call_of_a_node_names_it() {
        let call = Call { certificate: certificate(CertificateRole::Node), token: None, vouched: None };
        let (_, request) = admit(&Guard::default(), "/muster.v1.Backups/Take", &call);
        assert_eq!(&*request.extensions().get::<Who>().unwrap().0, "the certificate of node/x");
    }

    #[test]
    fn only_nodes_vouch_for_others() {
        let guard = Guard::default();
        let by = |role, vouched| Call { certificate: certificate(role), token: None, vouched: Some(vouched) };
        let (node, worker) = (CertificateRole::Node, CertificateRole::Worker);
        let (open, session, change) =
            ("/muster.v1.Runs/Open", "/muster.v1.Workers/Session", "/muster.v1.Cluster/Change");
        assert!(admit(&guard, open, &by(node, "client/c")).0.is_ok());
        assert!(admit(&guard, session, &by(node, "worker/w")).0.is_ok());
        for vouched in ["client/c", "worker/w", "node/n", "admin/a", "", "client/"] {
            assert!(admit(&guard, change, &by(node, vouched)).0.is_err(), "{vouched:?} administers nothing");
        }
        assert!(admit(&guard, open, &by(worker, "client/c")).0.is_err(), "a worker speaks for itself");
        // The next node receives the identity that this node verified, not the one that the caller claimed.
        let (_, passed_on) = admit(&guard, session, &by(worker, "client/c"));
        assert_eq!(passed_on.headers().get(CALLER).unwrap(), "worker/x");
    }

    #[test]
    fn tenant_comes_from_token_or_cert() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("tokens");
        let guard = Guard::new(Some(TokenFile::at(&path)));
        let (token, _) = TokenFile::at(&path).create_for(Some("t1"), Some("ci"), Role::Submit, Expiry::Never).unwrap();
        let tenant = |call: &Call<'_>| {
            let (_, admitted) = admit(&guard, "/muster.v1.Runs/Open", call);
            admitted.extensions().get::<Tenant>().map(|tenant| tenant.name.clone())
        };
        let client = certificate(CertificateRole::Client);
        let by_token = Call { certificate: client.clone(), token: Some(&token), vouched: None };
        let named = |name: &str| Some(name.to_owned());
        assert_eq!(tenant(&by_token), named("ci"));
        assert_eq!(tenant(&Call { token: None, ..by_token }), named("x"));
        let passed_on =
            Call { certificate: certificate(CertificateRole::Node), token: None, vouched: Some("client/c") };
        assert_eq!(tenant(&passed_on), named("c"));
        assert_eq!(tenant(&Call { certificate: client, token: Some("x"), vouched: None }), None);
    }

    #[test]
    fn unknown_token_is_refused() {
        let guard = Guard::default();
        let client = Call { certificate: certificate(CertificateRole::Client), token: None, vouched: None };
        let rubbish = Call { token: Some("x"), ..client };
        assert_eq!(admit(&guard, "/muster.v1.Runs/Status", &rubbish).0, Err(tonic::Code::Unauthenticated));
        let lost = Guard::new(Some(TokenFile::at("/nowhere/tokens")));
        assert_eq!(admit(&lost, "/muster.v1.Runs/Status", &rubbish).0, Err(tonic::Code::Unavailable));
    }
}
