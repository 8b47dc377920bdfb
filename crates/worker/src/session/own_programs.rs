//! Puts this machine's paths of muster and its plugin into the commands of a run.

use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::OsStrExt;

use bytes::Bytes;
use muster_frameworks::{BATCH_PLUGIN, LIST_WORD, pytest};
use muster_proto::v1::{ListTests, RunContext};

use super::Session;

impl Session<'_> {
    /// Replaces the placeholder for muster's own plugin file with its path. If the file cannot be written, the
    /// placeholder stays, and the start of the runner reports that the file does not exist.
    pub(super) fn fill_in_plugin(&self, context: &mut RunContext) {
        let Some(runner) = &mut context.runner else { return };
        if runner.plugin == BATCH_PLUGIN {
            runner.argv = self.config.runner_command.iter().map(|word| word.as_bytes().to_vec().into()).collect();
            return;
        }
        if runner.plugin == pytest::PLUGIN && self.prepared.contains_key(&context.run_id) {
            // The suite was just loaded with these files, and its first test is waiting.
            pytest::fill_in(&mut runner.argv, &pytest::installed(&self.config.data.plugins()));
        } else if runner.plugin == pytest::PLUGIN {
            self.fill_in_place(&mut runner.argv);
        }
    }

    fn fill_in_place(&self, argv: &mut [Bytes]) {
        if !argv.iter().any(|arg| arg == pytest::PLUGIN_ARGUMENT.as_bytes()) {
            return;
        }
        match pytest::install(&self.config.data.plugins()) {
            Ok(entry) => pytest::fill_in(argv, &entry),
            Err(error) => tracing::error!("cannot write muster's own files for pytest: {error}"),
        }
    }

    /// Returns the command that starts muster's own lister, which starts `argv`. It contains no path of the machine
    /// that submitted the run.
    pub(super) fn lister(&self, list: &ListTests, mut argv: Vec<Bytes>) -> Vec<Bytes> {
        let bytes = |word: &OsStr| Bytes::copy_from_slice(word.as_bytes());
        if list.framework == pytest::PLUGIN {
            self.fill_in_place(&mut argv);
        }
        let sockets = self.config.data.tmp();
        let own = [OsStr::new(LIST_WORD), OsStr::new(&list.framework), OsStr::new(&list.run_id), sockets.as_os_str()];
        let muster = self.config.runner_command.iter().map(OsString::as_os_str);
        muster.chain(own).map(bytes).chain(argv).collect()
    }
}
