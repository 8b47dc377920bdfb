//! Guesses from a library's sources whether it has doc tests.
//!
//! rustdoc reads the whole library on one processor, even if it finds no test. So muster starts it side by side for
//! libraries without examples. It always runs: a wrong guess only lets the doc tests of two packages overlap.

use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};

use muster_proto::Bytes;
use muster_proto::v1::{CommandSpec, EnvVar};
use pulldown_cmark::{CodeBlockKind, Event, Parser, Tag};

use super::capture::Start;
use crate::limits::DOC_SOURCE_BYTES_MAX;

/// Variable that marks a command which needs only one slot, although its run has one program at a time.
const ONE_SLOT_VARIABLE: &str = "MUSTER_ONE_SLOT";
/// Words after a fence that leave a block Rust code.
const RUST_WORDS: [&str; 7] =
    ["should_panic", "no_run", "compile_fail", "test_harness", "standalone_crate", "ignore-", "edition"];
/// Signs of modules and files that only rustdoc reads. The compiler's list of sources lacks them.
const ONLY_FOR_RUSTDOC: [&str; 2] = ["doctest", "cfg(doc)"];

/// Returns the variable with which a command gets only one slot.
pub(super) fn one_slot() -> EnvVar {
    EnvVar { key: Bytes::from_static(ONE_SLOT_VARIABLE.as_bytes()), value: Bytes::from_static(b"1") }
}

/// Returns true if a command with these variables needs only one slot.
pub fn needs_one_slot(env: &[EnvVar]) -> bool {
    env.iter().any(|variable| variable.key == ONE_SLOT_VARIABLE)
}

/// Returns the command without the mark, which depends on comments and on muster's version.
pub fn without_slot_mark(command: &CommandSpec) -> CommandSpec {
    let mut command = command.clone();
    command.env.retain(|variable| variable.key != ONE_SLOT_VARIABLE);
    command
}

/// Returns true if all sources of the library that this `rustdoc` tests can be read, and none has an example.
pub(super) fn has_no_examples(start: &Start) -> bool {
    let runs_ignored = start.args.iter().any(|word| word.ends_with("-ignored"));
    let has_none = |path: &PathBuf| match path.extension().and_then(|end| end.to_str()) {
        Some("rs") => read(path).is_some_and(|source| !source_has_example(&source, runs_ignored)),
        Some("md") => read(path).is_some_and(|text| !has_example(&text, runs_ignored)),
        _ => true,
    };
    sources(start).is_some_and(|sources| !sources.is_empty() && sources.iter().all(has_none))
}

/// Returns the files that the compiler has read for the library. It lists them in `NAME.d`, beside `libNAME.rlib`.
fn sources(start: &Start) -> Option<Vec<PathBuf>> {
    let values = |option: &'static str| start.args.windows(2).filter(move |pair| pair[0] == option);
    let own = format!("{}=", values("--crate-name").next()?[1]);
    let library = Path::new(values("--extern").find_map(|pair| pair[1].strip_prefix(&own))?);
    let name = library.file_stem()?.to_str()?.strip_prefix("lib")?;
    let rules = read(&library.with_file_name(format!("{name}.d")))?;
    // Each source has an empty rule of its own.
    let files = rules.lines().filter(|line| !line.starts_with('#')).filter_map(|line| line.strip_suffix(':'));
    Some(files.map(|file| Path::new(&start.cwd).join(file.replace("\\ ", " "))).collect())
}

fn read(path: &Path) -> Option<String> {
    let (mut file, mut text) = (File::open(path).ok()?.take(DOC_SOURCE_BYTES_MAX), String::new());
    file.read_to_string(&mut text).ok()?;
    (file.limit() > 0).then_some(text)
}

fn source_has_example(source: &str, runs_ignored: bool) -> bool {
    if ONLY_FOR_RUSTDOC.iter().any(|sign| source.contains(sign)) {
        return true;
    }
    let mut comment = String::new();
    // The empty line ends a comment at the end of the file.
    for line in source.trim_start_matches('\u{feff}').lines().map(str::trim_start).chain([""]) {
        if let Some(text) = line.strip_prefix("///").or_else(|| line.strip_prefix("//!")) {
            comment.extend([text.strip_prefix(' ').unwrap_or(text), "\n"]);
        } else if line.contains("```") || (!comment.is_empty() && has_example(&comment, runs_ignored)) {
            // Such a fence may be in `#[doc = "..."]` or `/** ... */`.
            return true;
        } else {
            comment.clear();
        }
    }
    false
}

fn has_example(markdown: &str, runs_ignored: bool) -> bool {
    // Most comments are prose, and parsing them all would delay the first test.
    ["```", "~~~", "    ", "\t"].iter().any(|sign| markdown.contains(sign))
        && Parser::new(markdown).any(|event| match event {
            Event::Start(Tag::CodeBlock(CodeBlockKind::Indented)) => true,
            Event::Start(Tag::CodeBlock(CodeBlockKind::Fenced(info))) => is_compiled(&info, runs_ignored),
            _ => false,
        })
}

/// Returns true if rustdoc compiles a block with these words after its fence.
fn is_compiled(info: &str, runs_ignored: bool) -> bool {
    let words: Vec<&str> = info.split([',', ' ', '\t']).filter(|word| !word.is_empty()).collect();
    if words.contains(&"ignore") {
        return runs_ignored;
    }
    let is_rust = |word: &&str| *word == "rust" || RUST_WORDS.iter().any(|known| word.starts_with(known));
    words.is_empty() || info.contains('{') || words.iter().any(is_rust)
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn rust_blocks_are_examples() {
        for source in [
            "/// ```\n/// f();\n/// ```\nfn f() {}",
            "\u{feff}//! ~~~rust\r\n//! f();\r\n//! ~~~",
            "    ///```no_run\n    ///f();\n    ///```\n",
            "/// ```text\n/// a\n/// ```\n/// ```should_panic,edition2018\n/// f();\n/// ```\n",
            "/// Use it so:\n///\n///     f();\nfn f() {}",
            "/**\n```\nf();\n```\n*/",
            "#[doc = \"```\"]",
            "#[cfg(doctest)]\nmod readme;",
        ] {
            assert!(source_has_example(source, false), "{source}");
        }
    }

    #[test]
    fn other_blocks_are_not_examples() {
        for source in [
            "fn f() {\n    g();\n}",
            "/// ```text\n/// a\n/// ```\n/// ```toml\n/// a = 1\n/// ```",
            "/// - one\n///\n///     more about one\n",
            "/// A long\n///     sentence.\n",
        ] {
            assert!(!source_has_example(source, true), "{source}");
        }
    }

    #[test]
    fn ignored_block_counts_if_it_is_requested() {
        let source = "/// ```rust,ignore\n/// f();\n/// ```";
        assert_eq!([false, true].map(|runs_ignored| source_has_example(source, runs_ignored)), [false, true]);
    }

    #[test]
    fn included_and_unreadable_files_count() {
        let dir = tempfile::tempdir().expect("a directory");
        let write = |name: &str, text: &str| fs::write(dir.path().join(name), text).expect("written");
        let library = format!("p={}/libp-1.rlib", dir.path().display());
        let args = ["--crate-name", "p", "--extern", "pp=/libpp-2.rlib", "--extern", &library].map(str::to_owned);
        let start = Start { args: args.into(), cwd: dir.path().display().to_string(), ..Start::default() };
        assert!(!has_no_examples(&start), "no list of sources");
        write("p-1.d", "p-1.d: lib.rs read\\ me.md\n\nlib.rs:\nread\\ me.md:\nlogo.png:\n\n# env-dep:A=b:\n");
        write("lib.rs", "#![doc = include_str!(\"read me.md\")]");
        assert!(!has_no_examples(&start), "a source is missing");
        write("read me.md", "```sh\nls\n```");
        assert!(has_no_examples(&start));
        write("read me.md", "```rust\nf();\n```");
        assert!(!has_no_examples(&start));
    }
}
