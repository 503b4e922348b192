//! The release and the commit of this program. `build.rs` finds the commit.

/// The commit that this program was built from. It is empty if the build did not know it.
pub const COMMIT: &str = env!("QUORATE_BUILT_FROM");

/// The release, and the commit where it is known: `0.4.0+1a2b3c4`.
pub const VERSION: &str = concat!(env!("CARGO_PKG_VERSION"), env!("QUORATE_VERSION_SUFFIX"));
