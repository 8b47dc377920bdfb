//! `muster worker --user`: gives up root for good, before the worker touches its data or the network.

#![expect(unsafe_code, reason = "only libc reads the user database, and changes the user of all threads")]

use std::ffi::{CStr, CString, OsStr, OsString};
use std::fs::File;
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::ffi::OsStrExt;

use rustix::fs::{Access, access};
use rustix::process::{DumpableBehavior, geteuid, getpid, getsid, getuid, set_dumpable_behavior};

use crate::exit_code::Failure;
use crate::limits::USER_ENTRY_BYTES_MAX;
use crate::own_variables;

/// Variables that would lead the new user to root's directories.
const OF_ROOT: [&str; 5] = ["XDG_CACHE_HOME", "XDG_CONFIG_HOME", "XDG_DATA_HOME", "XDG_RUNTIME_DIR", "XDG_STATE_HOME"];

struct User {
    name: CString,
    uid: libc::uid_t,
    gid: libc::gid_t,
    home: OsString,
}

/// Sets `HOME` and related variables for the user. Call it before the first thread starts.
pub(crate) fn set_variables(name: &str) -> Result<(), Failure> {
    let Some(user) = target(name).map_err(|error| failure(name, &error))? else { return Ok(()) };
    for (variable, value) in [("HOME", user.home.as_os_str()), ("USER", name.as_ref()), ("LOGNAME", name.as_ref())] {
        own_variables::set(variable, Some(value));
    }
    OF_ROOT.into_iter().for_each(|variable| own_variables::set(variable, None));
    Ok(())
}

/// Continues as the user, with the user's groups.
pub(crate) fn switch(name: &str) -> Result<(), Failure> {
    target(name).and_then(|user| user.as_ref().map_or(Ok(()), become_user)).map_err(|error| failure(name, &error))
}

fn failure(name: &str, error: &io::Error) -> Failure {
    Failure::usage(format!("--user {name}: {error}"))
}

/// Returns the user to switch to; `None` if this process has that user, as after a restart in place.
fn target(name: &str) -> io::Result<Option<User>> {
    let user = look_up(CString::new(name)?)?;
    if user.uid == 0 {
        return Err(io::Error::other("this user is root, and can read every file: choose another"));
    }
    if [getuid(), geteuid()].iter().all(|own| own.as_raw() == user.uid) {
        return Ok(None);
    }
    if !geteuid().is_root() {
        return Err(io::Error::other("only root can switch to another user: start the worker as root"));
    }
    Ok(Some(user))
}

fn look_up(name: CString) -> io::Result<User> {
    let mut entry = std::mem::MaybeUninit::uninit();
    let (mut texts, mut found) = (vec![0; USER_ENTRY_BYTES_MAX], std::ptr::null_mut());
    // SAFETY: all pointers are valid, and the length is that of `texts`.
    let code =
        unsafe { libc::getpwnam_r(name.as_ptr(), entry.as_mut_ptr(), texts.as_mut_ptr(), texts.len(), &raw mut found) };
    if code != 0 {
        return Err(io::Error::from_raw_os_error(code));
    }
    // SAFETY: `found` is null, or points to the filled `entry`.
    let found =
        unsafe { found.as_ref() }.ok_or_else(|| io::Error::other("there is no such user: create it with useradd"))?;
    // SAFETY: `pw_dir` points to a C string in `texts`.
    let home = OsStr::from_bytes(unsafe { CStr::from_ptr(found.pw_dir) }.to_bytes()).to_owned();
    Ok(User { name, uid: found.pw_uid, gid: found.pw_gid, home })
}

fn become_user(user: &User) -> io::Result<()> {
    let program = std::env::current_exe()?;
    leave_terminal()?;
    // SAFETY: the name is a C string, and the other arguments are numbers.
    let switched = unsafe {
        libc::initgroups(user.name.as_ptr(), user.gid) == 0
            && libc::setgid(user.gid) == 0
            && libc::setuid(user.uid) == 0
    };
    if !switched {
        return Err(io::Error::last_os_error());
    }
    if !rustix::thread::capabilities(None)?.permitted.is_empty() {
        return Err(io::Error::other("the process would keep capabilities of root: start it without secure bits"));
    }
    // Tasks must not read the credentials from the memory of this process.
    set_dumpable_behavior(DumpableBehavior::NotDumpable)?;
    access(&program, Access::EXEC_OK)
        .map_err(|error| io::Error::other(format!("this user cannot execute {}: {error}", program.display())))
}

/// Gives up the controlling terminal, through which a task could type into root's shell. Ctrl-C still arrives.
fn leave_terminal() -> io::Result<()> {
    // This fails if there is no such terminal.
    let Ok(terminal) = File::open("/dev/tty") else { return Ok(()) };
    // A session leader has no shell behind it, and would hang itself up.
    if getsid(None)? == getpid() {
        return Ok(());
    }
    // SAFETY: the descriptor is open, and the request takes no argument.
    match unsafe { libc::ioctl(terminal.as_raw_fd(), libc::TIOCNOTTY) } {
        0 => Ok(()),
        _ => Err(io::Error::last_os_error()),
    }
}
