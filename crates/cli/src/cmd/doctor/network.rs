//! Checks the certificate, the port, names, and the way to each coordinator. Needs no token.

use std::error::Error;
use std::io;
use std::net::SocketAddr;
use std::time::{Duration, Instant, SystemTime};

use muster_client::{Access, channel_tcp};
use muster_coordinator::limits::CERTIFICATE_WARNING_DAYS;
use muster_identity::Tls;
use tokio::net::{TcpListener, lookup_host};
use tokio::time::timeout;
use tonic::body::Body;
use tonic::codegen::{Service, http};
use tonic::transport::Channel;

use super::check::{Check, Verdict};
use super::limits::{LATENCY_MAX, PATIENCE, ROUND_TRIPS, SKEW_MAX};

/// Checks this process's own certificate, if it has one.
pub(super) fn certificate(tls: &Tls, address: Option<&str>) -> Option<Check> {
    let days = tls.left()?.as_secs() / (24 * 3_600);
    if let Some(address) = address.filter(|address| !tls.is_valid_for(address)) {
        let text = format!("not valid for the host of {address}: create one with muster certs issue --host HOST");
        return Some(Verdict::Failed.of("certificate", text));
    }
    let check = Verdict::Ok.of("certificate", format!("matches its key and authority, and expires in {days} days"));
    Some(check.warn_if(days < CERTIFICATE_WARNING_DAYS, "create a new one with muster certs issue"))
}

/// Checks that the port is free, or that a coordinator answers at the node's own address.
pub(super) async fn port(listen: SocketAddr, own: Option<&str>, access: &Access) -> Check {
    match TcpListener::bind(listen).await {
        Ok(_) => return Verdict::Ok.of("port", format!("{listen} is free; the coordinator does not run")),
        Err(error) if error.kind() == io::ErrorKind::AddrInUse => {}
        Err(error) => return Verdict::Failed.of("port", format!("cannot listen on {listen}: {error}; change listen")),
    }
    let Some(own) = own else {
        return Verdict::Unknown.of("port", format!("{listen} is in use: set advertise to check what answers there"));
    };
    match probe(own, access).await {
        Ok(answer) => {
            Verdict::Ok.of("port", format!("a coordinator answers at {own}")).warn_if(!answer.is_ready, NOT_READY)
        }
        Err(error) => {
            let advice = "stop the other program, or change listen";
            Verdict::Failed
                .of("port", format!("{listen} is in use, but no coordinator answers at {own}: {error}; {advice}"))
        }
    }
}

pub(super) async fn name(address: &str) -> Check {
    match timeout(PATIENCE, lookup_host(address)).await.unwrap_or_else(|late| Err(late.into())) {
        Ok(found) => {
            let found: Vec<_> = found.map(|found| found.ip().to_string()).collect();
            Verdict::Ok.of("name", format!("{address} resolves to {}", found.join(", ")))
        }
        Err(error) => {
            Verdict::Failed.of("name", format!("cannot resolve {address}: {error}; add it to DNS or /etc/hosts"))
        }
    }
}

pub(super) async fn peers(addresses: impl Iterator<Item = &str>, access: &Access) -> Vec<Check> {
    futures::future::join_all(addresses.map(|address| peer(address, access))).await.into_iter().flatten().collect()
}

async fn peer(address: &str, access: &Access) -> Vec<Check> {
    let name = name(address).await;
    if name.verdict != Verdict::Ok {
        return vec![name];
    }
    match probe(address, access).await {
        Ok(answer) => std::iter::once(name).chain(judge(address, &answer)).collect(),
        Err(error) if error.kind() == io::ErrorKind::ConnectionRefused => {
            let text = format!("nothing listens on {address}: start that coordinator, and check again");
            vec![name, Verdict::Unknown.of("peer", text)]
        }
        Err(error) => {
            let text = format!("no coordinator answers at {address}: {error}; check the firewall and --tls-ca");
            vec![name, Verdict::Failed.of("peer", text)]
        }
    }
}

const NOT_READY: &str = "it is not ready; muster nodes shows why";

struct Answer {
    round_trip: Duration,
    skew: Option<Duration>,
    is_ready: bool,
}

fn judge(address: &str, answer: &Answer) -> [Check; 2] {
    let peer = Verdict::Ok
        .of("peer", format!("a round trip to {address} takes {:.1?}", answer.round_trip))
        .warn_if(answer.round_trip > LATENCY_MAX, "writes and failover are slow at this distance")
        .warn_if(!answer.is_ready, NOT_READY);
    let clock = match answer.skew {
        None => Verdict::Unknown.of("clock", format!("{address} does not report its time")),
        Some(skew) if skew > SKEW_MAX => Verdict::Warning
            .of("clock", format!("{address} differs by {} s: enable NTP on both machines", skew.as_secs())),
        Some(_) => Verdict::Ok.of("clock", format!("{address} agrees within {} s", SKEW_MAX.as_secs())),
    };
    [peer, clock]
}

async fn probe(address: &str, access: &Access) -> io::Result<Answer> {
    let mut channel = channel_tcp(address, access).map_err(io::Error::other)?;
    // This request also opens the connection, so it is not timed.
    let is_ready = get(&mut channel, "/readyz").await?.status().is_success();
    let (mut times, mut skew) = (Vec::new(), None);
    for _ in 0..ROUND_TRIPS {
        let began = Instant::now();
        let page = get(&mut channel, "/livez").await?;
        times.push(began.elapsed());
        if !page.status().is_success() {
            return Err(io::Error::other(format!("/livez returns {}", page.status())));
        }
        let date = page.headers().get(http::header::DATE).and_then(|date| date.to_str().ok());
        let date = date.and_then(|date| httpdate::parse_http_date(date).ok());
        skew = date.map(|date| SystemTime::now().duration_since(date).unwrap_or_else(|ahead| ahead.duration()));
    }
    times.sort();
    Ok(Answer { round_trip: times[ROUND_TRIPS / 2], skew, is_ready })
}

async fn get(channel: &mut Channel, path: &str) -> io::Result<http::Response<Body>> {
    let request = http::Request::get(path).body(Body::empty()).map_err(io::Error::other)?;
    let answer = async {
        std::future::poll_fn(|context| channel.poll_ready(context)).await?;
        channel.call(request).await
    };
    timeout(PATIENCE, answer).await?.map_err(|error| root_cause(&error))
}

/// Returns the innermost error, because the outer ones only say "transport error".
fn root_cause(error: &(dyn Error + 'static)) -> io::Error {
    match error.source() {
        Some(source) => root_cause(source),
        None => io::Error::new(error.downcast_ref().map_or(io::ErrorKind::Other, io::Error::kind), error.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn far_skewed_or_unready_peer_warns() {
        let good = Answer { round_trip: LATENCY_MAX, skew: Some(SKEW_MAX), is_ready: true };
        let verdicts = |answer| judge("n:1", &answer).map(|check| check.verdict);
        assert_eq!(verdicts(Answer { round_trip: 2 * LATENCY_MAX, ..good }), [Verdict::Warning, Verdict::Ok]);
        assert_eq!(verdicts(Answer { skew: Some(2 * SKEW_MAX), ..good }), [Verdict::Ok, Verdict::Warning]);
        assert_eq!(verdicts(Answer { skew: None, is_ready: false, ..good }), [Verdict::Warning, Verdict::Unknown]);
    }
}
