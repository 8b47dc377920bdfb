//! Puts together Go's profile of coverage from the versions of all workers.

/// Each version begins with the lines that were sent: the mode, and code without tests. These are kept once.
pub(super) fn join(versions: &[Vec<u8>]) -> Vec<u8> {
    let Some((first, others)) = versions.split_first() else { return Vec::new() };
    let mut joined = first.clone();
    for other in others {
        let is_repeated =
            |(line, own): &(&[u8], &[u8])| line == own && (line.starts_with(b"mode:") || line.ends_with(b" 0\n"));
        let repeated: usize = lines(first).zip(lines(other)).take_while(is_repeated).map(|(line, _)| line.len()).sum();
        joined.extend_from_slice(&other[repeated..]);
    }
    joined
}

fn lines(text: &[u8]) -> impl Iterator<Item = &[u8]> {
    text.split_inclusive(|byte| *byte == b'\n')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counts_of_all_workers_are_kept() {
        let version = |own: &str| format!("mode: count\nuntested.go:1.1,2.2 1 0\na.go:1.1,2.2 1 1\n{own}").into_bytes();
        assert_eq!(join(&[version(""), version("b\n")]), version("a.go:1.1,2.2 1 1\nb\n"));
    }
}
