//! Reads command files in JSON: objects with all settings of a task, each on one or several lines, or a list of them.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use muster_input::json::Values;
use muster_input::names::folded;
use muster_input::{FileError, Kind, Section, Source, Value, shown};
use muster_proto::Bytes;
use muster_proto::limits::RUN_TASKS_MAX;
use muster_proto::v1::{CommandSpec, EnvVar, TaskSpec};

use crate::command_task::{at, check_size, in_shell, plain_task, take_name};
use crate::error::{LineProblem, ListError};
use crate::naming::{Names, bounded, printable};
use crate::needs::{self, Need};

const KEYS: [&str; 12] =
    ["after", "argv", "cwd", "env", "exclusive", "locks", "name", "needs", "priority", "resources", "shell", "timeout"];

/// Layout of the tasks in a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Form {
    /// Values that follow one another.
    Lines,
    /// Values that may all be in one list.
    Whole,
}

/// Returns the form of a JSON file, by its name or its content. JSON is never run as commands.
pub(crate) fn form_of(path: &Path, text: &[u8]) -> Option<Form> {
    let extension = path.extension().map(|extension| extension.to_ascii_lowercase());
    match extension.as_ref().and_then(|extension| extension.to_str()) {
        Some("jsonl" | "ndjson") => return Some(Form::Lines),
        Some("json") => return Some(Form::Whole),
        _ => {}
    }
    let mut text = text.trim_ascii_start();
    while text.starts_with(b"#") {
        text = text[memchr::memchr(b'\n', text)?..].trim_ascii_start();
    }
    let [open @ (b'{' | b'['), rest @ ..] = text else { return None };
    let rest = rest.trim_ascii_start();
    // `[ -e file ]` is a command. `{"shell": ...` and a bracket at the end of a line are JSON.
    let ends_line = text.get(1) == Some(&b'\n');
    let is_object = |text: &[u8]| {
        let mut parts = text.splitn(3, |byte| *byte == b'"').map(<[u8]>::trim_ascii);
        parts.next() == Some(b"{") && parts.nth(1).is_some_and(|rest| rest.starts_with(b":"))
    };
    let is_list = || str::from_utf8(text).is_ok_and(|text| Values::of(text).next().is_some_and(|value| value.is_ok()));
    (ends_line || is_object(text) || (*open == b'[' && (is_object(rest) || text.starts_with(b"[\"") || is_list())))
        .then_some(Form::Whole)
}

/// Task as it is written in the file.
#[derive(Default)]
struct Entry {
    line: usize,
    name: Option<String>,
    argv: Vec<Bytes>,
    /// Command as a user would type it.
    described: String,
    cwd: Option<PathBuf>,
    env: Vec<(String, String)>,
    timeout_ms: u64,
    priority: i32,
    after: Vec<String>,
    needs: Vec<Need>,
    locks: BTreeSet<String>,
    exclusive: bool,
}

/// Returns the tasks of such a text. Tasks come before those that wait for them, otherwise in the order of the file.
/// With `shell`, each string in a list is run by the shell.
pub(crate) fn tasks(path: &Path, text: Vec<u8>, form: Form, shell: bool) -> Result<Vec<TaskSpec>, ListError> {
    let text = muster_input::text::of(text).map_err(|(line, problem)| at(path, line, LineProblem::Json(problem)))?;
    let source = Source { path: path.to_owned(), text };
    let entries = entries(&source, form, shell)?;
    let mut names = Names::default();
    for entry in &entries {
        if let Some(name) = &entry.name {
            take_name(path, &mut names, name, entry.line)?;
        }
    }
    let mut tasks = Vec::with_capacity(entries.len());
    for entry in &entries {
        let name = match &entry.name {
            Some(name) => name.clone(),
            None => names.make(&bounded(entry.described.clone()), entry.line),
        };
        tasks.push(task(entry, name).map_err(|problem| at(path, entry.line, problem))?);
    }
    let after = resolve(path, &entries, &tasks)?;
    arrange(path, &entries, tasks, &after)
}

fn entries(source: &Source, form: Form, shell: bool) -> Result<Vec<Entry>, ListError> {
    let wrong = |error: FileError| at(&error.path, error.line.unwrap_or(1), LineProblem::Json(error.problem));
    let mut entries = Vec::new();
    // Counting continues from the last position, because a file can have a million lines.
    let (mut line, mut counted) = (1, 0);
    let mut line_of = |place: usize| {
        line += source.text.as_bytes()[counted..place].iter().filter(|byte| **byte == b'\n').count();
        counted = place;
        line
    };
    for value in Values::of(&source.text) {
        let value =
            value.map_err(|(place, problem)| wrong(source.wrong_line(place, format!("is not JSON: {problem}"))))?;
        // Strings in a list on one line may be commands, or the words of one command.
        let is_table = |value: &Value| matches!(value.kind, Kind::Table(_));
        let in_list = matches!(&value.kind, Kind::List(all) if form == Form::Whole || all.iter().all(is_table));
        let values = match value {
            Value { kind: Kind::List(values), .. } if in_list => values,
            one => vec![one],
        };
        for value in values {
            let line = line_of(value.at);
            let entry = match &value.kind {
                Kind::Table(_) => read_entry(source, &value).map_err(wrong)?,
                Kind::Text(text) if in_list => {
                    of_line(text, shell).map_err(|problem| at(&source.path, line, problem))?
                }
                _ => {
                    let form =
                        "is not a task: write {\"argv\": [\"PROGRAM\", \"ARGUMENT\"]} or {\"shell\": \"COMMAND\"}";
                    return Err(at(&source.path, line, LineProblem::Json(form.into())));
                }
            };
            entries.push(Entry { line, ..entry });
        }
        if entries.len() > RUN_TASKS_MAX as usize {
            let (path, max) = (source.path.clone(), u64::from(RUN_TASKS_MAX));
            return Err(ListError::TooLarge { path, max, unit: "commands" });
        }
    }
    Ok(entries)
}

/// Reads a command line from a list.
fn of_line(text: &str, shell: bool) -> Result<Entry, LineProblem> {
    let (name, argv) = plain_task(text.trim().as_bytes(), shell)?;
    let name = Some(name).filter(|name| !name.is_empty());
    Ok(Entry { name, argv, described: printable(text.trim().as_bytes()), ..Entry::default() })
}

fn read_entry(source: &Source, value: &Value) -> Result<Entry, FileError> {
    let filled = without_blanks(value);
    let Some(section) = Section::of(source, &filled) else { return Ok(Entry::default()) };
    section.only(&KEYS)?;
    let whole = |problem: &str| Err(source.wrong(value.at, problem.into()));
    let (argv, described) = match (arguments(&section)?, section.text("shell")?) {
        (Some(_), Some(_)) => return whole("has both argv and shell: use one of them"),
        (None, None) => return whole("has neither argv nor shell: add one of them"),
        (Some(argv), None) if argv.first().is_none_or(String::is_empty) => {
            return Err(section.wrong_key("argv", "is empty: it must begin with the program"));
        }
        (Some(argv), None) => {
            let described = shlex::try_join(argv.iter().map(String::as_str));
            // Quoting fails only for NUL characters.
            let described = described.map_err(|_| section.wrong_key("argv", NUL))?;
            (argv.into_iter().map(Bytes::from).collect(), described)
        }
        (None, Some(shell)) if shell.contains('\0') => return Err(section.wrong_key("shell", NUL)),
        (None, Some(shell)) => (in_shell(shell.as_bytes()), shell.into_owned()),
    };
    let timeout = section.duration("timeout")?.map_or(0, |time| time.as_millis());
    Ok(Entry {
        line: 0,
        name: section.text("name")?.map(|name| bounded(printable(name.trim().as_bytes()))),
        argv,
        described: printable(described.as_bytes()),
        cwd: match section.text("cwd")? {
            Some(dir) if Path::new(dir.as_ref()).starts_with("~") => section.file("cwd")?,
            dir => dir.map(|dir| PathBuf::from(dir.as_ref())),
        },
        env: variables(&section)?,
        timeout_ms: u64::try_from(timeout).unwrap_or(u64::MAX),
        priority: section.integer("priority", i64::from(i32::MIN)..=i64::from(i32::MAX))?.unwrap_or(0),
        after: section.texts("after")?.unwrap_or_default(),
        needs: needs::of_section(&section)?,
        locks: section.texts("locks")?.unwrap_or_default().into_iter().collect(),
        exclusive: section.boolean("exclusive")?.unwrap_or(false),
    })
}

/// Error for a text with a NUL character, which JSON can contain.
const NUL: &str = "contains a NUL character (\\u0000), which is not allowed";

/// Returns a list of arguments, or one string that is split like a line of a command list.
fn arguments(section: &Section<'_>) -> Result<Option<Vec<String>>, FileError> {
    let Some(value) = section.value("argv") else { return Ok(None) };
    let Kind::Text(text) = &value.kind else { return section.texts("argv") };
    let words = crate::split::split(text.as_bytes()).map_err(|error| section.wrong("argv", &error.to_string()))?;
    Ok(Some(words.iter().map(|word| String::from_utf8_lossy(word).into_owned()).collect()))
}

fn variables(section: &Section<'_>) -> Result<Vec<(String, String)>, FileError> {
    let Some(env) = section.table("env")? else { return Ok(Vec::new()) };
    let variable = |(name, value): (&str, &Value)| {
        if name.is_empty() || name.contains(['=', '\0']) {
            return Err(section.wrong_key("env", &format!("has '{}', which is not a valid variable name", shown(name))));
        }
        let text = value.word().ok_or_else(|| env.wrong_key(name, "is not a string"))?;
        if text.contains('\0') { Err(env.wrong_key(name, NUL)) } else { Ok((name.to_owned(), text)) }
    };
    env.values().map(variable).collect()
}

/// Removes keys with empty values, which exported spreadsheets contain.
fn without_blanks(value: &Value) -> Value {
    let Kind::Table(table) = &value.kind else { return value.clone() };
    let is_blank = |value: &Value| matches!(&value.kind, Kind::Text(text) if text.trim().is_empty());
    let filled = table.iter().filter(|(_, value)| !is_blank(value)).map(|(key, value)| (key.clone(), value.clone()));
    Value { at: value.at, kind: Kind::Table(filled.collect()) }
}

fn task(entry: &Entry, name: String) -> Result<TaskSpec, LineProblem> {
    let cwd = match &entry.cwd {
        None => Bytes::new(),
        Some(cwd) => {
            let absolute = std::path::absolute(cwd).map_err(|error| LineProblem::Json(format!("cwd: {error}")))?;
            Bytes::from(absolute.into_os_string().into_encoded_bytes())
        }
    };
    let env = entry.env.iter();
    let env = env.map(|(key, value)| EnvVar { key: Bytes::from(key.clone()), value: Bytes::from(value.clone()) });
    let mut spec = TaskSpec {
        name,
        command: Some(CommandSpec { argv: entry.argv.clone(), cwd, env: env.collect(), list: None }),
        priority: entry.priority,
        timeout_ms: entry.timeout_ms,
        locks: entry.locks.iter().cloned().collect(),
        exclusive: entry.exclusive,
        ..TaskSpec::default()
    };
    Need::apply(&entry.needs, std::slice::from_mut(&mut spec));
    check_size(&spec)?;
    Ok(spec)
}

/// Returns, for each task, the indices of the tasks that it waits for.
fn resolve(path: &Path, entries: &[Entry], tasks: &[TaskSpec]) -> Result<Vec<Vec<usize>>, ListError> {
    let index: BTreeMap<_, usize> = tasks.iter().enumerate().map(|(index, task)| (folded(&task.name), index)).collect();
    let find = |name: &String, entry: &Entry| {
        let known = index.get(&folded(&bounded(printable(name.trim().as_bytes())))).copied();
        known.ok_or_else(|| at(path, entry.line, LineProblem::UnknownAfter { name: name.clone() }))
    };
    entries.iter().map(|entry| entry.after.iter().map(|name| find(name, entry)).collect()).collect()
}

/// Sorts the tasks so that each comes after those that it waits for, and sets `after`.
fn arrange(
    path: &Path,
    entries: &[Entry],
    tasks: Vec<TaskSpec>,
    after: &[Vec<usize>],
) -> Result<Vec<TaskSpec>, ListError> {
    let order = order(after).map_err(|circle| ListError::Circle {
        path: path.into(),
        names: circle.into_iter().map(|index| tasks[index].name.clone()).collect(),
    })?;
    let mut place = vec![0u32; tasks.len()];
    for (to, from) in order.iter().enumerate() {
        place[*from] = u32::try_from(to).unwrap_or(u32::MAX);
    }
    let mut tasks: Vec<Option<TaskSpec>> = tasks.into_iter().map(Some).collect();
    let mut arranged = Vec::with_capacity(tasks.len());
    for from in order {
        let Some(mut task) = tasks[from].take() else { continue };
        task.after = after[from].iter().map(|index| place[*index]).collect();
        task.after.sort_unstable();
        task.after.dedup();
        check_size(&task).map_err(|problem| at(path, entries[from].line, problem))?;
        arranged.push(task);
    }
    Ok(arranged)
}

/// Sorts depth-first in the given order, so that tasks move only if necessary. If there is a cycle, returns its members
/// as the error.
fn order(after: &[Vec<usize>]) -> Result<Vec<usize>, Vec<usize>> {
    #[derive(Clone, Copy, PartialEq)]
    enum Mark {
        New,
        Open,
        Done,
    }
    let mut marks = vec![Mark::New; after.len()];
    let mut order = Vec::with_capacity(after.len());
    for root in 0..after.len() {
        let mut path = vec![(root, 0)];
        while let Some((index, next)) = path.last_mut() {
            let index = *index;
            if marks[index] == Mark::Done {
                path.pop();
                continue;
            }
            marks[index] = Mark::Open;
            let Some(&wanted) = after[index].get(*next) else {
                marks[index] = Mark::Done;
                order.push(index);
                path.pop();
                continue;
            };
            *next += 1;
            match marks[wanted] {
                Mark::Done => {}
                Mark::New => path.push((wanted, 0)),
                Mark::Open => {
                    let mut circle: Vec<usize> =
                        path.iter().map(|(index, _)| *index).skip_while(|index| *index != wanted).collect();
                    circle.push(wanted);
                    return Err(circle);
                }
            }
        }
    }
    Ok(order)
}
