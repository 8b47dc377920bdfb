//! Detects the test frameworks of a project, and chooses the one to run.

use std::ffi::OsString;
use std::path::{Path, PathBuf};

use muster_frameworks::adapter::{self, Adapter, CONFIG};
use muster_frameworks::pytest::detect::Search;
use muster_frameworks::{Framework, cargo, go, pytest};

use super::programs::adapter::{self as programs_adapter, adapters};
use crate::args::RunArgs;
use crate::args::pytest::GroupByChoice;
use crate::exit_code::Failure;
use crate::host::ProjectDir;

/// Framework whose tests are to run.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Chosen {
    Pytest,
    /// Tests that a framework builds into programs. `path` and `words` are the same as in
    /// [`Invocation`](super::programs::Invocation).
    Programs {
        framework: String,
        path: Option<PathBuf>,
        words: Vec<OsString>,
    },
}

/// Tests of a framework that were found in the project.
#[derive(Debug)]
struct Found {
    name: String,
    why: String,
    /// Whether the project itself names the framework.
    sure: bool,
    /// Directory in which the tests were found.
    at: PathBuf,
    chosen: Chosen,
}

/// cargo and Go search this far. A project without `.git` has no other root than the working directory.
pub(super) const TOP: &str = "/";
const OTHER_WAYS: &str = "choose what to run:
  muster run --cmds FILE                    one command a line
  muster run --each 'GLOB' -- COMMAND {}    one command for each file";

/// Chooses the framework whose tests to run. Also returns a line for the user if there are tests of other frameworks.
///
/// # Errors
/// Exit code 4 if muster finds no tests that it knows. Exit code 2 if there are tests of several frameworks and the
/// user chose none, or if `muster.toml` is wrong.
pub(super) fn choose(args: &RunArgs, place: &ProjectDir) -> Result<(Chosen, Option<String>), Failure> {
    let adapters = adapters(&place.root)?;
    let nothing_found = |looked: &[String]| several_crates(args, place).unwrap_or_else(|| nothing_found(looked));
    let only = |found: Result<Found, Vec<String>>| match found {
        Ok(found) => Ok((found.chosen, None)),
        Err(looked) => Err(nothing_found(&looked)),
    };
    if let Some(name) = args.framework.as_deref() {
        let own = Framework::named(name);
        if own != Some(Framework::Pytest) && is_for_pytest(args) {
            return Err(Failure::usage(format!(
                "-k, -m, --python, --no-fork, --independent and --group-by are for pytest, not for --framework {name}; \
                 put its own test selection after --"
            )));
        }
        return match own {
            Some(Framework::Command) => Err(Failure::usage(format!("--framework {name}: {OTHER_WAYS}"))),
            Some(Framework::Pytest) => Ok((Chosen::Pytest, None)),
            Some(Framework::Cargo) => only(find_cargo(args, place)),
            Some(Framework::Go) => only(find_go(args, place)),
            None => match adapters.iter().find(|adapter| adapter.name == name) {
                Some(adapter) => Ok((chosen(adapter, args, place), None)),
                None => Err(unknown(name, &adapters)),
            },
        };
    }
    if is_for_pytest(args) {
        return only(find_pytest(args, place, Search::Full));
    }
    let (mut found, mut looked) = (Vec::new(), Vec::new());
    let built = [find_cargo(args, place), find_go(args, place)];
    let adapted: Vec<_> = adapters.iter().map(|adapter| find_adapter(adapter, args, place)).collect();
    let search = if built.iter().chain(&adapted).flatten().any(|one| one.sure) { Search::Quick } else { Search::Full };
    for one in built.into_iter().chain([find_pytest(args, place, search)]).chain(adapted) {
        match one {
            Ok(one) => found.push(one),
            Err(lines) => looked.extend(lines),
        }
    }
    decide(found, || nothing_found(&looked))
}

/// Returns the failure for several directories that each have a manifest of cargo.
fn several_crates(args: &RunArgs, place: &ProjectDir) -> Option<Failure> {
    let is_crate = |path| cargo::detect::detect(&place.cwd, &place.root, std::slice::from_ref(path)).is_ok();
    let why = "nothing selected: cargo takes one directory; name several packages with -- -p ONE -p OTHER";
    (args.paths.len() > 1 && args.paths.iter().all(is_crate)).then(|| Failure::nothing_selected(why))
}

/// Returns true if the arguments contain options that only pytest has.
fn is_for_pytest(args: &RunArgs) -> bool {
    let pytest = &args.pytest;
    let filtered = pytest.keywords.is_some() || pytest.marks.is_some();
    filtered
        || pytest.python.is_some()
        || pytest.no_fork
        || pytest.independent
        || pytest.group_by != GroupByChoice::Auto
}

fn find_cargo(args: &RunArgs, place: &ProjectDir) -> Result<Found, Vec<String>> {
    let here = cargo::detect::detect(&place.cwd, &place.root, &args.paths);
    // The option may be meant for another tool.
    let sure = here.is_ok();
    let named = cargo::arguments::manifest_in(&args.command)
        .filter(|path| args.paths.is_empty() && path.ends_with("Cargo.toml"));
    let manifest = here.or_else(|looked| named.map(|path| place.cwd.join(path)).ok_or(looked));
    let manifest =
        manifest.or_else(|_| sent(cargo::detect::detect(&place.cwd, Path::new(TOP), &args.paths)?, place))?;
    let (why, at) = (manifest.display().to_string(), directory_of(&manifest));
    let path = (!args.paths.is_empty()).then_some(manifest);
    let chosen = Chosen::Programs { framework: Framework::Cargo.name().to_owned(), path, words: args.command.clone() };
    Ok(Found { name: Framework::Cargo.name().to_owned(), why, sure, at, chosen })
}

fn find_go(args: &RunArgs, place: &ProjectDir) -> Result<Found, Vec<String>> {
    // Wrong arguments are reported once Go is chosen.
    let arguments = go::arguments::Arguments::read(&args.command).unwrap_or_default();
    let cwd = arguments.dir_in(&place.cwd);
    let here = go::detect::detect(&place.cwd, &place.root, &args.paths);
    let sure = here.is_ok();
    let mark = here.or_else(|_| sent(go::detect::detect(&cwd, Path::new(TOP), &args.paths)?, place))?;
    let packages = args.paths.iter().map(|path| go::detect::pattern(&cwd, path));
    // By default Go limits the time for all tests of a package together. A timeout for each test replaces that limit.
    let limited = args.policy.timeout.is_some() && !go::arguments::has_timeout(&args.command);
    let no_limit = limited.then(|| go::arguments::NO_TIMEOUT.into());
    let words = no_limit.into_iter().chain(packages).chain(args.command.iter().cloned()).collect();
    let chosen = Chosen::Programs { framework: Framework::Go.name().to_owned(), path: None, words };
    let (why, at) = (mark.display().to_string(), directory_of(&mark));
    Ok(Found { name: Framework::Go.name().to_owned(), why, sure, at, chosen })
}

/// Refuses a manifest that a cluster would not get.
fn sent(mark: PathBuf, place: &ProjectDir) -> Result<PathBuf, Vec<String>> {
    if place.cluster.is_none() || mark.starts_with(&place.root) {
        return Ok(mark);
    }
    let (mark, root) = (mark.display(), place.root.display());
    Err(vec![format!("{mark} exists, but workers get only {root}: run muster in the directory of that file")])
}

fn find_pytest(args: &RunArgs, place: &ProjectDir, search: Search) -> Result<Found, Vec<String>> {
    let evidence = pytest::detect::detect(&place.cwd, &place.root, &args.paths, search)?;
    let pytest::detect::Evidence { why, sure, at } = evidence;
    Ok(Found { name: Framework::Pytest.name().to_owned(), why, sure, at, chosen: Chosen::Pytest })
}

fn find_adapter(adapter: &Adapter, args: &RunArgs, place: &ProjectDir) -> Result<Found, Vec<String>> {
    let why = adapter::detected(adapter, &place.root)?;
    Ok(Found {
        name: adapter.name.clone(),
        why,
        sure: true,
        at: place.root.clone(),
        chosen: chosen(adapter, args, place),
    })
}

fn chosen(adapter: &Adapter, args: &RunArgs, place: &ProjectDir) -> Chosen {
    let words = programs_adapter::words(&args.paths, &args.command);
    Chosen::Programs { framework: adapter.name.clone(), path: Some(place.root.join(CONFIG)), words }
}

fn unknown(name: &str, adapters: &[Adapter]) -> Failure {
    let adapters = adapters.iter().map(|adapter| adapter.name.as_str());
    let known: Vec<&str> = Framework::ALL.map(Framework::name).into_iter().chain(adapters).collect();
    Failure::usage(format!(
        "--framework {name}: must be one of {}; other frameworks need an adapter in {CONFIG}",
        known.join(", ")
    ))
}

/// Chooses the framework that the project is sure of. If there are several, chooses the one nearest to the working
/// directory.
fn decide(found: Vec<Found>, nothing: impl Fn() -> Failure) -> Result<(Chosen, Option<String>), Failure> {
    let rank = |one: &Found| (one.sure, one.at.components().count());
    let best = found.iter().map(rank).max().ok_or_else(&nothing)?;
    let (mut best, others): (Vec<Found>, Vec<Found>) = found.into_iter().partition(|one| rank(one) == best);
    if best.len() > 1 {
        let lines: Vec<String> = best.iter().map(|one| format!("  --framework {:8} {}", one.name, one.why)).collect();
        return Err(Failure::usage(format!("found tests of several frameworks; choose one:\n{}", lines.join("\n"))));
    }
    let others: Vec<String> =
        others.iter().map(|one| format!("also here: {} ({}); --framework {}", one.name, one.why, one.name)).collect();
    let note = (!others.is_empty()).then(|| others.join("; "));
    let one = best.pop().ok_or_else(&nothing)?;
    Ok((one.chosen, note))
}

fn directory_of(mark: &Path) -> PathBuf {
    mark.parent().map(Path::to_owned).unwrap_or_default()
}

fn nothing_found(looked: &[String]) -> Failure {
    let looked: Vec<String> = looked.iter().map(|line| format!("  {line}")).collect();
    Failure::nothing_selected(format!(
        "nothing selected: found no tests of cargo, Go, pytest or an adapter in {CONFIG}\nlooked for:\n{}\nif \
         these are pytest tests, use --framework pytest; otherwise {OTHER_WAYS}",
        looked.join("\n"),
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn found(name: &str, sure: bool, chosen: Chosen) -> Found {
        Found { name: name.to_owned(), why: format!("why {name}"), sure, at: "/a".into(), chosen }
    }

    #[test]
    fn missing_tests_error_lists_searches() {
        let failure = decide(Vec::new(), || nothing_found(&["pytest.ini".into()])).expect_err("nothing");
        assert_eq!(failure.code, crate::exit_code::NOTHING_SELECTED);
        assert!(failure.message.contains("\n  pytest.ini\n") && failure.message.contains("--cmds FILE"), "{failure}");
        assert!(failure.message.contains(" a line\n  muster run --each"), "{failure}");
    }

    #[test]
    fn foreign_framework_options_refused() {
        use clap::Parser;
        let place = ProjectDir::find(None).expect("a working directory");
        let cli =
            crate::args::Cli::try_parse_from(["muster", "run", "--framework", "cargo", "-k", "x"]).expect("words");
        let crate::args::Command::Run(args) = cli.command else { panic!("another command") };
        let failure = choose(&args, &place).expect_err("refused");
        assert!(failure.code == crate::exit_code::USAGE && failure.message.contains("are for pytest"), "{failure}");
    }

    #[test]
    fn manifest_above_the_root_is_the_last_choice() {
        use clap::Parser;
        let crate::args::Command::Run(args) = crate::args::Cli::parse_from(["muster", "run"]).command else {
            panic!("another command")
        };
        for (mark, name) in [("Cargo.toml", "cargo"), ("go.mod", "go")] {
            let dir = tempfile::tempdir().expect("a temporary directory");
            let cwd = dir.path().join("below");
            std::fs::create_dir(&cwd).expect("writable");
            std::fs::write(dir.path().join(mark), "").expect("writable");
            let mut place = ProjectDir::find(None).expect("a working directory");
            (place.cwd, place.root) = (cwd.clone(), cwd.clone());
            let chosen = || choose(&args, &place).expect("found").0;
            assert!(matches!(chosen(), Chosen::Programs { framework, .. } if framework == name));
            std::fs::write(cwd.join("test_a.py"), "").expect("writable");
            assert_eq!(chosen(), Chosen::Pytest);
        }
    }

    #[test]
    fn search_for_a_hint_is_shallow() {
        use clap::Parser;
        let crate::args::Command::Run(args) = crate::args::Cli::parse_from(["muster", "run"]).command else {
            panic!("another command")
        };
        let dir = tempfile::tempdir().expect("a temporary directory");
        let mut place = ProjectDir::find(None).expect("a working directory");
        (place.cwd, place.root) = (dir.path().to_owned(), dir.path().to_owned());
        std::fs::create_dir_all(dir.path().join("a/b/c")).expect("writable");
        let after = |name: &str| {
            std::fs::write(dir.path().join(name), "").expect("writable");
            choose(&args, &place).expect("found")
        };
        assert_eq!(after("a/b/c/test_a.py").0, Chosen::Pytest);
        assert_eq!(after("go.mod").1, None);
        assert!(after("a/b/test_b.py").1.is_some_and(|note| note.contains("test_b.py")));
    }

    #[test]
    fn surest_nearest_framework_is_chosen() {
        let cargo = || Chosen::Programs { framework: "cargo".into(), path: None, words: Vec::new() };
        let both = |sure| vec![found("cargo", true, cargo()), found("pytest", sure, Chosen::Pytest)];
        let (chosen, note) = decide(both(false), || nothing_found(&[])).expect("decided");
        assert_eq!(chosen, cargo());
        assert!(note.is_some_and(|note| note.contains("--framework pytest")));
        let failure = decide(both(true), || nothing_found(&[])).expect_err("two that are sure");
        assert_eq!(failure.code, crate::exit_code::USAGE);
        assert!(failure.message.contains("--framework cargo") && failure.message.contains("why pytest"), "{failure}");
        let nearer = Found { at: "/a/b".into(), ..found("pytest", true, Chosen::Pytest) };
        let (chosen, note) =
            decide(vec![found("cargo", true, cargo()), nearer], || nothing_found(&[])).expect("decided");
        assert!(chosen == Chosen::Pytest && note.is_some_and(|note| note.contains("--framework cargo")));
    }
}
