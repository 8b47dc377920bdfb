//! Lists every API method once, with its permitted callers, the node that answers, and its importance under overload.
//! Methods that are not listed are refused to every caller.

use muster_identity::Role;

/// Node that answers calls of a method.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Route {
    /// The node that receives the request, from its own state.
    Here,
    /// The node that receives the request, once it has caught up with the leader.
    Read,
    /// The leader, which knows which workers have a stream. Any node can answer a caller that accepts a stale answer.
    Streams,
    /// The leader; the request can be repeated.
    Leader,
    /// The leader; the request is a stream.
    Stream,
}

/// Importance of a method to the cluster under overload.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Weight {
    /// Begins a run.
    Submission,
    /// Adds tasks to a run.
    Addition,
    /// Makes another change that can wait.
    Change,
    /// Must work under overload, because it ends work, repairs something or only reads. Uploaded files are checked as
    /// they arrive.
    Vital,
}

/// One method.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Method {
    pub(crate) path: &'static str,
    /// Minimum role of the caller.
    pub(crate) role: Role,
    pub(crate) route: Route,
    pub(crate) weight: Weight,
    /// True if nodes also call this method on other nodes, in their own name.
    pub(crate) of_nodes: bool,
}

impl Method {
    /// Returns true if the request is a stream of messages.
    pub(crate) fn takes_stream(&self) -> bool {
        self.route == Route::Stream || self.path == "/muster.v1.Blobs/Put"
    }
}

const fn method(path: &'static str, role: Role, route: Route, weight: Weight) -> Method {
    Method { path, role, route, weight, of_nodes: false }
}

/// Creates a method that nodes also call on other nodes. Such methods copy blobs, check that enough copies exist, and
/// compare the states of all nodes.
const fn also_of_nodes(path: &'static str, role: Role) -> Method {
    Method { of_nodes: true, ..method(path, role, Route::Here, Weight::Vital) }
}

/// All of them.
pub(crate) const METHODS: &[Method] = &[
    method("/muster.v1.Runs/Open", Role::Submit, Route::Leader, Weight::Submission),
    method("/muster.v1.Runs/Add", Role::Submit, Route::Leader, Weight::Addition),
    method("/muster.v1.Runs/AddStream", Role::Submit, Route::Stream, Weight::Addition),
    method("/muster.v1.Runs/Seal", Role::Submit, Route::Leader, Weight::Change),
    method("/muster.v1.Runs/Cancel", Role::Submit, Route::Leader, Weight::Vital),
    method("/muster.v1.Runs/SetEnd", Role::Submit, Route::Leader, Weight::Change),
    method("/muster.v1.Runs/Get", Role::Read, Route::Read, Weight::Vital),
    method("/muster.v1.Runs/List", Role::Read, Route::Read, Weight::Vital),
    method("/muster.v1.Runs/Tasks", Role::Read, Route::Read, Weight::Vital),
    method("/muster.v1.Runs/Watch", Role::Read, Route::Leader, Weight::Vital),
    method("/muster.v1.Runs/Output", Role::Read, Route::Leader, Weight::Vital),
    method("/muster.v1.Runs/Why", Role::Read, Route::Read, Weight::Vital),
    method("/muster.v1.Runs/Workers", Role::Read, Route::Streams, Weight::Vital),
    method("/muster.v1.Runs/Status", Role::Read, Route::Here, Weight::Vital),
    method("/muster.v1.Runs/Drain", Role::Admin, Route::Leader, Weight::Change),
    method("/muster.v1.Runs/Quarantine", Role::Admin, Route::Leader, Weight::Change),
    method("/muster.v1.Runs/Tenants", Role::Read, Route::Read, Weight::Vital),
    method("/muster.v1.Runs/SetTenant", Role::Admin, Route::Leader, Weight::Change),
    method("/muster.v1.Cluster/Nodes", Role::Read, Route::Here, Weight::Vital),
    also_of_nodes("/muster.v1.Cluster/Checksum", Role::Read),
    method("/muster.v1.Cluster/Change", Role::Admin, Route::Leader, Weight::Vital),
    method("/muster.v1.Cluster/Tokens", Role::Admin, Route::Leader, Weight::Vital),
    method("/muster.v1.Cluster/SetToken", Role::Admin, Route::Leader, Weight::Change),
    method("/muster.v1.Workers/Session", Role::Worker, Route::Stream, Weight::Vital),
    method("/muster.v1.Workers/Fetch", Role::Worker, Route::Here, Weight::Vital),
    also_of_nodes("/muster.v1.Blobs/Missing", Role::Submit),
    also_of_nodes("/muster.v1.Blobs/Put", Role::Submit),
    also_of_nodes("/muster.v1.Blobs/Get", Role::Read),
    also_of_nodes("/muster.v1.Blobs/Collect", Role::Admin),
    method("/muster.v1.Backups/Get", Role::Read, Route::Read, Weight::Vital),
    method("/muster.v1.Backups/Export", Role::Admin, Route::Here, Weight::Vital),
    also_of_nodes("/muster.v1.Backups/Take", Role::Admin),
    method("/muster.v1.Backups/Schedule", Role::Admin, Route::Leader, Weight::Change),
    method("/muster.v1.Backups/Record", Role::Admin, Route::Leader, Weight::Change),
    method("/muster.v1.Restarts/Check", Role::Admin, Route::Here, Weight::Vital),
    method("/muster.v1.Restarts/Node", Role::Admin, Route::Here, Weight::Vital),
    also_of_nodes("/muster.v1.Restarts/Stays", Role::Read),
    method("/muster.v1.Restarts/Halt", Role::Admin, Route::Here, Weight::Vital),
    method("/muster.v1.Restarts/Worker", Role::Admin, Route::Leader, Weight::Change),
];

/// Returns the method with this path.
pub(crate) fn find(path: &str) -> Option<&'static Method> {
    METHODS.iter().find(|method| method.path == path)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Every method of every service, from the service descriptions.
    const DESCRIBED: &[&str] = include!(concat!(env!("OUT_DIR"), "/methods.rs"));

    #[test]
    fn method_table_matches_the_services() {
        assert!(DESCRIBED.len() > 10, "{DESCRIBED:?}");
        let paths: Vec<&str> = METHODS.iter().map(|method| method.path).collect();
        for path in DESCRIBED {
            assert_eq!(paths.iter().filter(|here| here == &path).count(), 1, "{path}: say who may call it");
        }
        assert_eq!(paths.len(), DESCRIBED.len());
    }

    #[test]
    fn full_leader_admits_no_new_work() {
        // Even under overload, users can end a run, replace a node and remove a file.
        let frees = ["/muster.v1.Runs/Cancel", "/muster.v1.Cluster/Change", "/muster.v1.Blobs/Collect"];
        for method in METHODS.iter().filter(|method| method.route == Route::Leader && method.weight == Weight::Vital) {
            let reads = matches!(method.path.rsplit('/').next(), Some("Watch" | "Output" | "Tokens"));
            assert!(reads || frees.contains(&method.path), "{}", method.path);
        }
    }
}
