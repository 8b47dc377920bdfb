//! Finds a working coordinator when the current one is late with an answer. A leader that is stopped or cut off closes
//! no stream, and keepalives need seconds. `/readyz` succeeds only on a node that has a working leader.

use std::time::Duration;

use futures::FutureExt;
use futures::future::select_ok;
use tokio::time::sleep;
use tonic::body::Body;
use tonic::codegen::{Service, http};
use tonic::transport::Channel;

use crate::limits::{ANSWER_LATE_MS, PROBE_OTHERS_MS, PROBE_ROUND_MS};

/// Resolves with the index of a coordinator that is ready while the current one is not. Drop it when the answer arrives.
pub(super) async fn better_coordinator(channels: Vec<Channel>, current: usize) -> usize {
    sleep(Duration::from_millis(ANSWER_LATE_MS)).await;
    loop {
        // A probe that begins before the election may hang on the old leader, so later ones do not wait for it.
        let others = (0..channels.len()).filter(|at| *at != current).flat_map(|at| PROBE_OTHERS_MS.map(|ms| (at, ms)));
        let probes = [(current, 0)].into_iter().chain(others).map(|(at, ms)| {
            let channel = channels[at].clone();
            sleep(Duration::from_millis(ms))
                .then(move |()| is_ready(channel))
                .map(move |ready| ready.then_some(at).ok_or(()))
                .boxed()
        });
        let round_ends = tokio::time::Instant::now() + Duration::from_millis(PROBE_ROUND_MS);
        let first = select_ok(probes).map(|ready| ready.map(|(at, _)| at));
        match tokio::time::timeout_at(round_ends, first).await {
            Ok(Ok(at)) if at != current => return at,
            _ => tokio::time::sleep_until(round_ends).await,
        }
    }
}

async fn is_ready(mut channel: Channel) -> bool {
    let request = http::Request::get("/readyz").body(Body::empty()).expect("the path is valid");
    std::future::poll_fn(|context| channel.poll_ready(context)).await.is_ok()
        && channel.call(request).await.is_ok_and(|response| response.status().is_success())
}
