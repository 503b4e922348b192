//! Generates a struct with its decoder and encoder from a table of fields.
//!
//! Each line mirrors a field of Kafka's schemas: `name: Type [versions] [properties];`
//!
//! | property | meaning |
//! |---|---|
//! | `[0 +]`, `[0 - 12]`, `[3]` | the versions that have the field; always first |
//! | `[nullable 1]` | may be null from this version on |
//! | `[default -1]` | the value when absent, if not the type's default |
//! | `[tag 0]` | a tagged field, encoded only if it differs from the default |
//! | `[ignorable]` | omitted in versions that lack it, instead of causing an `EncodeError` |
//! | `[varies 0]` | the field's index among those that a template patches (`template.rs`) |
//!
//! The macros expand for each of several hundred fields. To shorten the build, the code for tags
//! stands behind `if const`, so that it is not instantiated for an untagged field.

use super::field::{Field, WireFormat};
use crate::{ApiKey, DecodeError, EncodeError, Reader, Writer};
use std::ops::RangeInclusive;

/// A whole request or response.
pub(crate) trait Message: Field {
    const API: ApiKey;
    const VERSIONS: RangeInclusive<i16>;
    const IS_REQUEST: bool;
}

/// Decodes a complete message body.
///
/// As in Kafka, trailing bytes after a request are ignored, because librdkafka 2.2 and later sends
/// some when it requests all topics. After a response they are an error.
pub(crate) fn decode_message<M: Message>(
    message: &mut M,
    version: i16,
    reader: &mut Reader<'_>,
) -> Result<(), DecodeError> {
    if !M::VERSIONS.contains(&version) {
        return Err(DecodeError::Version {
            api: M::API,
            version,
        });
    }
    message.read_into(reader, wire_format_for_version::<M>(version), "message")?;
    if !M::IS_REQUEST {
        reader.finish()?;
    }
    Ok(())
}

/// Appends a whole message.
pub(crate) fn encode_message<M: Message>(
    message: &M,
    version: i16,
    out: &mut Writer,
) -> Result<(), EncodeError> {
    if !M::VERSIONS.contains(&version) {
        return Err(EncodeError::Version {
            api: M::API,
            version,
        });
    }
    message.write(out, wire_format_for_version::<M>(version), "message")
}

pub(crate) fn wire_format_for_version<M: Message>(version: i16) -> WireFormat {
    WireFormat {
        version,
        is_flexible: version >= M::API.flexible_since(),
    }
}

/// The schema properties of a field, other than its type and default.
#[derive(Clone, Copy)]
pub(crate) struct FieldSchema {
    pub(crate) name: &'static str,
    pub(crate) first_version: i16,
    pub(crate) last_version: i16,
    pub(crate) nullable_since_version: i16,
    pub(crate) tag: Option<u32>,
    pub(crate) is_ignorable: bool,
    pub(crate) patchable_field_index: Option<usize>,
}

// Properties are constants, so inlining removes most checks.
impl FieldSchema {
    /// Returns whether the field exists in this version.
    pub(crate) const fn exists_in_version(&self, layout: WireFormat) -> bool {
        self.first_version <= layout.version && layout.version <= self.last_version
    }

    /// Returns whether the field exists in this version and is untagged.
    pub(crate) const fn is_untagged_in_version(&self, layout: WireFormat) -> bool {
        self.tag.is_none() && self.exists_in_version(layout)
    }

    /// Decodes the field, rejecting null where it is not allowed.
    #[inline(always)]
    pub(crate) fn read<T: Field>(
        &self,
        value: &mut T,
        reader: &mut Reader<'_>,
        layout: WireFormat,
    ) -> Result<(), DecodeError> {
        let start = reader.position();
        value.read_into(reader, layout, self.name)?;
        if let Some(place) = self.patchable_field_index {
            reader.places[place] = [start as u32, reader.position() as u32];
        }
        if value.is_null() && layout.version < self.nullable_since_version {
            return Err(DecodeError::Null { field: self.name });
        }
        Ok(())
    }

    /// Encodes an untagged field. If the version lacks the field, checks that it may be omitted.
    #[inline(always)]
    pub(crate) fn write_untagged<T: Field + PartialEq>(
        &self,
        value: &T,
        default: impl FnOnce() -> T,
        writer: &mut Writer,
        layout: WireFormat,
    ) -> Result<(), EncodeError> {
        let version = layout.version;
        let field = self.name;
        if !self.exists_in_version(layout) {
            return if self.is_ignorable || *value == default() {
                Ok(())
            } else {
                Err(EncodeError::FieldNotInVersion { field, version })
            };
        }
        if self.tag.is_some() {
            return Ok(());
        }
        if value.is_null() && version < self.nullable_since_version {
            return Err(EncodeError::Null { field, version });
        }
        self.write(value, writer, layout)
    }

    #[inline(always)]
    pub(crate) fn write<T: Field>(
        &self,
        value: &T,
        writer: &mut Writer,
        layout: WireFormat,
    ) -> Result<(), EncodeError> {
        let start = writer.len();
        value.write(writer, layout, self.name)?;
        if let Some(place) = self.patchable_field_index {
            writer.places[place] = [start as u32, writer.len() as u32];
        }
        Ok(())
    }

    /// Returns whether the field is tagged, exists in this version, and has a non-default value.
    #[inline(always)]
    pub(crate) fn should_write_tagged<T: PartialEq>(
        &self,
        value: &T,
        default: impl FnOnce() -> T,
        layout: WireFormat,
    ) -> bool {
        self.tag.is_some() && self.exists_in_version(layout) && *value != default()
    }
}

/// Asserts at compile time that a struct's tags are in ascending order.
pub(crate) const fn assert_tags_ascending(mut tags: &[Option<u32>]) {
    let mut least = 0;
    while let [tag, rest @ ..] = tags {
        if let Some(tag) = *tag {
            assert!(tag >= least, "the tags of a table must ascend");
            least = tag + 1;
        }
        tags = rest;
    }
}

/// Defines message structs and their codecs. See the module documentation for the syntax.
macro_rules! message {
    ($(
        $(#[$meta:meta])*
        pub struct $name:ident {
            $(
                $(#[$field_meta:meta])*
                $field:ident: $type:ty [$($versions:tt)*] $([$($property:tt)*])*;
            )*
        }
    )*) => {$(
        $(#[$meta])*
        #[derive(Clone, Debug, PartialEq, Eq)]
        pub struct $name {
            $($(#[$field_meta])* pub $field: $type,)*
        }

        impl Default for $name {
            /// Returns a value with every field set to its schema default.
            fn default() -> Self {
                Self {
                    $($field: $crate::codec::message::default_of!($([$($property)*])*),)*
                }
            }
        }

        impl $crate::codec::field::Field for $name {
            fn encoded_size_min(layout: $crate::codec::field::WireFormat) -> usize {
                let tags = usize::from(layout.is_flexible);
                tags $(+ if Self::properties().$field.is_untagged_in_version(layout) {
                    <$type as $crate::codec::field::Field>::encoded_size_min(layout)
                } else {
                    0
                })*
            }

            fn read_into(
                &mut self,
                reader: &mut $crate::Reader<'_>,
                layout: $crate::codec::field::WireFormat,
                _: &'static str,
            ) -> Result<(), $crate::DecodeError> {
                $(if const { Self::properties().$field.tag.is_none() }
                    && Self::properties().$field.exists_in_version(layout)
                {
                    Self::properties().$field.read(&mut self.$field, reader, layout)?;
                } else if const { Self::properties().$field.tag.is_none() } || !layout.is_flexible {
                    self.$field = $crate::codec::message::default_of!($([$($property)*])*);
                })*
                if !layout.is_flexible {
                    return Ok(());
                }
                // Tags ascend in the table as they do on the wire.
                let mut tags = reader.begin_tagged_fields(stringify!($name))?;
                $(if const { Self::properties().$field.tag.is_some() } {
                    if Self::properties().$field.exists_in_version(layout)
                        && let Some(tag) = const { Self::properties().$field.tag }
                        && reader.find_tag(&mut tags, tag.into())?
                    {
                        Self::properties().$field.read(&mut self.$field, reader, layout)?;
                        reader.next_tag(&mut tags)?;
                    } else {
                        self.$field = $crate::codec::message::default_of!($([$($property)*])*);
                    }
                })*
                reader.skip_remaining_tags(&mut tags)
            }

            fn write(
                &self,
                writer: &mut $crate::Writer,
                layout: $crate::codec::field::WireFormat,
                _: &'static str,
            ) -> Result<(), $crate::EncodeError> {
                $(Self::properties().$field.write_untagged(
                    &self.$field,
                    || $crate::codec::message::default_of!($([$($property)*])*),
                    writer,
                    layout,
                )?;)*
                if layout.is_flexible {
                    self.write_tags(writer, layout)?;
                }
                Ok(())
            }
        }

        $crate::codec::message::struct_parts!(
            $name { $($field: $type [$($versions)*] [$([$($property)*])*];)* }
        );
    )*};
}
pub(crate) use message;

/// Generates the helpers of a message struct: the schema properties of its fields, the encoder for
/// its tagged fields, and a random value generator for tests.
macro_rules! struct_parts {
    ($name:ident { $($field:ident: $type:ty [$($versions:tt)*] [$($properties:tt)*];)* }) => {
        const _: () = {
            $crate::codec::message::assert_tags_ascending(&[
                $($crate::codec::message::tag_of!($($properties)*),)*
            ]);

            /// The schema properties of each field.
            pub struct Table {
                $(pub $field: $crate::codec::message::FieldSchema,)*
            }

            impl $name {
                const fn properties() -> &'static Table {
                    const { &Table {
                        $($field: $crate::codec::message::FieldSchema {
                            name: concat!(stringify!($name), ".", stringify!($field)),
                            first_version: $crate::codec::message::first_of!($($versions)*),
                            last_version: $crate::codec::message::last_of!($($versions)*),
                            nullable_since_version:
                                $crate::codec::message::nullable_of!($($properties)*),
                            tag: $crate::codec::message::tag_of!($($properties)*),
                            is_ignorable: $crate::codec::message::ignorable_of!($($properties)*),
                            patchable_field_index:
                                $crate::codec::message::varies_of!($($properties)*),
                        },)*
                    } }
                }

                /// Encodes the tagged fields, in ascending tag order.
                #[inline]
                fn write_tags(
                    &self,
                    writer: &mut $crate::Writer,
                    layout: $crate::codec::field::WireFormat,
                ) -> Result<(), $crate::EncodeError> {
                    let mut count = 0;
                    $(let $field = const { Self::properties().$field.tag.is_some() }
                        && Self::properties().$field.should_write_tagged(
                            &self.$field,
                            || $crate::codec::message::default_of!($($properties)*),
                            layout,
                        );
                    count += u32::from($field);)*
                    writer.write_tag_count(count);
                    $(if const { Self::properties().$field.tag.is_some() }
                        && $field
                        && let Some(tag) = Self::properties().$field.tag
                    {
                        writer.write_tagged_field(tag, Self::properties().$field.name, |writer| {
                            Self::properties().$field.write(&self.$field, writer, layout)
                        })?;
                    })*
                    Ok(())
                }
            }

            #[cfg(test)]
            impl $crate::tests::sample::Sample for $name {
                fn sample(
                    source: &mut $crate::tests::sample::Source<'_>,
                    layout: $crate::codec::field::WireFormat,
                ) -> Self {
                    let mut value = Self::default();
                    $(if Self::properties().$field.exists_in_version(layout)
                        && source.fills_field()
                    {
                        let nullable_since = Self::properties().$field.nullable_since_version;
                        value.$field = source.field(nullable_since, layout);
                    })*
                    value
                }
            }
        };
    };
}
pub(crate) use struct_parts;

macro_rules! first_of {
    ($first:literal $($rest:tt)*) => {
        $first
    };
}
pub(crate) use first_of;

macro_rules! last_of {
    ($first:literal +) => {
        i16::MAX
    };
    ($first:literal - $last:literal) => {
        $last
    };
    ($only:literal) => {
        $only
    };
}
pub(crate) use last_of;

macro_rules! nullable_of {
    () => { i16::MAX };
    ([nullable $since:literal] $($rest:tt)*) => { $since };
    ([$($other:tt)*] $($rest:tt)*) => { $crate::codec::message::nullable_of!($($rest)*) };
}
pub(crate) use nullable_of;

macro_rules! default_of {
    () => { Default::default() };
    ([default $default:expr] $($rest:tt)*) => { $default };
    ([$($other:tt)*] $($rest:tt)*) => { $crate::codec::message::default_of!($($rest)*) };
}
pub(crate) use default_of;

macro_rules! tag_of {
    () => { None };
    ([tag $tag:literal] $($rest:tt)*) => { Some($tag) };
    ([$($other:tt)*] $($rest:tt)*) => { $crate::codec::message::tag_of!($($rest)*) };
}
pub(crate) use tag_of;

macro_rules! varies_of {
    () => { None };
    ([varies records] $($rest:tt)*) => { Some($crate::codec::places::RECORDS_FIELD_INDEX) };
    ([varies $place:literal] $($rest:tt)*) => { Some($place) };
    ([$($other:tt)*] $($rest:tt)*) => { $crate::codec::message::varies_of!($($rest)*) };
}
pub(crate) use varies_of;

macro_rules! ignorable_of {
    () => { false };
    ([ignorable] $($rest:tt)*) => { true };
    ([$($other:tt)*] $($rest:tt)*) => { $crate::codec::message::ignorable_of!($($rest)*) };
}
pub(crate) use ignorable_of;

/// Implements [`Message`], `decode` and `encode` for an API's top-level struct.
macro_rules! whole_message {
    ($name:ident, $api:ident, $is_request:literal, $versions:expr) => {
        impl $crate::codec::message::Message for $name {
            const API: $crate::ApiKey = $crate::ApiKey::$api;
            const VERSIONS: std::ops::RangeInclusive<i16> = $versions;
            const IS_REQUEST: bool = $is_request;
        }

        impl $name {
            /// Decodes the message in the given version. Trailing bytes after a request are
            /// ignored.
            ///
            /// # Errors
            /// Fails on malformed input or an unsupported version.
            pub fn decode(
                version: i16,
                reader: &mut $crate::Reader<'_>,
            ) -> Result<Self, $crate::DecodeError> {
                let mut message = Self::default();
                $crate::codec::message::decode_message(&mut message, version, reader)?;
                Ok(message)
            }

            /// Appends the message, encoded in the given version.
            ///
            /// # Errors
            /// Fails if a value cannot be represented in `version`. Partial output remains in
            /// `out`.
            pub fn encode(
                &self,
                version: i16,
                out: &mut $crate::Writer,
            ) -> Result<(), $crate::EncodeError> {
                $crate::codec::message::encode_message(self, version, out)
            }
        }
    };
}
pub(crate) use whole_message;
