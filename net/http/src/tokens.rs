//! The opaque tokens in which callers hold their state: positions, pages and leases.
//!
//! A token is a byte for its kind, its content and a CRC-32C, in URL-safe Base64. It is not secret
//! and grants nothing, because the leader authorizes every request that is made from it.

use crate::problem::Problem;
use bytes::Bytes;
use data_encoding::BASE64URL_NOPAD;
use quorate_client::internal::{Lease, ReadPosition};
use quorate_format::crc32c;

/// A value that a caller gets as a token.
pub(crate) trait Token: Sized {
    /// The first byte. A change of the content's layout needs a new one.
    const KIND: u8;
    /// The origin of such tokens, for the error about a wrong one.
    const DESCRIPTION: &'static str;

    fn to_content(&self) -> Vec<u8>;

    fn from_content(content: &[u8]) -> Option<Self>;

    fn encode(&self) -> String {
        let mut bytes = vec![Self::KIND];
        bytes.extend(self.to_content());
        bytes.extend(crc32c(&bytes).to_be_bytes());
        BASE64URL_NOPAD.encode(&bytes)
    }

    /// Decodes the token that the caller has sent as `name`.
    fn decode(name: &str, text: &[u8]) -> Result<Self, Problem> {
        let decoded = BASE64URL_NOPAD.decode(text).ok().and_then(|bytes| {
            let (checked, crc) = bytes.split_last_chunk()?;
            let content = checked.strip_prefix(&[Self::KIND])?;
            Self::from_content(content).filter(|_| crc32c(checked) == u32::from_be_bytes(*crc))
        });
        decoded.ok_or_else(|| Problem::invalid(format!("{name} must be {}", Self::DESCRIPTION)))
    }
}

/// The place from which a watch continues.
pub(crate) struct WatchPosition(pub ReadPosition);

impl Token for WatchPosition {
    const KIND: u8 = b'w';
    const DESCRIPTION: &'static str = "the unchanged `position` of a list or a watch";

    fn to_content(&self) -> Vec<u8> {
        self.0.to_bytes()
    }

    fn from_content(content: &[u8]) -> Option<Self> {
        ReadPosition::from_bytes(content).map(Self)
    }
}

/// The place from which a read of the log continues.
pub(crate) struct LogPosition(pub ReadPosition);

impl Token for LogPosition {
    const KIND: u8 = b'r';
    const DESCRIPTION: &'static str =
        "earliest, latest, an offset, or the unchanged `position` of a read of the log";

    fn to_content(&self) -> Vec<u8> {
        self.0.to_bytes()
    }

    fn from_content(content: &[u8]) -> Option<Self> {
        ReadPosition::from_bytes(content).map(Self)
    }
}

/// The place at which a list continues.
pub(crate) struct NextPage {
    /// The position of the list's first page, from which a watch misses no change of any page.
    pub position: ReadPosition,
    pub last_key: Bytes,
}

impl Token for NextPage {
    const KIND: u8 = b'p';
    const DESCRIPTION: &'static str = "the unchanged `next_page` of a list";

    fn to_content(&self) -> Vec<u8> {
        [&self.position.to_bytes(), &self.last_key[..]].concat()
    }

    fn from_content(content: &[u8]) -> Option<Self> {
        let (position, last_key) = content.split_at_checked(ReadPosition::ENCODED_BYTES)?;
        Some(Self {
            position: ReadPosition::from_bytes(position)?,
            last_key: Bytes::copy_from_slice(last_key),
        })
    }
}

impl Token for Lease {
    const KIND: u8 = b'l';
    const DESCRIPTION: &'static str = "the unchanged `lease` of a lock or a registration";

    fn to_content(&self) -> Vec<u8> {
        self.to_bytes()
    }

    fn from_content(content: &[u8]) -> Option<Self> {
        Self::from_bytes(content)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn token_that_is_cut_changed_or_of_another_kind_is_refused() {
        let position = ReadPosition::from_bytes(&[1; ReadPosition::ENCODED_BYTES]).unwrap();
        let token = WatchPosition(position.clone()).encode().into_bytes();
        assert_eq!(WatchPosition::decode("from", &token).unwrap().0, position);
        assert!(LogPosition::decode("from", &token).is_err());
        for at in 0..token.len() {
            assert!(WatchPosition::decode("from", &token[..at]).is_err());
            let mut changed = token.clone();
            changed[at] = if changed[at] == b'A' { b'B' } else { b'A' };
            assert!(WatchPosition::decode("from", &changed).is_err());
        }
    }
}
