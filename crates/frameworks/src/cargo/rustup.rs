//! Starts `rustdoc` without rustup's proxy, as cargo does. The proxy takes about as long as a small test program.

use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use muster_proto::v1::CommandSpec;

use super::capture::RUSTDOC;

/// Names the toolchain's own `rustdoc`, if the proxy would start that. The path holds only on this machine.
pub fn skip_proxy(command: &mut CommandSpec) {
    if command.argv.first().is_none_or(|program| program != RUSTDOC) {
        return;
    }
    let added = |name: &str| command.env.iter().find(|variable| variable.key == name);
    let variable =
        |name: &str| added(name).map(|it| OsStr::from_bytes(&it.value).into()).or_else(|| std::env::var_os(name));
    if let Some(path) = behind_proxy(&variable) {
        command.argv[0] = path.into_os_string().into_vec().into();
    }
}

/// Undoes [`skip_proxy`], so that the commands of two runs can be compared.
pub fn restore_proxy(command: &mut CommandSpec) {
    let is_of_toolchain = |path: &Path| path.ancestors().nth(3).is_some_and(|dir| dir.ends_with("toolchains"));
    let Some(program) = command.argv.first_mut() else { return };
    let path = Path::new(OsStr::from_bytes(program));
    if path.ends_with(RUSTDOC) && is_of_toolchain(path) {
        *program = RUSTDOC.into();
    }
}

fn behind_proxy(variable: &dyn Fn(&str) -> Option<OsString>) -> Option<PathBuf> {
    let search = variable("PATH")?;
    let identity = |name: &str| {
        let found = std::env::split_paths(&search).find_map(|dir| dir.join(name).metadata().ok())?;
        Some((found.dev(), found.ino()))
    };
    let toolchain = variable("RUSTUP_TOOLCHAIN").filter(|name| !name.as_bytes().contains(&b'/'))?;
    let path = Path::new(&variable("RUSTUP_HOME")?).join("toolchains").join(toolchain).join("bin").join(RUSTDOC);
    (identity(RUSTDOC)? == identity("rustup")? && path.is_absolute() && path.is_file()).then_some(path)
}

#[cfg(test)]
mod tests {
    use std::fs;

    use muster_proto::v1::EnvVar;

    use super::*;

    fn command(home: &Path, search: &str, toolchain: &str) -> CommandSpec {
        let home = home.display().to_string();
        let env = [("PATH", &*search.replace('~', &home)), ("RUSTUP_HOME", &home), ("RUSTUP_TOOLCHAIN", toolchain)]
            .map(|(key, value)| EnvVar { key: key.into(), value: value.to_owned().into() });
        CommandSpec { argv: vec![RUSTDOC.into(), "--test".into()], env: env.into(), ..CommandSpec::default() }
    }

    #[test]
    fn only_the_proxy_is_skipped() {
        let home = tempfile::tempdir().expect("a directory");
        let at = |path: &str| home.path().join(path);
        for path in ["toolchains/stable/bin/rustdoc", "bin/rustup", "own/rustdoc"].map(at) {
            fs::create_dir_all(path.parent().expect("it has one")).and_then(|()| fs::write(path, "")).expect("ours");
        }
        std::os::unix::fs::symlink("rustup", at("bin/rustdoc")).expect("ours");
        let direct = at("toolchains/stable/bin/rustdoc").display().to_string();
        for (search, toolchain, wanted) in
            [("~/bin:~/own", "stable", &*direct), ("~/own:~/bin", "stable", RUSTDOC), ("~/bin", "missing", RUSTDOC)]
        {
            let before = command(home.path(), search, toolchain);
            let mut after = before.clone();
            skip_proxy(&mut after);
            assert_eq!(after.argv[0], wanted, "{search} {toolchain}");
            restore_proxy(&mut after);
            assert_eq!(after, before);
        }
    }
}
