//! Identifies callers on the network: certificates that name a role, TLS on both sides of a connection, tokens for
//! people.
//!
//! | where | what |
//! |---|---|
//! | [`role`] | what a certificate makes of its holder, what a token lets its holder do |
//! | [`issue`] | a certificate authority of one's own, and what it issues |
//! | [`tls`] | accepting and dialling with the files as they are now |
//! | [`tokens`] | a file of hashed tokens, and the question whether a token is in it |
//! | [`secrets`] | the key with which coordinators encrypt the environment of runs |
//! | [`stamp`] | whether a file has changed |
//!
//! rustls, ring and rcgen provide the cryptography. The coordinator decides which call needs which role.

pub mod issue;
pub mod limits;
mod pem;
pub mod role;
pub mod secrets;
pub mod session;
mod stamp;
pub mod tls;
pub mod tokens;

pub use issue::{Authority, IssueError, Wanted};
pub use role::{CertificateRole, Holder, Role};
pub use secrets::SecretsKey;
pub use stamp::is_private;
pub use tls::{Tls, TlsError, TlsFiles, TlsStream};
pub use tokens::{Expiry, TokenError, TokenFile, TokenRow};
