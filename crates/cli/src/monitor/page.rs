//! Builds the text on the screen: lines with a tone, for a terminal of any size. Pure; [`super::view`] adds the
//! colours.

use muster_report::plural::counted;

use super::findings::show_ms;
use super::health::{Health, Verdict};
use super::input::KEYS;
use super::observation::{Answer, Observation};
use super::state::{Picked, State};
use super::{plain, rows};
use crate::cmd::workers;
use crate::monitor::finding::Severity;
use crate::report::table::Table;
use crate::report::{duration, sanitise};

/// Meaning of a line.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Tone {
    Plain,
    Dim,
    Head,
    Good,
    Warn,
    Bad,
    Picked,
}

pub(super) type Line = (Tone, String);

/// Lines that belong together.
struct Section {
    lines: Vec<Line>,
    /// Smallest useful number of lines.
    least: usize,
    /// Index of the line that stays visible if there is no room for all lines.
    keep: usize,
}

impl Section {
    fn new(lines: Vec<Line>, least: usize) -> Self {
        let keep = lines.iter().position(|(tone, _)| *tone == Tone::Picked).unwrap_or(0);
        Self { least: least.min(lines.len()), lines, keep }
    }

    /// Cuts the section to `height` lines. The first line and the line to keep both stay.
    fn cut(mut self, height: usize) -> Vec<Line> {
        let (all, body) = (self.lines.len(), height.saturating_sub(1));
        if height >= all {
            return self.lines;
        }
        self.lines.drain(1..(self.keep + 1).saturating_sub(body).max(1));
        self.lines.truncate(height);
        if let Some((Tone::Head, head)) = self.lines.first_mut() {
            head.push_str(&format!("  ({body} of {} shown)", all - 1));
        }
        self.lines
    }
}

/// Returns the whole screen: exactly `height` lines, each at most `columns` wide.
pub(super) fn page(state: &State, columns: usize, height: usize) -> Vec<Line> {
    let body = match &state.seen {
        _ if state.help => help(),
        None => vec![(Tone::Plain, "asking the coordinators ...".to_owned())],
        Some((seen, health)) => fit(sections(state, seen, health, columns), height.saturating_sub(1)),
    };
    let mut lines = body;
    lines.resize(height.saturating_sub(1), (Tone::Plain, String::new()));
    lines.push(foot(state, columns));
    lines.truncate(height);
    let cut = |text: String| console::truncate_str(&text, columns, "…").into_owned();
    lines.into_iter().map(|(tone, text)| (tone, cut(text))).collect()
}

/// Returns the sections, the most important last. If there is not enough room, the first sections are shortened first.
fn sections(state: &State, seen: &Observation, health: &Health, columns: usize) -> [Section; 7] {
    let events = state.events.iter().map(|event| format!("{}  {}", duration::show_clock(event.at_ms), event.text));
    let mut events: Vec<Line> = events.map(|text| (Tone::Plain, text)).collect();
    if !events.is_empty() {
        events.insert(0, (Tone::Head, "EVENTS, in UTC".to_owned()));
    }
    let nodes = table(&rows::nodes(seen, health), columns, |at| {
        let node = &seen.nodes[at];
        let tone = if node.answer.is_err() { Tone::Bad } else { Tone::Plain };
        (tone, state.picked == Some(Picked::Node(node.address.clone())))
    });
    let known = seen.workers.as_deref().unwrap_or_default();
    let mut work = table(&rows::workers(seen), columns, |at| {
        let is_well = !known[at].away && workers::reason(&known[at]).is_none();
        let tone = if is_well { Tone::Plain } else { Tone::Warn };
        (tone, state.picked == Some(Picked::Worker(known[at].name.clone())))
    });
    if known.is_empty() {
        let why = if seen.workers.is_ok() { "no workers" } else { "workers: could not be checked" };
        work = vec![(Tone::Dim, format!("  {why}"))];
    }
    let mut runs = match &seen.runs {
        Ok(runs) if !runs.is_empty() => table(&rows::runs(seen), columns, |_| (Tone::Plain, false)),
        _ => Vec::new(),
    };
    if seen.more_runs {
        runs.push((Tone::Dim, format!("  {}", rows::MORE_RUNS)));
    }
    let (summary, findings) = verdict(health, columns);
    [
        Section::new(events, 2),
        Section::new(runs, 2),
        Section::new(findings, 1),
        Section::new(work, 2),
        Section::new(details(state, seen, columns), 1),
        Section::new(nodes, 2),
        Section::new(summary, 1),
    ]
}

/// Indexes of the sections that [`sections`] returns.
const EVENTS: usize = 0;
const RUNS: usize = 1;
const FINDINGS: usize = 2;
const WORK: usize = 3;
const DETAILS: usize = 4;
const NODES: usize = 5;
const SUMMARY: usize = 6;
/// Order of the sections on the screen.
const ORDER: [usize; 7] = [SUMMARY, FINDINGS, NODES, WORK, RUNS, DETAILS, EVENTS];
/// Sections that get a blank line above them, in order of priority. The findings belong to the summary.
const APART: [usize; 5] = [NODES, DETAILS, WORK, EVENTS, RUNS];
/// Number of event lines, including the heading, that have priority over a blank line.
const EVENT_LINES: usize = 4;

/// Puts the sections in their order on the screen, with blank lines between them if there is room.
fn fit(sections: [Section; 7], height: usize) -> Vec<Line> {
    let mut heights: Vec<usize> = sections.iter().map(|section| section.lines.len()).collect();
    let wanted = heights.iter().sum::<usize>() - heights[EVENTS].saturating_sub(EVENT_LINES);
    let apart = APART.into_iter().filter(|at| heights[*at] > 0).take(height.saturating_sub(wanted));
    let apart: Vec<usize> = apart.collect();
    let room = height.saturating_sub(apart.len());
    for all in [false, true] {
        for (at, section) in sections.iter().enumerate() {
            let more = heights.iter().sum::<usize>().saturating_sub(room);
            let least = if all { 0 } else { section.least };
            heights[at] -= more.min(heights[at].saturating_sub(least));
        }
    }
    let mut parts: Vec<Vec<Line>> = sections.into_iter().zip(&heights).map(|(section, at)| section.cut(*at)).collect();
    let mut lines = Vec::with_capacity(height);
    for at in ORDER {
        if apart.contains(&at) {
            lines.push((Tone::Plain, String::new()));
        }
        lines.append(&mut parts[at]);
    }
    lines
}

fn table<const N: usize>(table: &Table<N>, columns: usize, mark: impl Fn(usize) -> (Tone, bool)) -> Vec<Line> {
    let mut lines = table.fitting(columns.saturating_sub(2)).into_iter();
    let head = lines.next().map(|head| (Tone::Head, format!("  {head}")));
    let rows = lines.enumerate().map(|(at, line)| match mark(at) {
        (_, true) => (Tone::Picked, format!("> {line}")),
        (tone, false) => (tone, format!("  {line}")),
    });
    head.into_iter().chain(rows).collect()
}

fn verdict(health: &Health, columns: usize) -> (Vec<Line>, Vec<Line>) {
    let tone = match health.verdict {
        Verdict::Healthy => Tone::Good,
        Verdict::Degraded => Tone::Warn,
        Verdict::NoQuorum | Verdict::Unknown => Tone::Bad,
    };
    let summary = wrap(&format!("{}  {}", health.verdict.title(), health.summary), columns, "");
    let findings = health.findings.iter().flat_map(|one| {
        let line = format!("- {}", plain::line(one));
        match one.severity {
            Severity::Note => vec![(Tone::Dim, line)],
            Severity::Warning => vec![(Tone::Plain, line)],
            // Critical findings must be readable completely.
            Severity::Critical => wrap(&line, columns, "  ").into_iter().map(|line| (Tone::Bad, line)).collect(),
        }
    });
    (summary.into_iter().map(|line| (tone, line)).collect(), findings.collect())
}

/// Wraps a text into lines. Lines after the first begin with `indent`.
fn wrap(text: &str, columns: usize, indent: &str) -> Vec<String> {
    let mut lines = vec![String::new()];
    for word in text.split(' ') {
        let line = lines.last_mut().expect("there is one from the start");
        let wide = console::measure_text_width(line) + 1 + console::measure_text_width(word) > columns;
        if wide && !line.trim().is_empty() {
            lines.push(format!("{indent}{word}"));
        } else {
            if !line.is_empty() {
                line.push(' ');
            }
            line.push_str(word);
        }
    }
    lines
}

/// Returns the lines about the selected node or worker.
fn details(state: &State, seen: &Observation, columns: usize) -> Vec<Line> {
    let text = match &state.picked {
        None => return Vec::new(),
        Some(Picked::Node(address)) => {
            let Some(node) = seen.nodes.iter().find(|node| node.address == *address) else { return Vec::new() };
            match &node.answer {
                Ok(answer) => node_details(&node.name, address, answer),
                Err(silence) => format!("{} at {address}: {}", node.name, silence.why),
            }
        }
        Some(Picked::Worker(name)) => {
            let mut all = seen.workers.as_deref().unwrap_or_default().iter();
            let Some(worker) = all.find(|worker| worker.name == *name) else { return Vec::new() };
            let labels = worker.labels.iter().map(|label| format!(" · {}={}", label.key, label.value));
            let resources = worker.resources.iter().map(|one| format!(" · {} {}", one.name, one.amount));
            let leased = format!("{name}: session {} · {}", worker.session, counted(worker.leased, "lease"));
            labels.chain(resources).fold(leased, |text, one| text + &one)
        }
    };
    wrap(&sanitise::line(&text), columns, "  ").into_iter().map(|line| (Tone::Plain, line)).collect()
}

fn node_details(name: &str, address: &str, Answer { nodes, status, checksum }: &Answer) -> String {
    let mib = |bytes: u64| bytes >> 20;
    let mut text = format!(
        "{name} at {address}: process {} · muster {} · log to {}, applied to {}, snapshot to {}",
        status.pid, status.version, nodes.last_log_index, nodes.applied_index, nodes.snapshot_index
    );
    if status.memory_limit_bytes > 0 {
        text.push_str(&format!(" · {} of {} MiB", mib(status.memory_bytes), mib(status.memory_limit_bytes)));
    }
    if let Some(made) = checksum {
        text.push_str(&format!(" · checksum {} at entry {}", made.checksum, made.applied_index));
    }
    for (what, more) in [("", &status.level_reason), ("waits: ", &nodes.waiting)] {
        if !more.is_empty() {
            text.push_str(&format!(" · {what}{more}"));
        }
    }
    if status.refused > 0 {
        text.push_str(&format!(" · {} requests refused because of load", status.refused));
    }
    text
}

fn help() -> Vec<Line> {
    let keys = KEYS.iter().map(|(key, what)| (Tone::Plain, format!("  {key:<18}{what}")));
    std::iter::once((Tone::Head, "KEYS".to_owned())).chain(keys).collect()
}

fn foot(state: &State, columns: usize) -> Line {
    let keys = "q end  ? help  p pause  Tab, up, down: details";
    let when = state.seen.as_ref().map_or_else(String::new, |(seen, _)| {
        let every = show_ms(duration::millis(state.interval));
        let how = if state.paused { "PAUSED".to_owned() } else { format!("every {every}") };
        format!("{} UTC, {how}", duration::show_clock(seen.at_ms))
    });
    let gap = columns.saturating_sub(keys.len() + when.len()).max(2);
    (Tone::Dim, format!("{keys}{}{when}", " ".repeat(gap)))
}
