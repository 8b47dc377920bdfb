//! `muster certs`: creates a private certificate authority and issues certificates.

use std::path::{Path, PathBuf};
use std::time::SystemTime;

use muster_identity::issue::Issued;
use muster_identity::{Authority, CertificateRole, Holder, IssueError, SecretsKey, Wanted};

use super::Context;
use crate::args::identity::{CertsArgs, CertsCommand};
use crate::exit_code::{CommandResult, Failure, OK};
use crate::out;
use crate::report::hints::quote;

pub(crate) fn certs(context: &Context, args: CertsArgs) -> CommandResult {
    match args.what {
        CertsCommand::Init { dir } => {
            let dir = dir_or_default(dir)?;
            let made = Authority::init(&dir).map_err(failure)?;
            let secrets_key = SecretsKey::create_in(&dir).map_err(|error| {
                Failure::usage(format!("cannot write the secrets key in {}: {error}", dir.display()))
            })?;
            let text = format!(
                "Keep the key secret: anyone who has it can impersonate everyone. Next, for each coordinator \
                 and worker:\n  muster certs issue node-1 --role node --host HOST,IP{dir}\n  muster certs issue \
                 worker-1 --role worker{dir}\nTo encrypt the stored environment of runs, give all coordinators:\n  \
                 --secrets-key {key}\n",
                key = quote(&secrets_key.to_string_lossy()),
                dir = format_args!(" --dir {}", quote(&dir.to_string_lossy())),
            );
            tell(context, "authority", &made, &text)
        }
        CertsCommand::Issue { name, role, host, days, dir, out } => {
            let dir = dir_or_default(dir)?;
            let role = CertificateRole::from(role);
            let authority = Authority::open(&dir).map_err(|error| {
                Failure::usage(format!("{error}\ncreate an authority first: muster certs init --dir {}", dir.display()))
            })?;
            let hosts = host.into_iter().filter(|host| !host.is_empty()).collect();
            let wanted = Wanted::for_days(Holder { role, name }, hosts, days);
            let out = out.unwrap_or_else(|| dir.clone());
            let made = authority.issue(&out, &wanted).map_err(failure)?;
            let text = usage(role, &dir, &made);
            tell(context, "certificate", &made, &text)
        }
    }
}

/// Returns the options that use the issued certificate.
fn usage(role: CertificateRole, dir: &Path, made: &Issued) -> String {
    let file = |path: &Path| quote(&path.to_string_lossy());
    let command = match role {
        CertificateRole::Node => "muster coordinator",
        CertificateRole::Worker => "muster worker",
        CertificateRole::Client => "muster run",
    };
    let ca = file(&dir.join("ca.pem"));
    let (certificate, key) = (file(&made.certificate), file(&made.key));
    format!("{command} ... --tls-ca {ca} --tls-cert {certificate} --tls-key {key}\n")
}

fn tell(context: &Context, kind: &str, made: &Issued, text: &str) -> CommandResult {
    let until = humantime::format_rfc3339_seconds(SystemTime::from(made.until)).to_string();
    if context.json() {
        let body = serde_json::json!({ "certificate": made.certificate, "key": made.key, "valid_until": until });
        out::put_json(kind, body)?;
        return Ok(OK);
    }
    let (certificate, key) = (made.certificate.display(), made.key.display());
    out::put(&format!("{certificate}\n{key}\nvalid until {until}\n{text}"))?;
    Ok(OK)
}

fn failure(error: IssueError) -> Failure {
    Failure::usage(error.to_string())
}

fn dir_or_default(dir: Option<PathBuf>) -> Result<PathBuf, Failure> {
    dir.or_else(default_dir).ok_or_else(|| Failure::usage("neither HOME nor XDG_CONFIG_HOME is set: use --dir DIR"))
}

/// Returns the default directory of the certificate authority.
pub(crate) fn default_dir() -> Option<PathBuf> {
    let absolute = |name: &str| std::env::var_os(name).map(PathBuf::from).filter(|path| path.is_absolute());
    let config = absolute("XDG_CONFIG_HOME").or_else(|| Some(absolute("HOME")?.join(".config")))?;
    Some(config.join("muster").join("certs"))
}
