//! Compatibility shims that preserve the public API of release 0.2.0.

use crate::signals::NodeSignals;
use quorate_engine::{Controls, StopRequest};
use quorate_ring::Waker;
use std::io;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, OnceLock};

#[doc(hidden)]
pub use quorate_engine::machine::{io_engine, mount, own_address};

#[doc(hidden)]
impl NodeSignals {
    pub fn start(waker: Arc<OnceLock<Waker>>) -> io::Result<Self> {
        Self::start_with(waker, None)
    }

    pub fn start_with(
        waker: Arc<OnceLock<Waker>>,
        reload: Option<Arc<AtomicBool>>,
    ) -> io::Result<Self> {
        let mut controls = Controls::default();
        (controls.waker, controls.reload) = (waker, reload);
        Self::handle(controls)
    }

    pub fn take_over(&self) -> io::Result<StopRequest> {
        self.stop_gracefully();
        Ok(self.stop.clone())
    }
}
