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
use std::time::Duration;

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
/// Directory beside those of the builds, with the latest program of each package. Runs of a few packages would
/// otherwise push out the programs of all others.
pub const LATEST: &str = "latest";
/// Variable in which Go tells its tools the import path.
const PACKAGE_VARIABLE: &str = "TOOLEXEC_IMPORTPATH";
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
        let key = format!("{} {}", link.key, link.package);
        let noted = fs::create_dir_all(&scratch).and_then(|()| fs::write(scratch.join(KEY), key));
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
    /// Digest of the import path. Two packages with the same one only replace each other's program.
    package: String,
}

impl Link {
    fn read(words: &[OsString]) -> Option<Self> {
        let words: Vec<&str> = words.iter().map(|word| word.to_str()).collect::<Option<_>>()?;
        let [linker, "-o", program, "-importcfg", imports, flags @ .., _main] = words.as_slice() else { return None };
        let imports = fs::read_to_string(imports).ok().filter(|_| allow_reuse(flags))?;
        // The paths of packages are temporary, and the build id covers their contents.
        let settings = imports.lines().filter(|line| !line.starts_with("packagefile "));
        let inputs: Vec<&str> = flags.iter().copied().chain(settings).chain([*linker]).collect();
        let package = env::var_os(PACKAGE_VARIABLE).unwrap_or_default();
        let [key, package] =
            [inputs.join("\0").as_bytes(), package.as_encoded_bytes()].map(|text| format!("{:032x}", xxh3_128(text)));
        Some(Self { program: program.into(), key, package })
    }

    /// Copies the program from a directory beside `dir`. Returns false if none has it undamaged.
    fn reuse(&self, dir: &Path) -> bool {
        let mut others = dir.parent().and_then(|home| fs::read_dir(home).ok()).into_iter().flatten().flatten();
        self.copy_latest(&dir.with_file_name(LATEST)).unwrap_or(false)
            || others.any(|other| self.copy_from_build(&other.path()).unwrap_or(false))
    }

    fn copy_latest(&self, latest: &Path) -> io::Result<bool> {
        match fs::read_to_string(record_in(latest, &self.package))?.split_once(' ') {
            Some((expected, key)) if key == self.key => self.copy(&latest.join(&self.package), expected),
            _ => Ok(false),
        }
    }

    fn copy_from_build(&self, dir: &Path) -> io::Result<bool> {
        let record = fs::read_to_string(record_in(dir, &self.key))?;
        record.split_once(' ').map_or(Ok(false), |(expected, kept)| self.copy(&dir.join(kept), expected))
    }

    /// Returns true if the copy has the `expected` digest.
    fn copy(&self, kept: &Path, expected: &str) -> io::Result<bool> {
        let mut kept = File::open(kept)?;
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
    let noted = match fs::read_to_string(scratch.join(KEY)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        noted => noted?,
    };
    let (key, package) = noted.split_once(' ').ok_or_else(|| io::Error::other("the program's key is damaged"))?;
    // Further files are for the system's linker, which reads libraries that the build id does not cover.
    if fs::read_dir(scratch)?.count() > 1 {
        return Ok(());
    }
    let (digest, place) = (digest(kept)?, kept.strip_prefix(dir).unwrap_or(kept));
    fs::write(record_in(dir, key), format!("{digest} {}", place.display()))?;
    let latest = dir.with_file_name(LATEST);
    let (file, record) = (latest.join(package), record_in(&latest, package));
    fs::create_dir_all(&latest)?;
    // Renaming over an old file would make ext4 write the new one to disk at once.
    for old in [&record, &file] {
        match fs::remove_file(old) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            removed => removed?,
        }
    }
    // Without hard links, only the builds have programs. Of two builds at once one wins, and the digest tells which.
    if fs::hard_link(kept, &file).is_ok() { fs::write(record, format!("{digest} {key}")) } else { Ok(()) }
}

/// Removes the latest programs that no build in `home` has used for this long. What stays is tried again next time.
pub fn forget_unused(home: &Path, unused_max: Duration) {
    for entry in fs::read_dir(home.join(LATEST)).into_iter().flatten().flatten() {
        let age = entry.metadata().and_then(|about| about.modified()).map(|written| written.elapsed());
        if matches!(age, Ok(Ok(age)) if age > unused_max) {
            let _ = fs::remove_file(entry.path());
        }
    }
}

fn record_in(dir: &Path, name: &str) -> PathBuf {
    dir.join(format!("{name}.linked"))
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

    #[test]
    fn only_long_unused_programs_are_forgotten() {
        let home = tempfile::tempdir().expect("a temporary directory");
        let [old, new] = ["old", "new"].map(|name| home.path().join(LATEST).join(name));
        fs::create_dir(home.path().join(LATEST)).expect("writable");
        File::create(&old).and_then(|file| file.set_modified(std::time::UNIX_EPOCH)).expect("writable");
        File::create(&new).expect("writable");
        forget_unused(home.path(), Duration::from_hours(1));
        assert_eq!((old.exists(), new.exists()), (false, true));
    }
}
