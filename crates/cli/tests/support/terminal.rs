//! Pseudo-terminals for tests.

use std::fs::File;
use std::os::fd::OwnedFd;

use rustix::fs::{Mode, OFlags};
use rustix::pty::{OpenptFlags, grantpt, openpt, ptsname, unlockpt};
use rustix::termios::{Winsize, tcsetwinsize};

/// Opens a terminal of 80 columns and 24 rows. Returns the user's side and the side of the process that runs in it.
pub(crate) fn open() -> (OwnedFd, File) {
    let main = openpt(OpenptFlags::RDWR | OpenptFlags::NOCTTY).expect("a terminal");
    grantpt(&main).expect("ours");
    unlockpt(&main).expect("ours");
    let name = ptsname(&main, Vec::new()).expect("it has a name");
    let path = std::path::PathBuf::from(name.into_string().expect("ASCII"));
    // A test process that leads its session would otherwise get SIGHUP when this terminal closes.
    let side =
        rustix::fs::open(path, OFlags::RDWR | OFlags::NOCTTY | OFlags::CLOEXEC, Mode::empty()).expect("unlocked");
    tcsetwinsize(&main, Winsize { ws_row: 24, ws_col: 80, ws_xpixel: 0, ws_ypixel: 0 }).expect("a terminal");
    (main, side.into())
}
