//! Halts a cluster that has two leaders in one term. Followers halt too, because a new leader could overwrite their logs.

use futures::future::join_all;
use muster_proto::v1::HaltRequest;

use super::repair::Workshop;
use super::trail;
use crate::limits::RECOVER_CHECK_MAX;
use crate::monitor::observation::Observation;

/// Halts the coordinators if the observation shows two leaders. Returns the outcome for each.
///
/// # Errors
/// Fails if the audit trail cannot be written.
pub(crate) async fn coordinators(
    workshop: &Workshop,
    seen: &Observation,
) -> Result<Vec<(&'static str, String)>, String> {
    // A daemon without repairs only watches.
    let Some((term, _)) = seen.two_leaders().filter(|_| workshop.config.repairs_per_hour > 0) else {
        return Ok(Vec::new());
    };
    trail::append(workshop.dir(), "halt", "begun", &format!("two coordinators lead in term {term}"))?;
    let nodes =
        seen.nodes.iter().filter(|node| !node.answer.as_ref().is_ok_and(|it| it.nodes.cluster != seen.cluster()));
    let asked = nodes.map(async |node| {
        let request = HaltRequest { cluster: seen.cluster().to_owned(), term };
        let halted = async { workshop.endpoints.connect_to(&node.address).await?.halt_node(request).await };
        let who = format!("{} at {}", node.name, node.address);
        match tokio::time::timeout(RECOVER_CHECK_MAX, halted).await {
            Ok(Ok(())) => ("done", format!("{who} is halted")),
            Ok(Err(error)) => ("failed", format!("stop {who} yourself: {error}")),
            Err(_) => ("failed", format!("stop {who} yourself: it does not answer")),
        }
    });
    let outcomes = join_all(asked).await;
    outcomes.iter().try_for_each(|(step, text)| trail::append(workshop.dir(), "halt", step, text))?;
    Ok(outcomes)
}
