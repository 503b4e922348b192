//! Compatibility shims that preserve the public API of release 0.2.0.

use crate::{DevError, DevOptions, run_quorum};

#[deprecated(note = "use `run_quorum`")]
#[doc(hidden)]
pub fn run(options: &DevOptions) -> Result<(), DevError> {
    run_quorum(options, false)
}

#[deprecated(note = "use `run_quorum`")]
#[doc(hidden)]
pub fn run_secured(options: &DevOptions) -> Result<(), DevError> {
    run_quorum(options, true)
}
