//! Fixed logs must give the same states for ever, or nodes of two versions would part.
//!
//! The logs are length-delimited entries from the simulator. The checksums of format 1 were computed by 7e6b29f.

use muster_core::{LogPosition, State};
use muster_proto::Message;
use muster_proto::v1::LogEntry;
use muster_proto::version::LOG_ENTRY_FORMAT;

const LOGS: [(&[u8], u128); 7] = [
    (include_bytes!("logs/open-circuit.bin"), 0x9aa522345cd10e9eacba1e5fd04ddab6),
    (include_bytes!("logs/quarantine.bin"), 0x5ec448e44208f3a16ccf51fc2a2fdba9),
    (include_bytes!("logs/silent-worker.bin"), 0x88957f3384b83d9070c00ca301039e3a),
    (include_bytes!("logs/replaced-worker.bin"), 0x55cfb1cc412ee3be1d01c3abb586c5b1),
    (include_bytes!("logs/no-other-worker.bin"), 0x9fac008b43816d1e02f63e0f6e88f959),
    (include_bytes!("logs/infrastructure.bin"), 0xdc2c9638c793d043ffbc1d34fe055b01),
    (include_bytes!("logs/failed-probe.bin"), 0x076def4a3c85e29081fedeeb10a2e941),
];

/// Checksums of all logs together, from format 2 on. A new format adds a value, and changes none.
const LATER: [u128; LOG_ENTRY_FORMAT as usize - 1] = [
    0x136456db9dd262707666c2339a87bd91,
    0x681512cf27567831e2eb7c125a6244cd,
    0x6a2d2a4d090e604bf10fa92991936fc7,
    0xbb01796e8f582546ec7db8346a2a1097,
    0x3a813e25fd5a2c227929b182c69fd86d,
    0x4b6adda3c05960b39cfbafc1eab8efd7,
    0xeeafc4a08ec332c19a5b67ba40bc69cf,
    0xe638fa9e48d62f71e1b28b4fb640e481,
    0x58334e26fffe51c52e5fd18180f2b284,
    0x1c5cd98ea85b7947241236a46ac49ba4,
    0xb2b3eda5302228ee30ddcbf9e1374a6a,
];

/// Combines the checksums of the states after each entry.
fn replay(mut log: &[u8], format: u32) -> u128 {
    let (mut state, mut index, mut all) = (State::new(), 0, 0u128);
    while !log.is_empty() {
        index += 1;
        let entry = LogEntry::decode_length_delimited(&mut log).expect("a whole entry");
        state.apply(LogPosition { term: 1, index }, LogEntry { format, ..entry });
        all = all.rotate_left(1) ^ state.checksum();
    }
    all
}

#[test]
fn format_1_gives_the_states_of_the_release() {
    assert_eq!(LOGS.map(|(log, _)| replay(log, 1)), LOGS.map(|(_, checksum)| checksum));
}

#[test]
fn later_formats_keep_their_states() {
    let all = |format| LOGS.iter().fold(0, |all, (log, _)| all ^ replay(log, format));
    let found = Vec::from_iter((2..=LOG_ENTRY_FORMAT).map(all));
    assert_eq!(found, LATER, "{found:#x?}");
}
