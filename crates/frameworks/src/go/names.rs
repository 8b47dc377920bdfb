//! Names a package: by its directory relative to the module, or by its import path.

use std::path::Path;

use muster_input::text;

use crate::limits::CONFIG_FILE_BYTES_MAX;

/// Returns the name of the package in `dir`. `base` is the root of the tested module or workspace.
pub(super) fn of_package(dir: &Path, base: &Path) -> String {
    match dir.strip_prefix(base) {
        Ok(inside) if inside.as_os_str().is_empty() => of_root(base),
        // Numbers in the order of the build would make a rerun take the other package.
        Ok(inside) if inside == Path::new(&of_root(base)) && has_tests(base) => format!("{}#2", inside.display()),
        Ok(inside) => inside.to_string_lossy().into_owned(),
        Err(_) => import_path(dir).unwrap_or_else(|| dir.to_string_lossy().into_owned()),
    }
}

fn of_root(base: &Path) -> String {
    import_path(base).map_or_else(|| last(base), |path| short(&path).to_owned())
}

/// Go finds no tests in an unreadable directory either.
fn has_tests(dir: &Path) -> bool {
    let mut entries = dir.read_dir().into_iter().flatten().flatten();
    entries.any(|entry| entry.file_name().as_encoded_bytes().ends_with(b"_test.go"))
}

fn last(dir: &Path) -> String {
    dir.file_name().map_or_else(|| "root".to_owned(), |name| name.to_string_lossy().into_owned())
}

/// Returns the path of the nearest module above, joined with the path from there.
pub fn import_path(dir: &Path) -> Option<String> {
    let module = |above: &Path| {
        let file = above.join("go.mod");
        let text = text::read(&file, CONFIG_FILE_BYTES_MAX).ok()??;
        Some((module_path(&text)?, above.to_owned()))
    };
    let (module, root) = dir.ancestors().find_map(module)?;
    let inside = dir.strip_prefix(root).ok()?.to_string_lossy().into_owned();
    Some(if inside.is_empty() { module } else { format!("{module}/{inside}") })
}

/// Returns the text after `module` in `go.mod`.
fn module_path(text: &str) -> Option<String> {
    let line = text.lines().map(str::trim).find(|line| line.starts_with("module "))?;
    let path = line.split_whitespace().nth(1)?.trim_matches(['"', '`']);
    (!path.is_empty()).then(|| path.to_owned())
}

/// Returns the last element of an import path that is not a version.
fn short(path: &str) -> &str {
    let is_version = |element: &&str| {
        element.strip_prefix('v').is_some_and(|rest| !rest.is_empty() && rest.bytes().all(|byte| byte.is_ascii_digit()))
    };
    path.rsplit('/').find(|element| !is_version(element)).unwrap_or(path)
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn root_keeps_a_shared_name() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let base = dir.path();
        fs::write(base.join("go.mod"), "module example.com/m\n").expect("writable");
        assert_eq!(of_package(&base.join("m"), base), "m");
        fs::write(base.join("a_test.go"), "package m\n").expect("writable");
        assert_eq!([of_package(&base.join("m"), base), of_package(base, base)], ["m#2", "m"]);
    }

    #[test]
    fn directory_or_import_names_package() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let (base, other) = (dir.path().join("m"), dir.path().join("n/deep"));
        fs::create_dir_all(base.join("a/b")).expect("writable");
        fs::create_dir_all(&other).expect("writable");
        fs::write(base.join("go.mod"), "// x\nmodule example.com/tool/v2 // y\n\ngo 1.19\n").expect("writable");
        fs::write(dir.path().join("n/go.mod"), "module \"example.com/n\"\n").expect("writable");
        assert_eq!(of_package(&base.join("a/b"), &base), "a/b");
        assert_eq!(of_package(&base, &base), "tool");
        assert_eq!(of_package(&other, &base), "example.com/n/deep");
        assert_eq!(of_package(Path::new("/nowhere/x"), &base), "/nowhere/x");
    }
}
