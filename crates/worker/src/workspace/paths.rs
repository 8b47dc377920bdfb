//! Maps paths of the machine that submitted a run to paths on this machine.

use bytes::Bytes;
use muster_frameworks::pytest;
use muster_proto::v1::{CommandSpec, EnvVar, Lease, RunContext, RunnerSpec, TestProgram};

/// Variables that tell pytest's plugin the old and the new path of the project.
const ROOTS: [&str; 2] = ["MUSTER_ORIGINAL_ROOT", "MUSTER_WORKER_ROOT"];

/// Directories that have another path on this worker, each with its new path.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Paths {
    /// Pairs of old and new path. The longest old path is first, because it may be inside another one.
    moved: Vec<(Vec<u8>, Vec<u8>)>,
    /// The variables of [`ROOTS`]. Empty if the project has not moved.
    roots: Vec<EnvVar>,
}

impl Paths {
    /// Stores the old and new paths of directories, the project first. Directories that have not moved are ignored.
    pub(crate) fn new(places: impl IntoIterator<Item = (Vec<u8>, Vec<u8>)>) -> Self {
        let mut moved: Vec<_> = places.into_iter().collect();
        let project = moved.iter().take(1).filter(|(from, to)| from != to).flat_map(|(from, to)| [from, to]);
        let roots =
            project.zip(ROOTS).map(|(path, key)| EnvVar { key: key.into(), value: path.clone().into() }).collect();
        moved.retain(|(from, to)| from != to);
        moved.sort_by(|(one, _), (other, _)| other.len().cmp(&one.len()).then_with(|| one.cmp(other)));
        Self { moved, roots }
    }

    /// Leaves a directory inside a moved one where it is.
    pub(crate) fn keep(&mut self, dir: &[u8]) {
        let at = self.moved.partition_point(|(from, _)| from.len() > dir.len());
        self.moved.insert(at, (dir.to_vec(), dir.to_vec()));
    }

    /// Maps the paths in a text, such as an argument or a variable. A path counts if it stands by itself or continues
    /// below the directory, as in `--root=/home/a/p/x` and `/home/a/p/bin:/usr/bin`. It does not count in `/home/a/p2`
    /// or `/home/a/p/../target`.
    pub(crate) fn text(&self, text: &[u8]) -> Vec<u8> {
        let mut mapped = Vec::with_capacity(text.len());
        let mut at = 0;
        while at < text.len() {
            let begins = at == 0 || !is_of_path(text[at - 1]);
            let here = &text[at..];
            let found = self.moved.iter().find(|(from, _)| {
                let ends = || here.get(from.len()).is_none_or(|next| *next == b'/' || !is_of_path(*next));
                begins && here.starts_with(from) && ends() && !here[from.len()..].starts_with(b"/../")
            });
            match found {
                Some((from, to)) => {
                    mapped.extend_from_slice(to);
                    at += from.len();
                }
                None => {
                    mapped.push(text[at]);
                    at += 1;
                }
            }
        }
        mapped
    }

    fn bytes(&self, text: &mut Bytes) {
        *text = Bytes::from(self.text(text));
    }

    fn string(&self, text: &mut String) {
        *text = String::from_utf8_lossy(&self.text(text.as_bytes())).into_owned();
    }

    fn env(&self, env: &mut [EnvVar]) {
        env.iter_mut().for_each(|variable| self.bytes(&mut variable.value));
    }

    /// Replaces the paths in the shared part of a run's leases.
    pub(crate) fn context(&self, context: &mut RunContext) {
        if self.moved.is_empty() {
            return;
        }
        self.bytes(&mut context.cwd);
        self.env(&mut context.env);
        let Some(RunnerSpec { plugin, argv, env, programs, .. }) = &mut context.runner else { return };
        argv.iter_mut().for_each(|word| self.bytes(word));
        self.env(env);
        if plugin == pytest::PLUGIN {
            env.extend_from_slice(&self.roots);
        }
        for TestProgram { argv, cwd, env, .. } in programs {
            argv.iter_mut().for_each(|word| self.string(word));
            self.string(cwd);
            env.iter_mut().for_each(|variable| self.string(&mut variable.value));
        }
    }

    /// Maps the paths in the command of one lease.
    pub(crate) fn lease(&self, lease: &mut Lease) {
        if self.moved.is_empty() {
            return;
        }
        let Some(CommandSpec { argv, cwd, env, list }) = &mut lease.command else { return };
        argv.iter_mut().for_each(|word| self.bytes(word));
        self.bytes(cwd);
        self.env(env);
        if list.as_ref().is_some_and(|list| list.framework == pytest::PLUGIN) {
            env.extend_from_slice(&self.roots);
        }
    }
}

/// Returns true if a path can continue with this byte.
fn is_of_path(byte: u8) -> bool {
    byte.is_ascii_alphanumeric()
        || matches!(byte, b'/' | b'.' | b'-' | b'_' | b'~' | b'+' | b'@' | b'%')
        || byte >= 0x80
}

#[cfg(test)]
mod tests {
    use super::*;

    fn mapped(text: &str) -> String {
        let paths = Paths::new([
            (b"/home/a/p".to_vec(), b"/w/1".to_vec()),
            (b"/home/a/p/target".to_vec(), b"/w/2".to_vec()),
            (b"/same".to_vec(), b"/same".to_vec()),
        ]);
        String::from_utf8(paths.text(text.as_bytes())).expect("text")
    }

    #[test]
    fn only_whole_directories_are_mapped() {
        let cases = [
            ("/home/a/p", "/w/1"),
            ("/home/a/p/x y", "/w/1/x y"),
            ("--root=/home/a/p/x", "--root=/w/1/x"),
            ("/home/a/p/bin:/usr/bin:/home/a/p", "/w/1/bin:/usr/bin:/w/1"),
            ("cd '/home/a/p' && ls", "cd '/w/1' && ls"),
            ("/home/a/p/target/debug/x", "/w/2/debug/x"),
            ("/home/a/p2", "/home/a/p2"),
            ("/home/a/p/../target", "/home/a/p/../target"),
            ("/home/a/p.bak/x", "/home/a/p.bak/x"),
            ("/mnt/home/a/p", "/mnt/home/a/p"),
            ("/home/a", "/home/a"),
            ("/same/x", "/same/x"),
            ("", ""),
        ];
        for (text, expected) in cases {
            assert_eq!(mapped(text), expected, "{text}");
        }
    }

    #[test]
    fn only_pytest_is_told_of_a_moved_project() {
        let told = |plugin: &str, project: &[u8]| {
            let paths = Paths::new([(b"/p".to_vec(), project.to_vec()), (b"/target".to_vec(), b"/t".to_vec())]);
            let runner = RunnerSpec { plugin: plugin.into(), ..RunnerSpec::default() };
            let mut context = RunContext { runner: Some(runner), ..RunContext::default() };
            paths.context(&mut context);
            context.runner.expect("it stays").env.into_iter().map(|variable| variable.value).collect::<Vec<_>>()
        };
        assert_eq!(told(pytest::PLUGIN, b"/w"), ["/p", "/w"]);
        assert!(told(pytest::PLUGIN, b"/p").is_empty());
        assert!(told("other", b"/w").is_empty());
    }

    #[test]
    fn run_and_lease_paths_are_mapped() {
        let paths = Paths::new([(b"/p".to_vec(), b"/w".to_vec())]);
        let variable = |value: &'static str| EnvVar { key: "K".into(), value: value.into() };
        let program = TestProgram { argv: vec!["/p/t".into()], cwd: "/p/c".into(), ..TestProgram::default() };
        let runner = RunnerSpec {
            argv: vec!["/p/.venv/bin/python".into()],
            env: vec![variable("/p/1")],
            programs: vec![program],
            ..RunnerSpec::default()
        };
        let mut context =
            RunContext { cwd: "/p/d".into(), env: vec![variable("/p/2")], runner: Some(runner), ..Default::default() };
        paths.context(&mut context);
        let runner = context.runner.expect("it stays");
        assert_eq!((&context.cwd[..], &context.env[0].value[..]), (&b"/w/d"[..], &b"/w/2"[..]));
        assert_eq!((&runner.argv[0][..], &runner.env[0].value[..]), (&b"/w/.venv/bin/python"[..], &b"/w/1"[..]));
        assert_eq!((&*runner.programs[0].argv[0], &*runner.programs[0].cwd), ("/w/t", "/w/c"));
        let command =
            CommandSpec { argv: vec!["/p/x".into()], cwd: "/p".into(), env: vec![variable("a=/p")], list: None };
        let mut lease = Lease { command: Some(command), ..Lease::default() };
        paths.lease(&mut lease);
        let command = lease.command.expect("it stays");
        assert_eq!((&command.argv[0][..], &command.cwd[..]), (&b"/w/x"[..], &b"/w"[..]));
        assert_eq!(&command.env[0].value[..], b"a=/w");
    }
}
