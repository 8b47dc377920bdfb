//! One short row for each task, for spreadsheets and the table of the HTML report.

use std::io::{self, Write};

use muster_proto::v1::{TaskRow, TaskState};
use muster_report::cause::Cause;
use muster_report::{json_words, sanitise};
use serde::{Serialize, Serializer};

/// A task without its details.
pub(crate) struct Row {
    index: u32,
    name: String,
    /// The result, or the state while there is none.
    word: &'static str,
    quarantined: bool,
    attempts: usize,
    wall_us: Option<u64>,
    worker: String,
    cause: Option<Box<Cause>>,
}

impl Row {
    pub(crate) fn of(row: &TaskRow) -> Self {
        let last = row.attempts.last();
        Self {
            index: row.index,
            name: row.name.clone(),
            word: if row.state() == TaskState::Ended {
                row.result().word()
            } else {
                json_words::task_state(row.state())
            },
            quarantined: row.quarantined,
            attempts: row.attempts.len(),
            wall_us: last.and_then(|last| last.report.as_ref()).map(|report| report.wall_us),
            worker: last.filter(|_| row.lease_worker.is_empty()).map_or(&row.lease_worker, |last| &last.worker).clone(),
            cause: Cause::of(row).map(Box::new),
        }
    }
}

/// An array, as `Row` in `web/src/api.ts`. Keys would double the size of a report.
impl Serialize for Row {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let cause = self.cause.as_ref().map(|cause| &cause.id);
        (self.index, &self.name, self.word, self.attempts, self.wall_us, &self.worker, cause).serialize(serializer)
    }
}

/// Writes the rows as CSV.
pub(crate) fn write_csv(out: &mut dyn Write, rows: &[Row]) -> io::Result<()> {
    // Excel reads UTF-8 only after this mark.
    out.write_all("\u{feff}".as_bytes())?;
    let mut csv = csv::WriterBuilder::new().quote_style(csv::QuoteStyle::NonNumeric).from_writer(out);
    csv.write_record(["task", "name", "result", "quarantined", "attempts", "seconds", "worker", "cause", "message"])?;
    for row in rows {
        let seconds = row.wall_us.map(|us| format!("{:.6}", us as f64 / 1e6));
        let (id, title) = row.cause.as_ref().map_or(("", ""), |cause| (&cause.id, &cause.title));
        let (name, worker, title) = (text(&row.name), text(&row.worker), text(title));
        csv.serialize((row.index, name, row.word, row.quarantined, row.attempts, seconds, worker, id, title))?;
    }
    csv.flush()
}

/// Puts an apostrophe before text that a spreadsheet would take for a formula.
fn text(cell: &str) -> String {
    let cell = sanitise::line(cell);
    let is_formula = cell.trim_start().starts_with(['=', '+', '-', '@', '＝', '＋', '－', '＠']);
    if is_formula { format!("'{cell}") } else { cell.into_owned() }
}
