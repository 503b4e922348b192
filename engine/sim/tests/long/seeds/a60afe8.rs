//! The simulator's API for users of the release `a60afe8`.
//!
//! The compiler makes the check. The file was generated once from the documentation of that commit.
//! Do not change it to match new code.

#![allow(unused, deprecated, unused_qualifications, clippy::all, clippy::pedantic)]

fn simulate<S: quorate_state::StateMachine<Output: PartialEq + std::fmt::Debug>>(a: std::ops::Range<u64>, b: impl Fn() -> S + 'static, c: impl Fn(u64) -> quorate_state::Proposal<'static> + 'static) { quorate_sim::simulate::<S>(a, b, c) }
