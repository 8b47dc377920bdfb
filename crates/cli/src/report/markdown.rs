//! A run's summary in Markdown. Text from tests stands only in code spans and blocks, where it cannot become markup.

use muster_proto::v1::RunSummary;
use muster_report::causes::{Causes, Group};
use muster_report::ends::BadEnd;
use muster_report::sanitise;

use super::hints::Hints;
use super::ledger;
use super::text::thousands;
use crate::style::Style;

/// Maximum size of the causes. A comment on GitHub holds 65,536 characters.
const CAUSES_BYTES_MAX: usize = 60_000;
/// Maximum size of the end of one cause's output.
const OUTPUT_BYTES_MAX: usize = 3_000;

/// Returns the summary.
pub(crate) fn summary(run: &RunSummary, causes: &Causes, ends: &[BadEnd], hints: &Hints) -> String {
    let (ledger, plain) = (run.ledger.unwrap_or_default(), Style { colour: false });
    let mut text = format!("## Run {}: {}\n\n", code(&run.run_id), ledger::verdict(run, plain));
    text += &format!("{}\n{}", ledger::equation(&ledger, plain), ledger::quarantined(&ledger, plain));
    text.extend(hints.page().map(|link| format!("\n<{link}>\n")));
    let worst = ends.iter().max_by_key(|end| end.failed);
    text.extend(worst.map(|end| format!("\n{}\n{}", code(&end.text), folded(&end.printed))));
    let all = causes.first(usize::MAX);
    for (shown, group) in all.causes.iter().enumerate() {
        let section = section(group, hints);
        if text.len() + section.len() > CAUSES_BYTES_MAX {
            text += &format!("\nCauses not shown: {}.\n", thousands((all.total - shown) as u64));
            break;
        }
        text += &section;
    }
    text
}

fn section(group: &Group, hints: &Hints) -> String {
    let quarantined = if group.quarantined { " (quarantined)" } else { "" };
    let mut text =
        format!("\n### {} {}{quarantined}: {}\n\n", thousands(group.count), group.result, code(&group.title));
    text.extend(group.place.iter().map(|place| format!("At {}\n\n", code(place))));
    text.extend(group.examples.iter().map(|task| format!("- {}\n", code(&task.name))));
    let more = group.count - group.examples.len() as u64;
    if more > 0 {
        text += &format!("- and {} more\n", thousands(more));
    }
    text.extend(group.output.as_deref().map(folded));
    text + &format!("\nRun again: {}\n", code(&hints.of_cause("rerun", &group.id)))
}

/// Returns the end of an output as a block that opens on a click.
fn folded(output: &str) -> String {
    let end = &output[output.ceil_char_boundary(output.len().saturating_sub(OUTPUT_BYTES_MAX))..];
    if end.is_empty() {
        return String::new();
    }
    let fence = ticks(end) + "``";
    format!("\n<details><summary>End of the output</summary>\n\n{fence}text\n{end}{fence}\n\n</details>\n")
}

fn code(text: &str) -> String {
    let (ticks, space) = (ticks(text), if text.is_empty() || text.contains('`') { " " } else { "" });
    format!("{ticks}{space}{}{space}{ticks}", sanitise::line(text))
}

/// Returns more backticks than `text` has in a row.
fn ticks(text: &str) -> String {
    "`".repeat(text.split(|c| c != '`').map(str::len).max().unwrap_or(0) + 1)
}
