//! Detects that the kernel ran out of memory, from its count of processes that it killed for that.

/// Returns the number of processes that the kernel has killed for memory since it started. `None` if the kernel does
/// not report it.
pub(crate) fn kills() -> Option<u64> {
    parse(&std::fs::read_to_string("/proc/vmstat").ok()?)
}

fn parse(vmstat: &str) -> Option<u64> {
    vmstat.lines().find_map(|line| line.strip_prefix("oom_kill ")).and_then(|count| count.trim().parse().ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn oom_kills_are_read_among_counters() {
        assert_eq!(parse("pgfault 12\noom_kill 3\nnuma_hit 4\n"), Some(3));
        assert_eq!(parse("pgfault 12\n"), None);
    }
}
