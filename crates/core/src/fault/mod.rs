//! Rules for failed attempts: whose fault a failure is, and what happens next.

pub mod retry;
pub mod retry_policy;
pub mod test_circuit;
