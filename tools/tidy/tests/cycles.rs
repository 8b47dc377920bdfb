//! Files of a crate do not import each other: what two of them share has a file of its own.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use syn::visit::Visit;
use syn::{ItemUse, UseTree};

/// Module path below `src`; empty for the root of the crate.
type Module = Vec<String>;

/// Paths that a file names in `use` items and in code, as written.
#[derive(Default)]
struct Paths(Vec<Vec<String>>);

impl Paths {
    fn tree(&mut self, before: &[String], tree: &UseTree) {
        let with = |name: &syn::Ident| [before, &[name.to_string()]].concat();
        match tree {
            UseTree::Path(path) => self.tree(&with(&path.ident), &path.tree),
            UseTree::Name(name) => self.0.push(with(&name.ident)),
            UseTree::Rename(name) => self.0.push(with(&name.ident)),
            UseTree::Glob(_) => self.0.push(before.to_vec()),
            UseTree::Group(group) => group.items.iter().for_each(|tree| self.tree(before, tree)),
        }
    }
}

impl<'a> Visit<'a> for Paths {
    fn visit_item_use(&mut self, item: &'a ItemUse) {
        self.tree(&[], &item.tree);
    }

    fn visit_path(&mut self, path: &'a syn::Path) {
        self.0.push(path.segments.iter().map(|part| part.ident.to_string()).collect());
        syn::visit::visit_path(self, path);
    }

    fn visit_item_mod(&mut self, item: &'a syn::ItemMod) {
        // Tests may use everything, and other modules have files of their own.
        if item.ident != "tests" {
            syn::visit::visit_item_mod(self, item);
        }
    }
}

fn files(dir: &Path, found: &mut Vec<PathBuf>) {
    for entry in std::fs::read_dir(dir).expect("a directory").map(|entry| entry.expect("readable").path()) {
        if entry.is_dir() {
            files(&entry, found);
        } else if entry.extension().is_some_and(|kind| kind == "rs") {
            found.push(entry);
        }
    }
}

fn module(src: &Path, file: &Path) -> Module {
    let path = file.strip_prefix(src).expect("below src").with_extension("");
    let mut parts: Module = path.iter().map(|part| part.to_string_lossy().into_owned()).collect();
    parts.pop_if(|last| matches!(last.as_str(), "mod" | "lib" | "main"));
    parts
}

/// The module in `all` that a path leads to, seen from `own`.
fn target(path: &[String], own: &Module, all: &BTreeSet<Module>) -> Option<Module> {
    let up = path.iter().take_while(|part| *part == "super").count();
    let mut full = match path.first().map(String::as_str)? {
        "crate" => path[1..].to_vec(),
        "super" if up <= own.len() => [&own[..own.len() - up], &path[up..]].concat(),
        "self" => [own, &path[1..]].concat(),
        _ => return None,
    };
    while !full.is_empty() && !all.contains(&full) {
        full.pop();
    }
    (!full.is_empty() && full != *own).then_some(full)
}

fn pairs(src: &Path) -> BTreeSet<(String, String)> {
    let mut found = Vec::new();
    files(src, &mut found);
    let modules: BTreeMap<Module, PathBuf> = found.into_iter().map(|file| (module(src, &file), file)).collect();
    let all: BTreeSet<Module> = modules.keys().cloned().collect();
    let mut uses = BTreeSet::new();
    for (own, file) in &modules {
        let text = std::fs::read_to_string(file).expect("readable");
        let mut paths = Paths::default();
        paths.visit_file(&syn::parse_file(&text).expect("Rust"));
        uses.extend(paths.0.iter().filter_map(|path| Some((own.clone(), target(path, own, &all)?))));
    }
    let is_inside = |one: &Module, other: &Module| one.starts_with(other) || other.starts_with(one);
    let both = uses.iter().filter(|(one, other)| one < other && uses.contains(&(other.clone(), one.clone())));
    both.filter(|(one, other)| !is_inside(one, other)).map(|(one, other)| (one.join("/"), other.join("/"))).collect()
}

#[test]
fn files_do_not_import_each_other() {
    let crates = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../crates");
    let mut found = BTreeSet::new();
    for entry in std::fs::read_dir(&crates).expect("crates") {
        let dir = entry.expect("readable").path();
        let name = dir.file_name().unwrap_or_default().to_string_lossy().into_owned();
        found.extend(
            pairs(&dir.join("src"))
                .into_iter()
                .map(|(one, other)| (format!("{name}/{one}"), format!("{name}/{other}"))),
        );
    }
    assert!(found.is_empty(), "move what these files share into a file that imports neither: {found:#?}");
}
