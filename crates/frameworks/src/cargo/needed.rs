//! Finds what tests need from cargo's target directory besides the programs. Workers of a cluster get it with them.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::fs::{self, File};
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use ignore::WalkBuilder;

/// Extensions of what a C compiler leaves. These files are large, and already part of the programs.
const LINKED: [&str; 2] = ["o", "a"];
/// Name of the file that is sent for an empty directory.
const PLACEHOLDER: &str = ".keep";

/// Returns the files for programs that cargo starts with these variables: what their build scripts made,
/// libraries of other build scripts, and a file that stands for `CARGO_TARGET_TMPDIR`.
///
/// # Errors
/// Names the directory or file that cannot be read or written.
pub fn files<'a>(built: &[PathBuf], env: impl Iterator<Item = (&'a [u8], &'a [u8])>) -> io::Result<Vec<PathBuf>> {
    let profiles: BTreeSet<&Path> = built.iter().filter_map(|path| profile_of(path)).collect();
    let is_made = |dir: &PathBuf| profiles.iter().any(|profile| dir.starts_with(profile.join("build"))) && dir.is_dir();
    let (mut outputs, mut searched) = (BTreeSet::new(), BTreeSet::new());
    for (key, value) in env {
        match key {
            b"OUT_DIR" => outputs.extend([PathBuf::from(OsStr::from_bytes(value))]),
            b"LD_LIBRARY_PATH" => searched.extend(std::env::split_paths(OsStr::from_bytes(value))),
            _ => {}
        }
    }
    let mut files = Vec::new();
    for dir in outputs.into_iter().filter(is_made) {
        let is_linked = |path: &PathBuf| LINKED.iter().any(|end| has_extension(path, end));
        files.extend(files_in(&dir, None)?.into_iter().filter(|path| !is_linked(path)));
    }
    // Doc tests are linked where they run. Only for them does `built` have Rust's libraries.
    let links = built.iter().any(|path| has_extension(path, "rlib"));
    for dir in searched.into_iter().filter(is_made) {
        let is_library = |path: &PathBuf| is_shared_library(path) || links && has_extension(path, "a");
        files.extend(files_in(&dir, Some(1))?.into_iter().filter(is_library));
    }
    for scratch in profiles.iter().map(|profile| profile.with_file_name("tmp")).filter(|dir| dir.is_dir()) {
        files.push(placeholder(&scratch)?);
    }
    Ok(files)
}

/// Returns the directory `TARGET/PROFILE` of a test program or a library.
fn profile_of(built: &Path) -> Option<&Path> {
    let dir = built.parent()?;
    if dir.ends_with("deps") || dir.ends_with("examples") {
        return dir.parent();
    }
    // From Rust 1.100 on, it is in `TARGET/PROFILE/build/PACKAGE/HASH/out`.
    dir.ancestors().nth(3).filter(|build| dir.ends_with("out") && build.ends_with("build"))?.parent()
}

fn files_in(dir: &Path, depth_max: Option<usize>) -> io::Result<Vec<PathBuf>> {
    let mut files = Vec::new();
    for entry in WalkBuilder::new(dir).standard_filters(false).max_depth(depth_max).build() {
        let entry = entry.map_err(io::Error::other)?;
        if entry.file_type().is_some_and(|kind| !kind.is_dir()) {
            files.push(entry.into_path());
        }
    }
    Ok(files)
}

fn has_extension(path: &Path, wanted: &str) -> bool {
    path.extension().is_some_and(|end| end == wanted)
}

/// Returns true for `libx.so` and `libx.so.1`.
fn is_shared_library(path: &Path) -> bool {
    path.file_name().is_some_and(|name| name.as_bytes().split(|byte| *byte == b'.').skip(1).any(|part| part == b"so"))
}

fn placeholder(dir: &Path) -> io::Result<PathBuf> {
    let path = dir.join(PLACEHOLDER);
    if fs::symlink_metadata(&path).is_err() {
        File::create(&path).map_err(|error| io::Error::new(error.kind(), format!("{}: {error}", path.display())))?;
    }
    Ok(path)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn profile_is_found_in_each_layout() {
        for built in ["deps/t-1", "examples/e-1", "build/deps/1/out/t-1"] {
            assert_eq!(profile_of(&Path::new("/t/debug").join(built)), Some(Path::new("/t/debug")), "{built}");
        }
        assert_eq!(profile_of(Path::new("/build/shop/target/debug/shop")), None);
    }

    #[test]
    fn only_what_tests_can_use_is_needed() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let at = |name: &str| dir.path().join(name).to_str().expect("text").to_owned();
        let wanted = ["debug/build/mine/out/deep/.made.rs", "debug/build/other/out/libx.so.1", "tmp/.keep"];
        let others =
            ["debug/build/mine/out/x.o", "debug/build/other/out/liby.a", "debug/deps/libm.so", "tmp/left", "else/x"];
        for name in wanted[..2].iter().chain(&others) {
            fs::create_dir_all(Path::new(&at(name)).parent().expect("it has one")).expect("writable");
            fs::write(at(name), "").expect("writable");
        }
        let searched = ["debug/build/other/out", "debug/build/gone", "debug/deps"].map(at).join(":");
        let env = [("OUT_DIR", at("debug/build/mine/out")), ("OUT_DIR", at("else")), ("LD_LIBRARY_PATH", searched)];
        let env = env.iter().map(|(key, value)| (key.as_bytes(), value.as_bytes()));
        let found = files(&[at("debug/deps/libt-1.rlib").into()], env.clone()).expect("readable");
        assert!(found.contains(&at(others[1]).into()), "doc tests link it: {found:?}");
        let found = files(&[at("debug/deps/t-1").into()], env).expect("readable");
        assert_eq!(found, wanted.map(|name| PathBuf::from(at(name))));
        assert!(found.iter().all(|path| path.is_file()));
    }
}
