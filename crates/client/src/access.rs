//! Connection settings for coordinators on the network: plain or TLS, and the token.

use std::sync::Arc;

use muster_identity::Tls;
use tonic::metadata::{Ascii, MetadataValue};
use tonic::service::Interceptor;
use tonic::{Request, Status};

use crate::error::ClientError;
use crate::seen::SeenIndex;

/// Credentials that a client presents, and the log position that it has seen. The default is no credentials, over plain
/// connections.
#[derive(Clone, Debug, Default)]
pub struct Access {
    tls: Option<Arc<Tls>>,
    pub(crate) authorize: Authorize,
    pub(crate) seen: SeenIndex,
}

impl Access {
    /// Creates access over TLS, with the certificate in `tls` if it has one, and with a token if there is one.
    ///
    /// # Errors
    /// When the token contains characters that are not allowed in a header.
    pub fn over_tls(tls: Arc<Tls>, token: Option<&str>) -> Result<Self, ClientError> {
        let header = |token: &str| {
            let mut value: MetadataValue<Ascii> = format!("bearer {token}").parse().ok()?;
            // Hides the token when a request is printed.
            value.set_sensitive(true);
            Some(value)
        };
        let bearer = match token {
            None => None,
            Some(token) => Some(header(token).ok_or(ClientError::Token)?),
        };
        Ok(Self { tls: Some(tls), authorize: Authorize(bearer), seen: SeenIndex::default() })
    }

    /// Returns the token as it is sent, if there is one. For callers that do not use this client to talk to
    /// coordinators.
    pub fn bearer(&self) -> Option<MetadataValue<Ascii>> {
        self.authorize.0.clone()
    }

    /// Returns the TLS settings if connections are encrypted.
    pub fn tls(&self) -> Option<&Arc<Tls>> {
        self.tls.as_ref()
    }
}

/// Adds the token to each call.
#[derive(Clone, Debug, Default)]
pub(crate) struct Authorize(Option<MetadataValue<Ascii>>);

impl Interceptor for Authorize {
    fn call(&mut self, mut request: Request<()>) -> Result<Request<()>, Status> {
        if let Some(bearer) = &self.0 {
            request.metadata_mut().insert("authorization", bearer.clone());
        }
        Ok(request)
    }
}
