//! Support for Go tests: those in the test program that `go test` builds for each package.
//!
//! Only Go knows how to start such a program. So muster runs `go test`, which builds, vets and links, and then starts
//! each program through muster. muster records how the program was started, keeps it, and runs nothing ([`capture`]).
//! As soon as a start is recorded ([`starts`]), muster lists the program's tests ([`listing`]), while Go builds the
//! next program.

pub mod arguments;
mod build;
pub mod capture;
pub mod collect;
pub mod cover;
pub mod detect;
mod exec;
mod files;
mod gc;
pub mod link;
mod listing;
mod names;
pub mod pattern;
mod profile;
mod request;
pub mod settings;
mod starts;
mod stop;
pub mod version;

pub use collect::collect;
pub use names::import_path;
pub use request::{GoError, Request};
pub use stop::Stop;
