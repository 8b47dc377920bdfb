//! Decides which doc tests may be compiled before their turn. The runner holds them back at rustdoc's first output.

use muster_proto::v1::CommandSpec;

use super::capture::RUSTDOC;
use super::doc_examples::needs_one_slot;
use super::user_runner::RUNTOOL;

/// Returns true if this command prints something before it runs any test or program of the user.
pub(super) fn is_safe_ahead(command: &CommandSpec) -> bool {
    let mut words = command.argv.iter().map(|word| String::from_utf8_lossy(word));
    // Some formats print nothing until the end.
    words.next().is_some_and(|program| program == RUSTDOC)
        && !words.any(|word| word.starts_with(RUNTOOL) || word.contains("--format"))
        && !needs_one_slot(&command.env)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wrappers_and_other_formats_are_not_safe() {
        let is_safe = |line: &str| {
            let argv = line.split(' ').map(|word| word.to_owned().into()).collect();
            is_safe_ahead(&CommandSpec { argv, ..CommandSpec::default() })
        };
        assert!(is_safe("rustdoc --test src/lib.rs --test-args login"));
        for line in ["/own/rustdoc --test", "rustdoc --test-runtool flash", "rustdoc --test-args --format=junit"] {
            assert!(!is_safe(line), "{line}");
        }
    }
}
