//! Credits for test programs and classes that run whole.

use super::*;

#[test]
fn program_counts_as_one_task() {
    for (one_at_a_time, wanted) in [(false, 3), (true, 1)] {
        let mut agent = working(4, 4_000);
        let group = muster_proto::limits::WHOLE_GROUP_MIN;
        let test = |token| Lease { item: "p t".into(), batched: true, group, ..lease(token) };
        let runner = Some(muster_proto::v1::RunnerSpec { one_at_a_time, ..Default::default() });
        let contexts = vec![RunContext { run: 1, runner, ..Default::default() }];
        let actions = say(&mut agent, 0, Said::Leases(Leases { contexts, leases: (1..=2_000).map(test).collect() }));
        assert!(matches!(actions.last(), Some(Action::Send(Kind::Credits(credits))) if credits.leases == wanted));
    }
}

#[test]
fn large_program_leaves_room_for_other_slots() {
    let mut credits = super::super::credits::Credits::new(2, 10).with_program_leases(100);
    credits.received(&[Lease { batched: true, group: muster_proto::limits::WHOLE_GROUP_MIN, ..lease(1) }]);
    let work = super::super::credits::Waiting { deep: 49, ..Default::default() };
    assert_eq!(credits.ask(50, 0, &work, false), Some(1));
}

#[test]
fn large_classes_leave_room_for_other_slots() {
    for (inputs, wanted) in [(vec![Input::Prepares], 2_048), (vec![], 6)] {
        let hello = RegisterWorker { slots: 4, leases_max: 4_096, program_leases_max: 65_536, ..Default::default() };
        let mut agent = Agent::new(hello);
        for input in inputs.into_iter().chain([Input::Connected, Input::Message(welcome(SESSION)), Input::KeeperReady])
        {
            feed(&mut agent, 0, input);
        }
        let group = |token| muster_proto::limits::WHOLE_GROUP_MIN + u32::from(token > 3_000);
        let leases = (1..=6_000).map(|token| Lease { item: "a.py::t".into(), group: group(token), ..lease(token) });
        let contexts = vec![RunContext { run: 1, ..Default::default() }];
        let actions = say(&mut agent, 0, Said::Leases(Leases { contexts, leases: leases.collect() }));
        assert!(matches!(actions.last(), Some(Action::Send(Kind::Credits(credits))) if credits.leases == wanted));
    }
}
