//! Options that control how the workers of a cluster get the project files.

use std::path::PathBuf;

use clap::Args;

#[derive(Clone, Debug, Args)]
pub(crate) struct WorkspaceArgs {
    /// Method to get the project files to workers: snapshot sends the files that git tracks or does not ignore, with
    /// your edits; shared:PATH uses a directory that workers have; git:URL@REVISION checks them out; none expects them
    /// at the same path [default: with --cluster snapshot, for commands outside of a git repository none]
    #[arg(long, value_name = "HOW", value_parser = parse)]
    pub(crate) workspace: Option<How>,
    /// Command that each worker runs in the project files before the first test, once per version of the files, such as
    /// 'pip install -r requirements.txt -t deps' [default: prepare in muster.toml]
    #[arg(long, value_name = "COMMAND")]
    pub(crate) prepare: Option<String>,
}

/// Value of the option `--workspace`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum How {
    /// The files exist on each worker, under the same path.
    None,
    /// The files are sent to the workers.
    Snapshot,
    /// The files exist on each worker, under this path.
    Shared(PathBuf),
    /// The files are a revision of a Git repository.
    Git { url: String, revision: String },
}

fn parse(text: &str) -> Result<How, String> {
    match text.split_once(':') {
        None if text == "none" => Ok(How::None),
        None if text == "snapshot" => Ok(How::Snapshot),
        Some(("shared", path)) if path.starts_with('/') => Ok(How::Shared(PathBuf::from(path))),
        Some(("shared", _)) => Err("the path must be absolute".into()),
        Some(("git", rest)) => match rest.rsplit_once('@') {
            Some((url, revision)) if is_word(url) && is_word(revision) && has_path(url) => {
                Ok(How::Git { url: url.to_owned(), revision: revision.to_owned() })
            }
            _ => Err("write it as git:URL@REVISION".into()),
        },
        _ => Err("write it as snapshot, none, shared:PATH or git:URL@REVISION".into()),
    }
}

/// Returns false for `https://user:password`, which is left of an address without a revision.
fn has_path(url: &str) -> bool {
    url.split_once("://").is_none_or(|(_, rest)| rest.contains(['/', '@']))
}

/// Returns true if git cannot mistake the text for an option.
fn is_word(text: &str) -> bool {
    !text.is_empty() && !text.starts_with('-')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unknown_workspace_method_refused() {
        assert_eq!(parse("none"), Ok(How::None));
        assert_eq!(parse("snapshot"), Ok(How::Snapshot));
        assert_eq!(parse("shared:/srv/a:b"), Ok(How::Shared("/srv/a:b".into())));
        let git = How::Git { url: "ssh://git@h/r.git".into(), revision: "main".into() };
        assert_eq!(parse("git:ssh://git@h/r.git@main"), Ok(git));
        for wrong in [
            "git:x",
            "git:@main",
            "git:x@",
            "git:--upload-pack=x@y",
            "git:x@-y",
            "",
            "snap",
            "shared",
            "shared:",
            "shared:rel",
            "snapshot:x",
        ] {
            assert!(parse(wrong).is_err(), "{wrong}");
        }
    }
}
