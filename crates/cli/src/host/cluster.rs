//! A cluster that the user named: the addresses of its coordinators, and a connection to any one that answers.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use muster_client::limits::CONNECT_NEXT_MS;
use muster_client::{Access, Breaker, Client, ClientError, channel_tcp};
use muster_input::setting;
use parking_lot::Mutex;
use tonic::transport::Channel;

use crate::exit_code::Failure;
use crate::limits::ENDPOINTS_MAX;

/// Addresses of coordinators. Each of them accepts any request. If one fails, the next one is used.
#[derive(Debug)]
pub(crate) struct Endpoints {
    addresses: Vec<String>,
    access: Access,
    preferred: AtomicUsize,
    breakers: Mutex<Vec<Breaker>>,
}

impl Endpoints {
    /// Parses `URL,URL`; see [`address`].
    ///
    /// # Errors
    /// A usage error that names the invalid part.
    pub(crate) fn parse(option: &str, text: &str, access: Access) -> Result<Arc<Self>, Failure> {
        let encrypted = access.tls().is_some();
        let parts = text.split(',').map(str::trim).filter(|part| !part.is_empty());
        let addresses: Result<Vec<String>, Failure> = parts.map(|part| address(option, part, encrypted)).collect();
        let addresses = addresses?;
        if addresses.is_empty() || addresses.len() > ENDPOINTS_MAX {
            let count = addresses.len();
            return Err(Failure::usage(format!(
                "{option} names {count} coordinators: must be from 1 to {ENDPOINTS_MAX}"
            )));
        }
        let breakers = Mutex::new(vec![Breaker::default(); addresses.len()]);
        Ok(Arc::new(Self { addresses, access, preferred: AtomicUsize::new(0), breakers }))
    }

    /// All of them.
    pub(crate) fn addresses(&self) -> &[String] {
        &self.addresses
    }

    /// Returns channels to all coordinators. They connect on first use.
    ///
    /// # Errors
    /// When an address is invalid.
    pub(crate) fn channels(&self) -> Result<Vec<Channel>, ClientError> {
        self.addresses.iter().map(|address| channel_tcp(address, &self.access)).collect()
    }

    /// Connects to one coordinator of the same cluster, even if the user did not name it.
    ///
    /// # Errors
    /// The reason why the coordinator does not answer.
    pub(crate) async fn connect_to(&self, address: &str) -> Result<Client, ClientError> {
        Client::connect_tcp(address, &self.access).await
    }

    /// Returns the scheme of the addresses, for display.
    pub(crate) fn scheme(&self) -> &'static str {
        if self.access.tls().is_some() { "https" } else { "http" }
    }

    /// Returns the URL of the coordinator that is asked first.
    pub(crate) fn site(&self) -> String {
        format!("{}://{}", self.scheme(), self.addresses[self.preferred.load(Ordering::Relaxed) % self.addresses.len()])
    }

    /// Records that the last used coordinator did not complete a request. Returns true if another one is used next.
    /// Returns false for an overload, because then all coordinators are overloaded.
    pub(crate) fn refused(&self, error: &ClientError) -> bool {
        if error.is_overload() {
            return false;
        }
        let used = self.preferred.fetch_add(1, Ordering::Relaxed) % self.addresses.len();
        // A coordinator that says when to try again is healthy.
        if error.pushback().is_none() {
            self.breakers.lock()[used].failed(Instant::now());
        }
        true
    }

    /// Connects to the first coordinator that answers. While a slow one has not accepted yet, others are tried too.
    /// Coordinators that failed repeatedly come last.
    ///
    /// # Errors
    /// The reasons why none of them answered.
    pub(crate) async fn connect(&self) -> Result<Client, ClientError> {
        let mut waiting = self.order(Instant::now()).into_iter();
        let mut dialling = FuturesUnordered::new();
        let mut refused = Vec::new();
        loop {
            match waiting.next() {
                Some(at) => dialling.push(self.dial(at)),
                None if dialling.is_empty() => break,
                None => {}
            }
            let patience = Duration::from_millis(CONNECT_NEXT_MS);
            let answered = match waiting.len() {
                0 => dialling.next().await,
                _ => tokio::time::timeout(patience, dialling.next()).await.unwrap_or(None),
            };
            match answered {
                Some((at, Ok(client))) => {
                    self.preferred.store(at, Ordering::Relaxed);
                    return Ok(client);
                }
                Some((at, Err(error))) => refused.push((at, error)),
                None => {}
            }
        }
        Err(nobody_answers(refused, &self.addresses))
    }

    /// Sends a request to one coordinator after another, as long as the error may concern only that coordinator. For
    /// example, one may not know the leader.
    ///
    /// # Errors
    /// The error of the last coordinator.
    pub(crate) async fn ask<T>(
        &self,
        question: impl AsyncFn(Client) -> Result<T, ClientError>,
    ) -> Result<T, ClientError> {
        for _ in 1..self.addresses.len() {
            match question(self.connect().await?).await {
                Err(error) if error.may_differ_elsewhere() => drop(self.refused(&error)),
                answered => return answered,
            }
        }
        question(self.connect().await?).await
    }

    /// Returns the indexes of all coordinators, in the order in which they are dialled.
    fn order(&self, now: Instant) -> Vec<usize> {
        let (first, count) = (self.preferred.load(Ordering::Relaxed), self.addresses.len());
        let mut order: Vec<usize> = (0..count).map(|turn| (first + turn) % count).collect();
        let breakers = self.breakers.lock();
        order.sort_by_key(|at| breakers[*at].circuit(now));
        order
    }

    async fn dial(&self, at: usize) -> (usize, Result<Client, ClientError>) {
        let client = self.connect_to(&self.addresses[at]).await;
        if client.is_err() {
            self.breakers.lock()[at].failed(Instant::now());
        }
        (at, client)
    }

    /// Records that the last used coordinator completed a request.
    pub(crate) fn answered(&self) {
        let used = self.preferred.load(Ordering::Relaxed) % self.addresses.len();
        self.breakers.lock()[used].succeeded();
    }
}

/// Returns `host:port` for `[http://]host:port[/]`, or for `https://...` if connections are encrypted.
///
/// # Errors
/// A usage error for any other text, and for a scheme that does not match the connection.
pub(crate) fn address(option: &str, text: &str, encrypted: bool) -> Result<String, Failure> {
    let text = &setting::text(text).map_err(|why| Failure::usage(format!("{option} {why}")))?;
    let wrong = |why: &str| Failure::usage(format!("{option} {text}: {why}; write it as host:port"));
    let (scheme, plain) = text.split_once("://").unwrap_or(("", text));
    let plain = match (scheme.to_ascii_lowercase().as_str(), encrypted) {
        ("", _) | ("http", false) | ("https", true) => plain,
        ("https", false) => {
            return Err(wrong("TLS needs --tls-ca FILE, the authority of the coordinators' certificates"));
        }
        ("http", true) => return Err(wrong("--tls-ca encrypts connections: use https")),
        _ => return Err(wrong("unknown scheme")),
    };
    let plain = plain.strip_suffix('/').unwrap_or(plain);
    let Some((host, port)) = plain.rsplit_once(':') else { return Err(wrong("the port is missing")) };
    if host.is_empty() || host.contains(['/', '@', ' ']) || (host.contains(':') && !host.starts_with('[')) {
        return Err(wrong("invalid host"));
    }
    match port.parse::<u16>() {
        Ok(port) if port > 0 => Ok(plain.to_owned()),
        _ => Err(wrong("invalid port")),
    }
}

/// Combines the errors of all addresses into one, because they often have the same reason.
fn nobody_answers(mut refused: Vec<(usize, ClientError)>, addresses: &[String]) -> ClientError {
    if refused.len() == 1 {
        return refused.remove(0).1;
    }
    refused.sort_by_key(|(at, _)| *at);
    let reasons: Vec<String> = refused
        .iter()
        .map(|(_, error)| match error {
            ClientError::Connect { source, .. } => source.to_string(),
            other => other.to_string(),
        })
        .collect();
    let source = match reasons.first() {
        Some(first) if reasons.iter().all(|reason| reason == first) => first.clone(),
        _ => refused
            .iter()
            .zip(&reasons)
            .map(|((at, _), why)| format!("{why} ({})", addresses[*at]))
            .collect::<Vec<_>>()
            .join(", "),
    };
    ClientError::Connect { endpoint: addresses.join(", "), source: source.into() }
}

#[cfg(test)]
mod tests {
    use muster_client::Circuit;
    use muster_client::limits::{ENDPOINT_FAILURES_MAX, ENDPOINT_OPEN_MS};
    use muster_proto::{RETRY_ELSEWHERE, RETRY_PUSHBACK};
    use tonic::Status;

    use super::*;

    fn three() -> Arc<Endpoints> {
        Endpoints::parse("--cluster", "a:1,b:1,c:1", Access::default()).expect("three addresses")
    }

    /// Builds the error of a failed call, with these keys in the status metadata.
    fn error(mut status: Status, beside: &[&'static str]) -> ClientError {
        for key in beside {
            status.metadata_mut().insert(*key, "1000".parse().expect("a value"));
        }
        ClientError::Call { endpoint: "a:1".into(), asked: "open run r".into(), status: Box::new(status) }
    }

    /// Marks a coordinator as the last used one.
    fn used(endpoints: &Endpoints, at: usize) {
        endpoints.preferred.store(at, Ordering::Relaxed);
    }

    #[test]
    fn overload_retry_carries_no_penalty() {
        let (endpoints, overload) = (three(), error(Status::resource_exhausted("busy"), &[RETRY_PUSHBACK]));
        for _ in 0..2 * ENDPOINT_FAILURES_MAX {
            assert!(!endpoints.refused(&overload));
        }
        assert_eq!(endpoints.order(Instant::now()), [0, 1, 2]);
        assert!(endpoints.breakers.lock().iter().all(|breaker| breaker.circuit(Instant::now()) == Circuit::Closed));
    }

    #[test]
    fn full_coordinator_gets_no_penalty() {
        let endpoints = three();
        let full = error(Status::resource_exhausted("no room"), &[RETRY_PUSHBACK, RETRY_ELSEWHERE]);
        for turn in 1..=3 * ENDPOINT_FAILURES_MAX as usize {
            assert!(endpoints.refused(&full));
            assert_eq!(endpoints.order(Instant::now())[0], turn % 3);
        }
        assert_eq!(endpoints.order(Instant::now()), [0, 1, 2]);
    }

    #[test]
    fn failing_coordinator_is_asked_last() {
        let (endpoints, broken) = (three(), error(Status::unavailable("gone"), &[]));
        for _ in 1..ENDPOINT_FAILURES_MAX {
            used(&endpoints, 0);
            assert!(endpoints.refused(&broken));
            assert_eq!(endpoints.order(Instant::now()), [1, 2, 0], "the next one is asked next");
        }
        used(&endpoints, 0);
        assert_eq!(endpoints.order(Instant::now()), [0, 1, 2], "it may have been a moment's failure");
        endpoints.refused(&broken);
        used(&endpoints, 0);
        let now = Instant::now();
        assert_eq!(endpoints.order(now), [1, 2, 0]);
        let opened = endpoints.breakers.lock()[0].clone();
        endpoints.breakers.lock()[1] = opened;
        let later = now + Duration::from_millis(ENDPOINT_OPEN_MS);
        endpoints.breakers.lock()[1].failed(later);
        assert_eq!(endpoints.order(later), [2, 0, 1], "well, half open, open");
        endpoints.answered();
        assert_eq!(endpoints.order(later), [0, 2, 1]);
    }

    #[test]
    fn address_scheme_is_optional() {
        for text in ["a.example:80", "http://a.example:80", "http://a.example:80/"] {
            assert_eq!(address("--cluster", text, false), Ok("a.example:80".to_owned()));
        }
        assert_eq!(address("--cluster", "https://a.example:80", true), Ok("a.example:80".to_owned()));
        assert!(
            address("--cluster", "http://a.example:80", true).is_err(),
            "nobody expects plain bytes to be encrypted"
        );
        assert_eq!(address("--cluster", "[::1]:80", false), Ok("[::1]:80".to_owned()));
    }

    #[test]
    fn invalid_address_error_names_option() {
        for text in ["a", "a:", "a:0", "a:99999", ":80", "http://a:80/x", "https://a:80", "u@a:80", "::1:80"] {
            let failure = address("--peers", text, false).expect_err(text);
            assert_eq!(failure.code, crate::exit_code::USAGE);
            assert!(failure.message.contains("--peers") && failure.message.contains("host:port"), "{failure}");
        }
    }

    #[test]
    fn shared_connection_error_shown_once() {
        let refused =
            |at: usize, why: &str| (at, ClientError::Connect { endpoint: "x".into(), source: why.to_owned().into() });
        let said = |refused: Vec<(usize, ClientError)>| nobody_answers(refused, &three().addresses).to_string();
        assert_eq!(said(vec![refused(0, "timed out")]), "cannot connect to the coordinator at x: timed out");
        assert_eq!(
            said(vec![refused(1, "refused"), refused(0, "refused")]),
            "cannot connect to the coordinator at a:1, b:1, c:1: refused"
        );
        assert_eq!(
            said(vec![refused(1, "timed out"), refused(0, "refused")]),
            "cannot connect to the coordinator at a:1, b:1, c:1: refused (a:1), timed out (b:1)"
        );
    }
}
