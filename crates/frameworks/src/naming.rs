//! Names of tasks: printable, bounded, and unique in a run.

use std::collections::BTreeMap;

use crate::limits::NAME_BODY_BYTES_MAX;

pub(crate) use muster_input::printable;

/// Returns a name of at most `NAME_BODY_BYTES_MAX` bytes. A longer one is cut and ends in a digest of the whole name.
pub(crate) fn bounded(name: String) -> String {
    if name.len() <= NAME_BODY_BYTES_MAX {
        return name;
    }
    let digest = format!("...#{:016x}", xxhash_rust::xxh3::xxh3_64(name.as_bytes()));
    let end = name.floor_char_boundary(NAME_BODY_BYTES_MAX - digest.len());
    name[..end].to_owned() + &digest
}

/// Distinguishes equal names: the second `true` becomes `true #2`.
#[derive(Default)]
pub(crate) struct Names {
    /// Names in use, with their lines.
    taken: BTreeMap<String, usize>,
    /// Number of requests for each name.
    asked: BTreeMap<String, u32>,
}

impl Names {
    /// Reserves a name that the user chose. If it is in use, returns the line that has it as the error.
    pub(crate) fn take(&mut self, name: &str, line: usize) -> Result<(), usize> {
        match self.taken.get(name) {
            Some(first) => Err(*first),
            None => {
                self.taken.insert(name.to_owned(), line);
                Ok(())
            }
        }
    }

    /// Reserves a generated name, with a number if the name is in use. All names that users chose must be reserved
    /// before.
    pub(crate) fn make(&mut self, name: &str, line: usize) -> String {
        let asked = self.asked.entry(name.to_owned()).or_default();
        loop {
            *asked += 1;
            let candidate = if *asked == 1 { name.to_owned() } else { format!("{name} #{asked}") };
            if !self.taken.contains_key(&candidate) {
                self.taken.insert(candidate.clone(), line);
                return candidate;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use muster_proto::limits::TASK_NAME_BYTES_MAX;

    use super::*;

    #[test]
    fn long_names_are_cut_but_distinct() {
        let (one, two) = ("\u{e9}".repeat(2_000) + "1", "\u{e9}".repeat(2_000) + "2");
        let (one, two) = (bounded(one), bounded(two));
        assert_ne!(one, two);
        assert!(one.len() <= NAME_BODY_BYTES_MAX && one.len() > NAME_BODY_BYTES_MAX - 4);
        assert!(Names::default().make(&one, 1).len() <= TASK_NAME_BYTES_MAX);
    }

    #[test]
    fn generated_names_skip_chosen_ones() {
        let mut names = Names::default();
        names.take("true #2", 9).expect("free");
        assert_eq!(names.take("true #2", 10), Err(9));
        let made: Vec<_> = (0..3).map(|line| names.make("true", line)).collect();
        assert_eq!(made, ["true", "true #3", "true #4"]);
    }
}
