//! Decoding and encoding errors. Fields are named as `Struct.field`.

use crate::ApiKey;

/// An error from decoding a malformed or unsupported message.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum DecodeError {
    /// The bytes end inside a field.
    #[error("{field} needs {needed} bytes, but only {remaining} are left")]
    Truncated {
        /// The affected field, as `Struct.field`.
        field: &'static str,
        /// The minimum number of bytes that the field needs.
        needed: usize,
        /// The number of bytes left in the input.
        remaining: usize,
    },
    /// A length or count is negative and does not denote a valid null.
    #[error("{field} has the invalid length {length}")]
    NegativeLength {
        /// The affected field, as `Struct.field`.
        field: &'static str,
        /// The length declared in the input.
        length: i64,
    },
    /// An array declares more elements than the remaining bytes can hold.
    #[error("{field} announces {count} elements, but only {remaining} bytes are left")]
    CountTooLarge {
        /// The affected field, as `Struct.field`.
        field: &'static str,
        /// The element count declared in the input.
        count: usize,
        /// The number of bytes left in the input.
        remaining: usize,
    },
    /// The message has more array elements than allowed, normally [`crate::ELEMENTS_MAX`].
    #[error("{field} has {count} elements, which is more than a message may have")]
    TooManyElements {
        /// The affected field, as `Struct.field`.
        field: &'static str,
        /// The element count declared in the input.
        count: usize,
    },
    /// A field is null but is not nullable in this version.
    #[error("{field} is null, but needs a value")]
    Null {
        /// The affected field, as `Struct.field`.
        field: &'static str,
    },
    /// A string exceeds Kafka's limit of 32,767 bytes, which also applies to compact strings.
    #[error("{field} is a string of {length} bytes, but at most 32767 are allowed")]
    StringTooLong {
        /// The affected field, as `Struct.field`.
        field: &'static str,
        /// The length declared in the input.
        length: usize,
    },
    /// A string is not UTF-8.
    #[error("{field} is not valid UTF-8")]
    NotUtf8 {
        /// The affected field, as `Struct.field`.
        field: &'static str,
    },
    /// A field has none of the values that the protocol defines for it.
    #[error("{field} has an unknown value")]
    UnknownValue {
        /// The affected field, as `Struct.field`.
        field: &'static str,
    },
    /// An unsigned varint longer than 5 bytes or above 2^32 - 1.
    #[error("{field} has a varint that is out of range")]
    VarintRange {
        /// The affected field, as `Struct.field`.
        field: &'static str,
    },
    /// Tagged fields are duplicated or out of order.
    #[error("{field} has tag {tag} after tag {previous}, but tags must ascend")]
    TagOrder {
        /// The struct with the tagged section.
        field: &'static str,
        /// The offending tag.
        tag: u32,
        /// The preceding tag.
        previous: u32,
    },
    /// A tagged field's value is shorter than its declared size.
    #[error("{field} has {unread} unexpected bytes in tag {tag}")]
    TagSize {
        /// The struct with the tagged section.
        field: &'static str,
        /// The tag of the field.
        tag: u32,
        /// The number of unused bytes in the field.
        unread: usize,
    },
    /// Unexpected bytes follow the end of the message.
    #[error("{unread} unexpected bytes follow the message")]
    TrailingBytes {
        /// The number of trailing bytes.
        unread: usize,
    },
    /// The codec does not support the requested API version.
    #[error("{api} version {version} is not supported")]
    Version {
        /// The API of the message.
        api: ApiKey,
        /// The requested API version.
        version: i16,
    },
}

/// An error for a message that cannot be represented in the requested version.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum EncodeError {
    /// A field has a non-default value but does not exist in this version.
    #[error("{field} has a value, but version {version} has no such field")]
    FieldNotInVersion {
        /// The affected field, as `Struct.field`.
        field: &'static str,
        /// The requested API version.
        version: i16,
    },
    /// A field is null but is not nullable in this version.
    #[error("{field} cannot be null in version {version}")]
    Null {
        /// The affected field, as `Struct.field`.
        field: &'static str,
        /// The requested API version.
        version: i16,
    },
    /// A string, array or record set is too long for its length prefix.
    #[error("{field} is too long: {length}")]
    TooLong {
        /// The affected field, as `Struct.field`.
        field: &'static str,
        /// The actual length of the value.
        length: usize,
    },
    /// The codec does not support the requested API version.
    #[error("{api} version {version} is not supported")]
    Version {
        /// The API of the message.
        api: ApiKey,
        /// The requested API version.
        version: i16,
    },
}
