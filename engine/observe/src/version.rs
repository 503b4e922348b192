//! The version and the commit of this build. `build.rs` determines the commit.

/// The abbreviated hash of the commit that was built, or an empty string if it is unknown.
pub const COMMIT: &str = env!("QUORATE_BUILT_FROM");

/// The release version, followed by the commit if it is known, such as `0.4.0+1a2b3c4`.
pub const VERSION: &str = concat!(env!("CARGO_PKG_VERSION"), env!("QUORATE_VERSION_SUFFIX"));
