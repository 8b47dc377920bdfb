//! Reuses the programs of earlier runs. Go links every test program anew, which often takes longer than its tests.
//!
//! With `-toolexec`, Go starts its linker through muster. The linker's `-buildid` is Go's digest of all inputs of the
//! program, by which Go caches test results.

use std::env;
use std::ffi::OsString;
use std::fs::{self, File};
use std::io::{self, BufReader};
use std::os::unix::fs::OpenOptionsExt;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};

use xxhash_rust::xxh3::{Xxh3, xxh3_128};

use super::request::KEEP_VARIABLE;
use super::settings::{fields, flag_value};
use crate::capture::finish;

/// Hidden command of muster that runs [`tool_main`].
pub const COMMAND: &str = "link-go";
const SHELL: &str = "/bin/sh";
/// Flags of the linker that read and write no further files. With any other one, the program is linked anew.
const SWITCHES: [&str; 3] = ["-s", "-w", "-race"];
const WITH_VALUE: [&str; 6] = ["-X", "-buildid", "-buildmode", "-checklinkname", "-extld", "-installsuffix"];
/// Directory beside a new program, for its key and the linker's temporary files.
const SCRATCH: &str = "muster-link";
const KEY: &str = "key";
/// The mode that Go's linker asks for.
const PROGRAM_MODE: u32 = 0o775;

/// Returns the `-toolexec` flag for the quoted path of muster, or `None` on a machine without a shell. The shell runs
/// the commands in `first` before each tool.
pub(super) fn flag(muster: &str, first: &str) -> Option<String> {
    // Go starts thousands of other tools, and a shell passes them on in a fifth of muster's time.
    let script =
        format!(r#"case $1:$2:$GOFLAGS in */link:-o:*|*-toolexec=*) exec "$0" {COMMAND} "$@";; esac; exec "$@""#);
    Path::new(SHELL).exists().then(|| format!("-toolexec={SHELL} -c '{first}{script}' {muster}"))
}

/// Runs in place of one of Go's tools. `words` are its path and its arguments.
pub fn tool_main(words: impl Iterator<Item = OsString>) -> ExitCode {
    finish(run_tool(words.collect()))
}

fn run_tool(mut words: Vec<OsString>) -> Result<(), String> {
    // Ours on the command line has replaced the user's.
    if let Some(own) = flag_value("toolexec") {
        words.splice(..0, fields(&own).map(OsString::from));
    } else if let Some((link, dir)) = Link::read(&words).zip(env::var_os(KEEP_VARIABLE)) {
        let scratch = link.program.with_file_name(SCRATCH);
        let noted = fs::create_dir_all(&scratch).and_then(|()| fs::write(scratch.join(KEY), &link.key));
        noted.map_err(|error| format!("cannot write in {}: {error}", scratch.display()))?;
        if link.reuse(Path::new(&dir)) {
            return Ok(());
        }
        words.splice(1..1, ["-tmpdir".into(), scratch.into()]);
    }
    let (tool, args) = words.split_first().ok_or("no tool was named: this is a part of muster, not a command")?;
    Err(format!("cannot start {}: {}", tool.display(), Command::new(tool).args(args).exec()))
}

/// A call of the linker whose result may be reused.
struct Link {
    program: PathBuf,
    /// Digest of everything that the program depends on.
    key: String,
}

impl Link {
    fn read(words: &[OsString]) -> Option<Self> {
        let words: Vec<&str> = words.iter().map(|word| word.to_str()).collect::<Option<_>>()?;
        let [linker, "-o", program, "-importcfg", imports, flags @ .., _main] = words.as_slice() else { return None };
        let imports = fs::read_to_string(imports).ok().filter(|_| allow_reuse(flags))?;
        // The paths of packages are temporary, and the build id covers their contents.
        let settings = imports.lines().filter(|line| !line.starts_with("packagefile "));
        let inputs: Vec<&str> = flags.iter().copied().chain(settings).chain([*linker]).collect();
        Some(Self { program: program.into(), key: format!("{:032x}", xxh3_128(inputs.join("\0").as_bytes())) })
    }

    /// Copies the program from a directory of programs beside `dir`. Returns false if none has it undamaged.
    fn reuse(&self, dir: &Path) -> bool {
        let others = dir.parent().and_then(|home| fs::read_dir(home).ok());
        others.into_iter().flatten().flatten().any(|other| self.copy_from(&other.path()).unwrap_or(false))
    }

    fn copy_from(&self, dir: &Path) -> io::Result<bool> {
        let record = fs::read_to_string(record_in(dir, &self.key))?;
        let Some((expected, kept)) = record.split_once(' ') else { return Ok(false) };
        let mut kept = File::open(dir.join(kept))?;
        // A hard link would keep what an earlier run did to the file, such as `setcap`.
        let mut copy =
            File::options().write(true).create(true).truncate(true).mode(PROGRAM_MODE).open(&self.program)?;
        io::copy(&mut kept, &mut copy)?;
        Ok(digest(&self.program)? == expected)
    }
}

fn allow_reuse(flags: &[&str]) -> bool {
    let mut words = flags.iter();
    while let Some(word) = words.next() {
        let is_known = match word.split_once('=') {
            Some((name, _)) => WITH_VALUE.contains(&name),
            None => SWITCHES.contains(word) || WITH_VALUE.contains(word) && words.next().is_some(),
        };
        if !is_known {
            return false;
        }
    }
    // Go's own id comes before any of the user's.
    flags.iter().find_map(|flag| flag.strip_prefix("-buildid=")).is_some_and(|id| id.contains('/'))
}

/// Offers `program` to later runs. It is `kept` in the directory of programs `dir`.
pub(super) fn remember(program: &Path, kept: &Path, dir: &Path) -> io::Result<()> {
    let scratch = program.with_file_name(SCRATCH);
    let key = match fs::read_to_string(scratch.join(KEY)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        key => key?,
    };
    // Further files are for the system's linker, which reads libraries that the build id does not cover.
    if fs::read_dir(scratch)?.count() > 1 {
        return Ok(());
    }
    let place = kept.strip_prefix(dir).unwrap_or(kept);
    fs::write(record_in(dir, &key), format!("{} {}", digest(kept)?, place.display()))
}

fn record_in(dir: &Path, key: &str) -> PathBuf {
    dir.join(format!("{key}.linked"))
}

fn digest(path: &Path) -> io::Result<String> {
    let mut hasher = Xxh3::new();
    io::copy(&mut BufReader::with_capacity(1 << 16, File::open(path)?), &mut hasher)?;
    Ok(format!("{:032x}", hasher.digest128()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_known_linker_flags_allow_reuse() {
        let allows = |flags: &str| allow_reuse(&flags.split(' ').collect::<Vec<_>>());
        assert!(allows("-installsuffix race -s -w -X=a.b=c -buildid=a/b -X a.v=1 -race -buildid= -extld=gcc"));
        for flags in ["-s", "-buildid=", "-buildid=a/b -dumpdep", "-buildid=a/b @more", "-buildid=a/b -libgcc=x.a"] {
            assert!(!allows(flags), "{flags}");
        }
    }
}
