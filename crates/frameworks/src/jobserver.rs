//! Hides a jobserver of GNU make that tests cannot reach. Before make 4.4, it is a pair of descriptors, and tests inherit
//! none. make and rustc would warn of that in the output that a test compares.

/// Variables in which make and cargo name their jobserver.
const VARIABLES: [&[u8]; 3] = [b"MAKEFLAGS", b"MFLAGS", b"CARGO_MAKEFLAGS"];

/// Returns the value of a variable without such a jobserver; `None` if it names none.
pub fn without_descriptors(name: &[u8], value: &[u8]) -> Option<Vec<u8>> {
    let words = || value.split(|byte| *byte == b' ');
    if !VARIABLES.contains(&name) || !words().any(names_descriptors) {
        return None;
    }
    // Without its jobserver, a bare `-j` would allow any number of jobs.
    let kept: Vec<&[u8]> = words().filter(|word| !names_descriptors(word) && *word != b"-j").collect();
    Some(kept.join(&b' '))
}

fn names_descriptors(word: &[u8]) -> bool {
    let place = word.strip_prefix(b"--jobserver-auth=").or_else(|| word.strip_prefix(b"--jobserver-fds="));
    place.and_then(<[u8]>::first).is_some_and(u8::is_ascii_digit)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn without(name: &str, value: &str) -> Option<String> {
        without_descriptors(name.as_bytes(), value.as_bytes()).map(|kept| String::from_utf8(kept).expect("text"))
    }

    #[test]
    fn other_flags_stay() {
        assert_eq!(without("MAKEFLAGS", r" -j3 --jobserver-auth=3,4 -- A=b\ c").unwrap(), r" -j3 -- A=b\ c");
        assert_eq!(without("CARGO_MAKEFLAGS", "-j --jobserver-fds=3,4 --jobserver-auth=3,4").unwrap(), "");
    }

    #[test]
    fn other_values_are_unchanged() {
        assert_eq!(without("MAKEFLAGS", "-j3 --jobserver-auth=fifo:/tmp/GMfifo7"), None);
        assert_eq!(without("MAKEFLAGS", "-j"), None);
        assert_eq!(without("OTHER", "--jobserver-auth=3,4"), None);
    }
}
