//! The versions of the log's format, which determine the releases that can read a log.

/// The log version that stores the voter set in the log, and allows the log to start with a
/// snapshot.
pub const LOG_VERSION_DYNAMIC_VOTERS: u8 = 1;

/// The log version that adds conditional appends, whose rejections are recorded in the log.
pub const LOG_VERSION_CONDITIONAL_APPENDS: u8 = 2;

/// The log version that stores users and ACL rules in the log.
pub const LOG_VERSION_ACCESS_CONTROL: u8 = 3;

/// The log version in which keys expire.
pub const LOG_VERSION_EXPIRY: u8 = 4;

/// The log version that saves the ages of keys, and refuses conditions whose result a retry could
/// falsify.
pub const LOG_VERSION_SAVED_AGES: u8 = 5;

/// The highest log version that this release reads.
pub const LOG_VERSION_MAX: u8 = LOG_VERSION_SAVED_AGES;

/// A bit that is set in a version above 3 if the log may store users and ACL rules.
///
/// A node that has stored version 3 no longer trusts its security files. A quorum can use a later
/// version without having moved its users, so the version alone cannot say that. Versions are
/// therefore joined with [`combine_log_versions`], and not compared as numbers.
pub const LOG_ACCESS_CONTROL_FLAG: u8 = 0x40;

/// Returns the version that a release must read to open a log of `version`, which may have a flag.
#[must_use]
pub fn log_version_number(version: u8) -> u8 {
    version & !LOG_ACCESS_CONTROL_FLAG
}

/// Returns whether a log of `version` may store users and ACL rules.
#[must_use]
pub fn allows_access_records(version: u8) -> bool {
    version == LOG_VERSION_ACCESS_CONTROL || version & LOG_ACCESS_CONTROL_FLAG != 0
}

/// Returns the lowest log version that allows the records of both versions.
#[must_use]
pub fn combine_log_versions(first: u8, second: u8) -> u8 {
    let number = log_version_number(first).max(log_version_number(second));
    let needs_flag = number > LOG_VERSION_ACCESS_CONTROL
        && (allows_access_records(first) || allows_access_records(second));
    if needs_flag {
        number | LOG_ACCESS_CONTROL_FLAG
    } else {
        number
    }
}
