//! A user's bytes in JSON, for this API and for the commands. They are a string under their name
//! if they are UTF-8, and hexadecimal under `NAME_hex` otherwise.

use data_encoding::{HEXLOWER, HEXLOWER_PERMISSIVE};
use serde::ser::{Serialize, SerializeMap, Serializer};

/// Adds `bytes` to `map` as the member `name` or `NAME_hex`. `None` becomes `null`.
///
/// # Errors
/// Fails if the serializer does.
pub fn serialize_bytes<M: SerializeMap>(
    map: &mut M,
    name: &str,
    bytes: Option<&[u8]>,
) -> Result<(), M::Error> {
    match bytes.map(str::from_utf8).transpose() {
        Ok(text) => map.serialize_entry(name, &text),
        Err(_) => {
            let hex = HEXLOWER.encode(bytes.unwrap_or_default());
            map.serialize_entry(&format!("{name}_hex"), &hex)
        }
    }
}

/// Returns the bytes that an object gives as `name` or as `NAME_hex`, if it has either.
///
/// # Errors
/// Returns a message if the object has both, or if `hex` is not hexadecimal.
pub fn decode_bytes(
    name: &str,
    text: Option<String>,
    hex: Option<String>,
) -> Result<Option<Vec<u8>>, String> {
    match (text, hex) {
        (text, None) => Ok(text.map(String::into_bytes)),
        (None, Some(hex)) => (HEXLOWER_PERMISSIVE.decode(hex.as_bytes()).map(Some))
            .map_err(|error| format!("`{name}_hex` is not hexadecimal: {error}")),
        (Some(_), Some(_)) => Err(format!("give either `{name}` or `{name}_hex`, not both")),
    }
}

/// A member with a user's bytes, for `#[serde(flatten)]`.
pub(crate) struct Text<'a> {
    name: &'static str,
    /// The bytes, or `None` for `null`.
    bytes: Option<&'a [u8]>,
}

impl<'a> Text<'a> {
    pub(crate) fn named(name: &'static str, bytes: Option<&'a [u8]>) -> Self {
        Self { name, bytes }
    }

    pub(crate) fn key(bytes: &'a [u8]) -> Self {
        Self::named("key", Some(bytes))
    }
}

impl Serialize for Text<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut map = serializer.serialize_map(Some(1))?;
        serialize_bytes(&mut map, self.name, self.bytes)?;
        map.end()
    }
}
