//! Finds the interpreter of a run if it is inside the project. Git usually ignores its environment, so the copy lacks it.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

use muster_frameworks::pytest;
use muster_proto::v1::RunContext;

use super::paths::Paths;

/// Lets the run use the original environment, if the copy has none and this worker can see it.
///
/// # Errors
/// Returns a readable reason if the interpreter is in neither place.
pub(super) fn find(context: &RunContext, paths: &mut Paths) -> Result<(), String> {
    let path = |bytes| Path::new(OsStr::from_bytes(bytes));
    let python =
        context.runner.iter().filter(|runner| runner.plugin == pytest::PLUGIN).flat_map(|runner| &runner.argv).next();
    let (Some(python), Some(workspace)) = (python, &context.workspace) else { return Ok(()) };
    let (original, root, copy) = (path(python), path(&workspace.root), paths.text(python));
    let Ok(below) = original.strip_prefix(root) else { return Ok(()) };
    if path(&copy).exists() {
        return Ok(());
    }
    // The interpreter is ENVIRONMENT/bin/python.
    match original.ancestors().nth(2).filter(|dir| *dir != root && dir.starts_with(root) && original.exists()) {
        Some(environment) => {
            paths.keep(environment.as_os_str().as_bytes());
            Ok(())
        }
        None => Err(format!(
            "this worker has no {}, because files that git ignores are not sent; create it with `prepare` under [workspace] \
             in muster.toml, or name an interpreter of the workers with --python",
            below.display()
        )),
    }
}

#[cfg(test)]
mod tests {
    use muster_proto::v1::{RunnerSpec, WorkspaceSpec};

    use super::*;

    #[test]
    fn copy_comes_first_and_then_the_original() {
        let dir = tempfile::tempdir().expect("a directory");
        let at = |name: &str| dir.path().join(name).into_os_string().into_encoded_bytes();
        let runner = RunnerSpec {
            plugin: pytest::PLUGIN.into(),
            argv: vec![at("p/.venv/bin/python").into()],
            ..Default::default()
        };
        let workspace = WorkspaceSpec { root: at("p").into(), ..Default::default() };
        let context = RunContext { runner: Some(runner), workspace: Some(workspace), ..Default::default() };
        let found = || {
            let mut paths = Paths::new([(at("p"), at("copy"))]);
            find(&context, &mut paths).map(|()| [paths.text(&at("p/.venv/bin")), paths.text(&at("p/tests"))])
        };
        assert!(found().expect_err("there is none").starts_with("this worker has no .venv/bin/python,"));
        for home in ["p", "copy"] {
            let bin = dir.path().join(home).join(".venv/bin");
            std::fs::create_dir_all(&bin).and_then(|()| std::fs::write(bin.join("python"), "")).expect("writable");
            assert_eq!(found(), Ok([at(&format!("{home}/.venv/bin")), at("copy/tests")]));
        }
    }
}
