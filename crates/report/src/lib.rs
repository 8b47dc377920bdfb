//! Views of runs that the terminal, the files and the HTTP API share. Nothing here reads a clock, a file or a socket.

pub mod attempt;
pub mod backup_json;
pub mod cause;
pub mod causes;
mod crash;
pub mod duration;
pub mod ends;
pub mod json;
pub mod json_words;
pub mod limits;
pub mod node_json;
pub mod page;
mod pattern;
pub mod plural;
pub mod sanitise;
pub mod status_json;
pub mod timeline;
mod timing_json;
