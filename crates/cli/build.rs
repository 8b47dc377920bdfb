//! Links debug builds at a fixed address. Otherwise each start relocates 270,000 pointers, and tests start muster
//! thousands of times.

use std::env::var;

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    if var("PROFILE").is_ok_and(|profile| profile == "debug")
        && var("TARGET").is_ok_and(|target| target.ends_with("-linux-gnu"))
    {
        println!("cargo::rustc-link-arg-bins=-no-pie");
    }
}
