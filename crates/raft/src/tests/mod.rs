//! Tests of the crate's internals, with other logs and disks in place of the real ones.

mod damage;
mod durability;
mod elections;
mod failing;
mod formats;
mod locks;
mod offline;
mod snapshots;
mod suite;
mod support;
mod transfers;
