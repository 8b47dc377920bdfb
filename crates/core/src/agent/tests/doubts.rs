//! Failures that wait for a check.

use super::*;

/// Returns an agent with one slot and all the tests that it wants, of which the first is doubtful.
fn doubting() -> (Agent, Vec<Action>) {
    let mut agent = working(1, 100);
    let contexts = vec![RunContext { run: 1, ..Default::default() }];
    let test = |token| Lease { item: format!("{token}.py::t"), ..lease(token) };
    say(&mut agent, 0, Said::Leases(Leases { contexts, leases: (1..=3).map(test).collect() }));
    feed(&mut agent, 0, Input::Started { token: 1 });
    let actions = feed(&mut agent, STARTED_DELAY_MS, Input::Doubtful { token: 1, wall_us: 7 });
    (agent, actions)
}

#[test]
fn doubtful_attempt_makes_room_for_a_lease() {
    let (_, actions) = doubting();
    let asks = |action: &Action| matches!(action, Action::Send(Kind::Credits(credits)) if credits.leases == 1);
    assert!(actions.iter().any(asks), "{actions:?}");
}

#[test]
fn new_coordinator_learns_of_a_doubt() {
    let (mut agent, first) = doubting();
    feed(&mut agent, STARTED_DELAY_MS, Input::Connected);
    for actions in [first, say(&mut agent, STARTED_DELAY_MS, welcome(SESSION))] {
        let tells = |action: &Action| matches!(action, Action::Send(Kind::Started(told)) if told.doubtful_us == [7]);
        assert!(actions.iter().any(tells), "{actions:?}");
    }
}
