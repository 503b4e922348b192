//! What can be wrong with bytes, and what cannot be written. Fields are named `Struct.field`.

use crate::ApiKey;

/// Received bytes are not the message that they should be.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DecodeError {
    /// The bytes end inside a field.
    #[error("{field} needs {needed} bytes, but only {remaining} are left")]
    Truncated {
        /// Where.
        field: &'static str,
        /// What the field takes at least.
        needed: usize,
        /// What is there.
        remaining: usize,
    },
    /// A length or count below -1, or -1 where nothing may be null.
    #[error("{field} has the invalid length {length}")]
    NegativeLength {
        /// Where.
        field: &'static str,
        /// The length read.
        length: i64,
    },
    /// More elements than the remaining bytes can hold.
    #[error("{field} announces {count} elements, but only {remaining} bytes are left")]
    CountTooLarge {
        /// Where.
        field: &'static str,
        /// The count read.
        count: usize,
        /// What is there.
        remaining: usize,
    },
    /// More elements in one message than [`crate::ELEMENTS_MAX`].
    #[error("{field} has {count} elements, which is more than a message may have")]
    TooManyElements {
        /// Where.
        field: &'static str,
        /// The count read.
        count: usize,
    },
    /// Null, and the field cannot be null in this version.
    #[error("{field} is null, but needs a value")]
    Null {
        /// Where.
        field: &'static str,
    },
    /// A string above 32,767 bytes: Kafka allows none, whatever the form of its length.
    #[error("{field} is a string of {length} bytes, but at most 32767 are allowed")]
    StringTooLong {
        /// Where.
        field: &'static str,
        /// The length read.
        length: usize,
    },
    /// A string is not UTF-8.
    #[error("{field} is not valid UTF-8")]
    NotUtf8 {
        /// Where.
        field: &'static str,
    },
    /// An unsigned varint longer than 5 bytes or above 2^32 - 1.
    #[error("{field} has a varint that is out of range")]
    VarintRange {
        /// Where.
        field: &'static str,
    },
    /// Tags must ascend, none twice.
    #[error("{field} has tag {tag} after tag {previous}, but tags must ascend")]
    TagOrder {
        /// The struct with the tagged section.
        field: &'static str,
        /// The tag read.
        tag: u32,
        /// The one before.
        previous: u32,
    },
    /// A tagged field does not fill the size that it announces.
    #[error("{field} has {unread} unexpected bytes in tag {tag}")]
    TagSize {
        /// The struct with the tagged section.
        field: &'static str,
        /// The tag.
        tag: u32,
        /// Bytes not read.
        unread: usize,
    },
    /// Bytes after the end of the message.
    #[error("{unread} unexpected bytes follow the message")]
    TrailingBytes {
        /// How many.
        unread: usize,
    },
    /// The codec does not have this version.
    #[error("{api} version {version} is not supported")]
    Version {
        /// The API.
        api: ApiKey,
        /// The version asked for.
        version: i16,
    },
}

/// A message that cannot be said in the version asked for.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum EncodeError {
    /// The field has a value and the version has no place for it.
    #[error("{field} has a value, but version {version} has no such field")]
    FieldNotInVersion {
        /// Which.
        field: &'static str,
        /// The version asked for.
        version: i16,
    },
    /// Null, and the field cannot be null in this version.
    #[error("{field} cannot be null in version {version}")]
    Null {
        /// Which.
        field: &'static str,
        /// The version asked for.
        version: i16,
    },
    /// A string, array or record set longer than its length field can say.
    #[error("{field} is too long: {length}")]
    TooLong {
        /// Which.
        field: &'static str,
        /// Its length.
        length: usize,
    },
    /// The codec does not have this version.
    #[error("{api} version {version} is not supported")]
    Version {
        /// The API.
        api: ApiKey,
        /// The version asked for.
        version: i16,
    },
}
