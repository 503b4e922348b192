//! Shared helpers for the ring tests.

#![allow(dead_code)] // each test file uses some of it

use quorate_ring::{Completion, Engine, Ring, RingConfig, Wait};
use std::os::fd::OwnedFd;
use std::sync::Arc;
use std::time::Duration;

/// A timeout that a passing test never reaches.
pub const PATIENCE: Wait = Wait::Until {
    timeout: Some(Duration::from_secs(20)),
};

pub fn ring(engine: Engine, entries: u32) -> Ring {
    Ring::new(&RingConfig {
        engine,
        entries,
        ..RingConfig::default()
    })
    .unwrap()
}

pub fn shared(fd: impl Into<OwnedFd>) -> Arc<OwnedFd> {
    Arc::new(fd.into())
}

/// Drives the ring until at least `count` completions have arrived.
pub fn run(ring: &mut Ring, count: usize) -> Vec<Completion> {
    let mut out = Vec::new();
    for _ in 0..100_000 {
        if out.len() >= count {
            return out;
        }
        ring.turn(PATIENCE, &mut out).unwrap();
    }
    panic!("{} of {count} completions came", out.len());
}
