//! Recognises runs whose tests write their expected results anew.

use muster_frameworks::{Framework, go};
use muster_proto::v1::EnvVar;

use super::Invocation;

/// Variables of snapshot libraries, each with the values that turn updates on. An empty list means all but `OFF`.
const VARIABLES: [(&str, &[&str]); 10] = [
    ("BLESS", &[]),
    ("INSTA_UPDATE", &["1", "always", "force", "new", "unseen"]),
    ("SNAPSHOTS", &["overwrite"]),
    ("TRYBUILD", &["overwrite"]),
    ("TRYCMD", &["overwrite"]),
    ("UPDATE_EXPECT", &[]),
    ("UPDATE_GOLDEN", &[]),
    ("UPDATE_GOLDENFILES", &[]),
    ("UPDATE_SNAPS", &[]),
    ("UPDATE_SNAPSHOTS", &[]),
];
const OFF: [&str; 3] = ["", "0", "false"];

/// Returns the flag or the variable that turns updates on.
pub(super) fn asked_by(asked: &Invocation, env: &[EnvVar]) -> Option<String> {
    let flag = go::arguments::rewriting(&asked.words).filter(|_| asked.framework == Framework::Go.name());
    flag.or_else(|| env.iter().find_map(variable)).map(str::to_owned)
}

fn variable(EnvVar { key, value }: &EnvVar) -> Option<&'static str> {
    let (name, values) = VARIABLES.iter().find(|(name, _)| name.as_bytes() == key)?;
    let is_among = |values: &[&str]| values.iter().any(|one| one.as_bytes() == value);
    (if values.is_empty() { !is_among(&OFF) } else { is_among(values) }).then_some(name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn variable_counts_only_if_it_is_on() {
        let found = |key: &'static str, value: &'static str| variable(&EnvVar { key: key.into(), value: value.into() });
        assert_eq!(found("UPDATE_EXPECT", "1"), Some("UPDATE_EXPECT"));
        assert_eq!(found("INSTA_UPDATE", "always"), Some("INSTA_UPDATE"));
        assert_eq!([found("UPDATE_EXPECT", "0"), found("INSTA_UPDATE", "no"), found("UPDATE", "1")], [None; 3]);
    }
}
