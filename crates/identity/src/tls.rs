//! TLS 1.3 with certificates from files. The files are read at each handshake, so new certificates apply from the next
//! connection on.
//!
//! The accepting side asks for a certificate, but also accepts a connection without one, because the caller may have a
//! token. A certificate that is presented must be valid. The dialling side requires a coordinator: a certificate for
//! the address, with the role `node`.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use rustls::client::{Resumption, WebPkiServerVerifier, verify_server_name};
use rustls::crypto::CryptoProvider;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::server::danger::ClientCertVerifier;
use rustls::server::{NoServerSessionStorage, ParsedCertificate, WebPkiClientVerifier};
use rustls::version::TLS13;
use rustls::{ClientConfig, RootCertStore, ServerConfig};
use tokio::net::TcpStream;
use tokio_rustls::{TlsAcceptor, TlsConnector};
use x509_parser::prelude::{FromDer, GeneralName, X509Certificate};

use crate::limits::PEM_FILE_BYTES_MAX;
use crate::pem;
use crate::role::{CertificateRole, Holder};
use crate::stamp::{self, Stamp};

/// An encrypted connection, for either side.
pub type TlsStream = tokio_rustls::TlsStream<TcpStream>;

/// Reason why the files cannot be used. Names the file and says what to do.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{}: {why}", path.display())]
pub struct TlsError {
    path: PathBuf,
    why: String,
}

/// Paths of the certificates and the key.
#[derive(Clone, Debug)]
pub struct TlsFiles {
    /// Authorities whose certificates are accepted. There are several while a new authority replaces an old one.
    pub ca: PathBuf,
    /// This program's own certificate and its key. A client that has a token needs none.
    pub own: Option<(PathBuf, PathBuf)>,
}

/// Contents of the files.
struct Loaded {
    stamps: Vec<(PathBuf, Stamp)>,
    acceptor: Option<TlsAcceptor>,
    connector: TlsConnector,
    holder: Option<Holder>,
    certificate: Option<CertificateDer<'static>>,
    /// End of the own certificate's validity, in seconds since 1970.
    until: Option<i64>,
}

struct Now {
    loaded: Arc<Loaded>,
    /// Problem with the current files, which is reported once.
    complaint: Option<String>,
}

/// Accepts and dials encrypted connections.
pub struct Tls {
    files: TlsFiles,
    now: Mutex<Now>,
}

impl std::fmt::Debug for Tls {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Tls").field("files", &self.files).finish_non_exhaustive()
    }
}

impl Tls {
    /// Reads the files.
    ///
    /// # Errors
    /// When the files cannot be used: a file is unreadable, other users can read the key, the certificate is expired or
    /// from another authority, or certificate and key do not match.
    pub fn load(files: TlsFiles) -> Result<Self, TlsError> {
        let loaded = Arc::new(Loaded::read(&files)?);
        Ok(Self { files, now: Mutex::new(Now { loaded, complaint: None }) })
    }

    /// Returns the holder of this process's own certificate.
    pub fn own(&self) -> Option<Holder> {
        self.now.lock().loaded.holder.clone()
    }

    /// Returns how long the own certificate is still valid, according to the current files; `None` without a
    /// certificate.
    pub fn left(&self) -> Option<Duration> {
        let until = u64::try_from(self.current().until?).unwrap_or(0);
        Some(Duration::from_secs(until.saturating_sub(UnixTime::now().as_secs())))
    }

    /// Returns true if the own certificate is for the host of `host:port`.
    pub fn is_valid_for(&self, address: &str) -> bool {
        let current = self.current();
        let own = current.certificate.as_ref().and_then(|own| ParsedCertificate::try_from(own).ok());
        let name = ServerName::try_from(host_of(address)).ok();
        own.zip(name).is_some_and(|(own, name)| verify_server_name(&own, &name).is_ok())
    }

    /// Reads changed files now, instead of at the next connection.
    ///
    /// # Errors
    /// The reason why the previous files stay in use.
    pub fn reload(&self) -> Result<(), String> {
        self.current();
        self.now.lock().complaint.clone().map_or(Ok(()), Err)
    }

    /// Returns the current files. If they cannot be used, logs a warning and returns the previous ones.
    fn current(&self) -> Arc<Loaded> {
        let mut now = self.now.lock();
        if now.loaded.stamps.iter().all(|(path, stamp)| stamp.still_holds(path)) {
            now.complaint = None;
            return Arc::clone(&now.loaded);
        }
        let before = now.loaded.holder.as_ref().map(|holder| holder.role);
        match Loaded::read(&self.files) {
            Ok(loaded) if loaded.holder.as_ref().map(|holder| holder.role) == before => {
                // Files that were written a moment ago are read again, although they are the same.
                if loaded.until != now.loaded.until {
                    tracing::warn!(
                        until = loaded.until,
                        "certificates have changed: the new ones are used from now on"
                    );
                }
                *now = Now { loaded: Arc::new(loaded), complaint: None };
            }
            refused => {
                let why = refused.err().map_or_else(
                    || format!("{}: the new certificate has another role", self.files.ca.display()),
                    |error| error.to_string(),
                );
                if now.complaint.as_ref() != Some(&why) {
                    tracing::warn!(%why, "cannot load the certificates again: the previous ones stay in use");
                    now.complaint = Some(why);
                }
            }
        }
        Arc::clone(&now.loaded)
    }

    /// Performs the server's side of a handshake. Returns the holder of the caller's certificate, if it presented one.
    /// Has no time limit: the caller can delay it.
    ///
    /// # Errors
    /// When the caller's certificate is not valid, or this side has none.
    pub async fn accept(&self, stream: TcpStream) -> io::Result<(TlsStream, Option<Holder>)> {
        let Some(acceptor) = self.current().acceptor.clone() else {
            return Err(io::Error::other("cannot accept connections without a certificate"));
        };
        let stream = acceptor.accept(stream).await.map_err(said)?;
        let holder = holder_of(stream.get_ref().1.peer_certificates())?;
        Ok((stream.into(), holder))
    }

    /// The other side would refuse a certificate that has expired since it was read, but with a less helpful message.
    fn check_own(&self, until: Option<i64>) -> io::Result<()> {
        let now = UnixTime::now().as_secs();
        let (Some((path, _)), Some(until)) = (&self.files.own, until) else { return Ok(()) };
        if u64::try_from(until).is_ok_and(|until| now <= until) {
            return Ok(());
        }
        let text = format!("{} has expired: create a new one with muster certs issue", path.display());
        Err(io::Error::new(io::ErrorKind::PermissionDenied, text))
    }

    /// Dials `host:port` and verifies that a coordinator answers.
    ///
    /// # Errors
    /// When there is no answer, or the other side is of another authority or is not a coordinator.
    pub async fn connect(&self, address: &str) -> io::Result<TlsStream> {
        self.connect_node(address).await.map(|(stream, _)| stream)
    }

    /// Does the same as [`Tls::connect`], and also returns the name of the node.
    ///
    /// # Errors
    /// Fails in the same cases as [`Tls::connect`].
    pub async fn connect_node(&self, address: &str) -> io::Result<(TlsStream, String)> {
        let host = host_of(address);
        let invalid = |error| io::Error::new(io::ErrorKind::InvalidInput, format!("{host}: {error}"));
        let name = ServerName::try_from(host.to_owned()).map_err(invalid)?;
        let current = self.current();
        self.check_own(current.until)?;
        let connector = current.connector.clone();
        let stream = TcpStream::connect(address).await?;
        stream.set_nodelay(true)?;
        let stream = connector.connect(name, stream).await.map_err(|error| {
            let text =
                format!("{error}: the server must be a coordinator with TLS and a certificate of the same authority");
            io::Error::new(error.kind(), text)
        })?;
        let holder = holder_of(stream.get_ref().1.peer_certificates())?;
        match holder {
            Some(Holder { role: CertificateRole::Node, name }) => Ok((stream.into(), name)),
            other => {
                let other = other.map_or_else(|| "without a role".to_owned(), |holder| format!("of {holder}"));
                let text = format!("{address} has a certificate {other}, not one of a node");
                Err(io::Error::new(io::ErrorKind::PermissionDenied, text))
            }
        }
    }
}

impl Loaded {
    fn read(files: &TlsFiles) -> Result<Self, TlsError> {
        #[expect(deprecated, reason = "ring has no post-quantum key exchange, but builds with a C compiler alone")]
        let provider = Arc::new(rustls::crypto::ring::default_provider());
        let mut stamps = Vec::new();
        let roots = Arc::new(roots(&files.ca, &mut stamps)?);
        let wrong = |path: &Path| {
            let path = path.to_owned();
            move |why: String| TlsError { path: path.clone(), why }
        };
        let verifier = WebPkiServerVerifier::builder_with_provider(roots.clone(), provider.clone()).build();
        let verifier = verifier.map_err(|error| wrong(&files.ca)(error.to_string()))?;
        let client = ClientConfig::builder_with_provider(provider.clone())
            .with_protocol_versions(&[&TLS13])
            .map_err(|error| wrong(&files.ca)(error.to_string()))?
            .with_webpki_verifier(verifier);
        let Some((certificate, key)) = &files.own else {
            let connector = connector(client.with_no_client_auth());
            return Ok(Self { stamps, acceptor: None, connector, holder: None, certificate: None, until: None });
        };
        let chain = chain(certificate, &mut stamps)?;
        let private = private_key(key, &mut stamps)?;
        let callers =
            WebPkiClientVerifier::builder_with_provider(roots, provider.clone()).allow_unauthenticated().build();
        let callers = callers.map_err(|error| wrong(&files.ca)(error.to_string()))?;
        let (own, between) = chain.split_first().ok_or_else(|| wrong(certificate)("it has no certificate".into()))?;
        callers.verify_client_cert(own, between, UnixTime::now()).map_err(|error| {
            wrong(certificate)(format!(
                "{error}, checked against the authority in {}: create a valid one with muster certs issue",
                files.ca.display()
            ))
        })?;
        let until = X509Certificate::from_der(own).map(|(_, own)| own.validity().not_after.timestamp());
        let until = Some(until.map_err(|error| wrong(certificate)(error.to_string()))?);
        let holder = holder_of(Some(&chain)).map_err(|error| wrong(certificate)(error.to_string()))?;
        let client = client.with_client_auth_cert(chain.clone(), private.clone_key());
        let other = |_| wrong(key)(format!("it is not the key of {}, or its type is unknown", certificate.display()));
        let client = client.map_err(other)?;
        let own = Some(own.clone());
        let acceptor = acceptor(provider, callers, chain, private).map_err(other)?;
        Ok(Self { stamps, acceptor: Some(acceptor), connector: connector(client), holder, certificate: own, until })
    }
}

fn host_of(address: &str) -> &str {
    address.rsplit_once(':').map_or(address, |(host, _)| host).trim_matches(['[', ']'])
}

fn connector(mut config: ClientConfig) -> TlsConnector {
    // Without resumption, the current files decide about every connection.
    config.resumption = Resumption::disabled();
    config.alpn_protocols = vec![b"h2".to_vec()];
    TlsConnector::from(Arc::new(config))
}

fn acceptor(
    provider: Arc<CryptoProvider>,
    callers: Arc<dyn ClientCertVerifier>,
    chain: Vec<CertificateDer<'static>>,
    key: PrivateKeyDer<'static>,
) -> Result<TlsAcceptor, rustls::Error> {
    let config = ServerConfig::builder_with_provider(provider).with_protocol_versions(&[&TLS13])?;
    let mut config = config.with_client_cert_verifier(callers).with_single_cert(chain, key)?;
    config.session_storage = Arc::new(NoServerSessionStorage {});
    config.send_tls13_tickets = 0;
    config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
    Ok(TlsAcceptor::from(Arc::new(config)))
}

fn read(path: &Path, stamps: &mut Vec<(PathBuf, Stamp)>, is_private: bool) -> Result<Vec<u8>, TlsError> {
    let read = stamp::read(path, PEM_FILE_BYTES_MAX).and_then(|(bytes, metadata, stamp)| {
        if is_private {
            stamp::check_private(path, &metadata)?;
        }
        stamps.push((path.to_owned(), stamp));
        Ok(bytes)
    });
    read.map_err(|error| TlsError { path: path.to_owned(), why: error.to_string() })
}

fn chain(path: &Path, stamps: &mut Vec<(PathBuf, Stamp)>) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    let bytes = read(path, stamps, false)?;
    pem::certificates(bytes).map_err(|why| TlsError { path: path.to_owned(), why })
}

fn roots(path: &Path, stamps: &mut Vec<(PathBuf, Stamp)>) -> Result<RootCertStore, TlsError> {
    let mut roots = RootCertStore::empty();
    for certificate in chain(path, stamps)? {
        roots.add(certificate).map_err(|error| TlsError { path: path.to_owned(), why: error.to_string() })?;
    }
    Ok(roots)
}

fn private_key(path: &Path, stamps: &mut Vec<(PathBuf, Stamp)>) -> Result<PrivateKeyDer<'static>, TlsError> {
    let bytes = read(path, stamps, true)?;
    pem::private_key(bytes).map_err(|why| TlsError { path: path.to_owned(), why })
}

/// Explains the problem with a caller's certificate, if that is why the connection failed.
fn said(error: io::Error) -> io::Error {
    match error.get_ref().and_then(|inner| inner.downcast_ref::<rustls::Error>()) {
        Some(rustls::Error::InvalidCertificate(why)) => {
            let text = format!("the caller's certificate is refused: {why}");
            io::Error::new(io::ErrorKind::PermissionDenied, text)
        }
        _ => error,
    }
}

/// Returns the holder of a certificate that the handshake has checked. A certificate without a role identifies no
/// holder.
fn holder_of(chain: Option<&[CertificateDer<'_>]>) -> io::Result<Option<Holder>> {
    let Some(certificate) = chain.and_then(<[_]>::first) else { return Ok(None) };
    let invalid = |why: String| io::Error::new(io::ErrorKind::InvalidData, why);
    let (_, certificate) = X509Certificate::from_der(certificate).map_err(|error| invalid(error.to_string()))?;
    let names = certificate.subject_alternative_name().map_err(|error| invalid(error.to_string()))?;
    let uris = names.iter().flat_map(|names| &names.value.general_names).filter_map(|name| match name {
        GeneralName::URI(uri) => Some(*uri),
        _ => None,
    });
    let mut holders = uris.filter_map(Holder::of_uri);
    match (holders.next(), holders.next()) {
        (Some(_), Some(_)) => Err(invalid("the certificate has two roles".to_owned())),
        (holder, _) => Ok(holder),
    }
}
