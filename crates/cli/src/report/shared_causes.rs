//! Shows a cause once in the terminal, however many tasks it fails.

use muster_proto::v1::TaskRow;
use muster_report::causes::{Causes, Group};
use muster_report::limits::CAUSE_EXAMPLES_MAX;

use super::failure;
use super::hints::Hints;
use super::text::thousands;
use crate::style::Style;

/// Returns the short text for a failure whose cause was shown before; `None` for the first one of its group.
pub(super) fn repeated(row: &TaskRow, group: &Group, style: Style) -> Option<String> {
    let first = group.examples.first().filter(|_| group.count > 1)?.index;
    let named = || format!("{}        same cause as task {first} · task {}\n", failure::title(row, style), row.index);
    Some(if group.count <= CAUSE_EXAMPLES_MAX as u64 { named() } else { String::new() })
}

/// Lists the causes of more than one failure.
pub(super) fn summary(causes: &Causes, hints: &Hints, style: Style) -> String {
    let block = |group: &&Group| {
        let quarantined = if group.quarantined { " (quarantined)" } else { "" };
        let count = style.bold(&format!("{} {}{quarantined}", thousands(group.count), group.result));
        let fixture = group.fixture.iter().map(|name| format!("fixture {name}"));
        let names = format!("names: {}", hints.of_cause("tasks", &group.id));
        let facts: Vec<String> = group.place.iter().cloned().chain(fixture).chain([names]).collect();
        format!("{}{count}: {}\n        {}\n", style.red("CAUSE   "), group.title, facts.join(" · "))
    };
    let text: String = causes.first(usize::MAX).causes.iter().filter(|group| group.count > 1).map(block).collect();
    if text.is_empty() { text } else { format!("\n{text}") }
}
