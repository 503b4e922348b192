//! A macro that derives both the protobuf and the JSON codec from one message declaration, so that
//! the build does not need `protoc`.

use base64::Engine;
use base64::engine::general_purpose::{GeneralPurpose, NO_PAD};
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use serde_json::Value;

/// Conversion to and from the JSON format of etcd's gRPC gateway. For an enum field, `names` lists
/// the variant names.
pub trait Json: Sized {
    fn write(&self, names: &[&str], out: &mut Vec<u8>);
    fn read(value: &Value, names: &[&str]) -> Result<Self, String>;
}

pub trait Message: prost::Message + Json + Clone + Default + 'static {}

impl<T: prost::Message + Json + Clone + Default + 'static> Message for T {}

/// Declares message types. Each field is written as its protobuf tag, its name, an optional JSON
/// name, and its type.
macro_rules! messages {
    ($($(#[$doc:meta])* $name:ident {
        $($tag:tt $field:ident $($json:literal)?: $kind:ident $(($of:ident))? $([$names:ident])?),*
    })*) => {$(
        messages!(@struct [$(#[$doc])* pub struct $name] [] $($kind $(($of))? $tag $field)*);

        #[allow(unused_mut, unused_variables)]
        impl $crate::api::schema::Json for $name {
            fn write(&self, _: &[&str], out: &mut Vec<u8>) {
                out.push(b'{');
                $($crate::api::schema::write_field(
                    [$($json,)? stringify!($field)][0], &self.$field, [$($names,)? &[]][0], out,
                );)*
                out.push(b'}');
            }

            fn read(value: &serde_json::Value, _: &[&str]) -> std::result::Result<Self, String> {
                let mut message = Self::default();
                for member in value.as_object().ok_or("expected an object")? {
                    $($crate::api::schema::read_field(
                        [$($json,)? stringify!($field)][0],
                        &mut message.$field,
                        [$($names,)? &[]][0],
                        member,
                    )?;)*
                }
                Ok(message)
            }
        }
    )*};
    (@struct [$($head:tt)*] [$($fields:tt)*]) => {
        #[derive(Clone, PartialEq, prost::Message)]
        $($head)* { $($fields)* }
    };
    (@struct $head:tt [$($fields:tt)*] [$($prost:tt)*] $type:ty; $tag:tt $field:tt $($r:tt)*) => {
        messages!(@struct $head [
            $($fields)* #[prost($($prost)*, tag = $tag)] pub $field: $type,
        ] $($r)*);
    };
    (@struct $h:tt $f:tt bytes $($r:tt)*) => {
        messages!(@struct $h $f [bytes = "bytes"] Bytes; $($r)*);
    };
    (@struct $h:tt $f:tt string $($r:tt)*) => { messages!(@struct $h $f [string] String; $($r)*); };
    (@struct $h:tt $f:tt bool $($r:tt)*) => { messages!(@struct $h $f [bool] bool; $($r)*); };
    (@struct $h:tt $f:tt int32 $($r:tt)*) => { messages!(@struct $h $f [int32] i32; $($r)*); };
    (@struct $h:tt $f:tt uint32 $($r:tt)*) => { messages!(@struct $h $f [uint32] u32; $($r)*); };
    (@struct $h:tt $f:tt int64 $($r:tt)*) => { messages!(@struct $h $f [int64] i64; $($r)*); };
    (@struct $h:tt $f:tt uint64 $($r:tt)*) => { messages!(@struct $h $f [uint64] u64; $($r)*); };
    (@struct $h:tt $f:tt one(int64) $($r:tt)*) => {
        messages!(@struct $h $f [int64, optional] Option<i64>; $($r)*);
    };
    (@struct $h:tt $f:tt one(bytes) $($r:tt)*) => {
        messages!(@struct $h $f [bytes = "bytes", optional] Option<Bytes>; $($r)*);
    };
    (@struct $h:tt $f:tt one($of:ident) $($r:tt)*) => {
        messages!(@struct $h $f [message, optional] Option<$of>; $($r)*);
    };
    (@struct $h:tt $f:tt boxed($of:ident) $($r:tt)*) => {
        messages!(@struct $h $f [message, optional, boxed] Option<Box<$of>>; $($r)*);
    };
    (@struct $h:tt $f:tt many(bytes) $($r:tt)*) => {
        messages!(@struct $h $f [bytes = "bytes", repeated] Vec<Bytes>; $($r)*);
    };
    (@struct $h:tt $f:tt many(string) $($r:tt)*) => {
        messages!(@struct $h $f [string, repeated] Vec<String>; $($r)*);
    };
    (@struct $h:tt $f:tt many(int32) $($r:tt)*) => {
        messages!(@struct $h $f [int32, repeated] Vec<i32>; $($r)*);
    };
    (@struct $h:tt $f:tt many(int64) $($r:tt)*) => {
        messages!(@struct $h $f [int64, repeated] Vec<i64>; $($r)*);
    };
    (@struct $h:tt $f:tt many(uint64) $($r:tt)*) => {
        messages!(@struct $h $f [uint64, repeated] Vec<u64>; $($r)*);
    };
    (@struct $h:tt $f:tt many($of:ident) $($r:tt)*) => {
        messages!(@struct $h $f [message, repeated] Vec<$of>; $($r)*);
    };
}
pub(crate) use messages;

/// Appends `"name":` to the unfinished JSON object in `out`, preceded by a comma if needed.
pub(crate) fn write_json_key(name: &str, out: &mut Vec<u8>) {
    if out.last() != Some(&b'{') {
        out.push(b',');
    }
    write_serde_json(name, out);
    out.push(b':');
}

pub(crate) fn write_field<T: Json + Default + PartialEq>(
    name: &str,
    field: &T,
    names: &[&str],
    out: &mut Vec<u8>,
) {
    if *field != T::default() {
        write_json_key(name, out);
        field.write(names, out);
    }
}

/// Parses a JSON value into `field` if its key matches `name`. Case and underscores are ignored,
/// because clients send either `range_end` or `rangeEnd`.
pub(crate) fn read_field<T: Json>(
    name: &str,
    field: &mut T,
    names: &[&str],
    (given, value): (&String, &Value),
) -> Result<(), String> {
    let [own, given] = [name, given].map(|text| {
        text.bytes()
            .filter(|byte| *byte != b'_')
            .map(|byte| byte.to_ascii_lowercase())
    });
    if own.eq(given) && !value.is_null() {
        *field = T::read(value, names).map_err(|cause| format!("{name}: {cause}"))?;
    }
    Ok(())
}

fn write_serde_json(value: impl serde::Serialize, out: &mut Vec<u8>) {
    serde_json::to_writer(out, &value).expect("memory takes a plain value");
}

fn parse_json_number<T: std::str::FromStr>(value: &Value) -> Result<T, String> {
    let text = value
        .as_str()
        .map_or_else(|| value.to_string(), str::to_owned);
    // A quoted number may have an exponent too.
    let text = text
        .parse()
        .map_or(text, |number: serde_json::Number| number.to_string());
    text.strip_suffix(".0")
        .unwrap_or(&text)
        .parse()
        .map_err(|_| "expected a whole number".to_owned())
}

/// Decodes a standard or URL-safe base64 string, with or without padding.
fn decode_base64(value: &Value) -> Option<Bytes> {
    const LENIENT: GeneralPurpose = GeneralPurpose::new(
        &base64::alphabet::STANDARD,
        NO_PAD.with_decode_allow_trailing_bits(true),
    );
    let text = value
        .as_str()?
        .replace('-', "+")
        .replace('_', "/")
        .replace(['\r', '\n'], "");
    LENIENT
        .decode(text.trim_end_matches('='))
        .ok()
        .map(Bytes::from)
}

macro_rules! plain {
    ($type:ty, |$own:ident| $write:expr, |$value:ident| $read:expr) => {
        impl Json for $type {
            fn write(&self, _: &[&str], out: &mut Vec<u8>) {
                let $own = self;
                write_serde_json($write, out);
            }

            fn read($value: &Value, _: &[&str]) -> Result<Self, String> {
                $read.map_err(String::from)
            }
        }
    };
}

plain! { i64, |own| own.to_string(), |value| parse_json_number(value) }
plain! { u64, |own| own.to_string(), |value| parse_json_number(value) }
plain! { u32, |own| own, |value| parse_json_number(value) }
plain! { bool, |own| own, |value| value.as_bool().ok_or("expected true or false") }
plain! { String, |own| own, |value| value.as_str().map(str::to_owned).ok_or("expected a string") }
plain! {
    Bytes,
    |own| BASE64_STANDARD.encode(own),
    |value| decode_base64(value).ok_or("expected base64")
}

impl Json for i32 {
    fn write(&self, names: &[&str], out: &mut Vec<u8>) {
        match names.get(*self as usize) {
            Some(name) => write_serde_json(name, out),
            None => write_serde_json(self, out),
        }
    }

    fn read(value: &Value, names: &[&str]) -> Result<Self, String> {
        let named = (0..)
            .zip(names)
            .find(|(_, name)| value == **name)
            .map(|(number, _)| number);
        named
            .or_else(|| parse_json_number(value).ok())
            // etcd ignores unknown enum names.
            .or(value.is_string().then_some(0))
            .ok_or_else(|| format!("expected one of {}", names.join(", ")))
    }
}

impl<T: Json> Json for Option<T> {
    fn write(&self, names: &[&str], out: &mut Vec<u8>) {
        self.iter().for_each(|inner| inner.write(names, out));
    }

    fn read(value: &Value, names: &[&str]) -> Result<Self, String> {
        T::read(value, names).map(Some)
    }
}

impl<T: Json> Json for Box<T> {
    fn write(&self, names: &[&str], out: &mut Vec<u8>) {
        T::write(self, names, out);
    }

    fn read(value: &Value, names: &[&str]) -> Result<Self, String> {
        T::read(value, names).map(Box::new)
    }
}

impl<T: Json> Json for Vec<T> {
    fn write(&self, names: &[&str], out: &mut Vec<u8>) {
        out.push(b'[');
        for (index, item) in self.iter().enumerate() {
            out.extend((index > 0).then_some(b','));
            item.write(names, out);
        }
        out.push(b']');
    }

    fn read(value: &Value, names: &[&str]) -> Result<Self, String> {
        value
            .as_array()
            .ok_or("expected a list")?
            .iter()
            .filter(|item| {
                names.is_empty() || item.as_str().is_none_or(|name| names.contains(&name))
            })
            .map(|item| T::read(item, names))
            .collect()
    }
}
