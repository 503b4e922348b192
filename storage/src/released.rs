//! Paths and functions of release 0.2.0 that the code no longer uses.

#[doc(hidden)]
pub use quorate_format as format;
