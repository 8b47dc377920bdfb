//! Reads input from people and other tools: text in its encoding, times, sizes, numbers, settings, and configuration
//! files. Each kind of value has one reader here, for options, variables and files alike.
//!
//! Every error names the value and what to write instead.

pub mod decimal;
mod document;
pub mod duration;
mod error;
pub mod json;
pub mod limits;
mod masked;
pub mod names;
mod printable;
mod section;
pub mod setting;
pub mod size;
mod source;
pub mod text;
mod text_stream;
mod toml;
mod value;

pub use document::Document;
pub use error::FileError;
pub use masked::masked;
pub use printable::{printable, shown};
pub use section::Section;
pub use source::Source;
pub use text_stream::TextStream;
pub use value::{Kind, Table, Value};
