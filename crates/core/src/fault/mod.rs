//! Rules for failed attempts: whose fault a failure is, and what happens next.

pub mod backoff;
pub mod judge;
pub mod retry_policy;
pub mod test_circuit;
