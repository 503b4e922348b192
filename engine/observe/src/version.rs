//! The version and the commit of this build. `build.rs` determines the commit.

/// The abbreviated hash of the commit that was built, or an empty string if it is unknown.
pub const COMMIT: &str = env!("QUORATE_BUILT_FROM");

/// The release version, followed by the commit if it is known, such as `0.4.0+1a2b3c4`.
pub const VERSION: &str = concat!(env!("CARGO_PKG_VERSION"), env!("QUORATE_VERSION_SUFFIX"));

/// The text that follows the version in `--version`. It is empty for a plain build, and otherwise
/// names the kind of build, as in ` (profile-guided build)`.
pub const BUILD_KIND_SUFFIX: &str = env!("QUORATE_BUILD_KIND_SUFFIX");

/// [`VERSION`], followed by [`BUILD_KIND_SUFFIX`].
pub const VERSION_AND_BUILD_KIND: &str = concat!(
    env!("CARGO_PKG_VERSION"),
    env!("QUORATE_VERSION_SUFFIX"),
    env!("QUORATE_BUILD_KIND_SUFFIX")
);
