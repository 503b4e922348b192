//! Overwrites the unused `:authority` header of each HTTP/2 request.
//!
//! gRPC clients put their whole target there, such as a URL or a list of addresses, and `h2`
//! rejects such a request. The new value is never longer than the old one, so the HPACK dynamic
//! table of `h2` retains at least the entries that the client's table does, at the same indices
//! (RFC 7541).

use std::ops::Range;

pub const HEAD_BYTES: usize = 9;
const HEADERS: u8 = 1;
const PADDED: u8 = 0x8;
const PRIORITY: u8 = 0x20;

/// The index of `:authority` in the HPACK static table.
const NAME_INDEX: usize = 1;
/// The header name `:authority` as a length-prefixed HPACK string, both plain and Huffman-coded.
const NAMES: [&[u8]; 2] = [b"\x0a:authority", b"\x88\xb8\x3b\x53\x39\xec\x32\x7d\x7f"];
const VALUE: &[u8] = b"\x01a";

/// Parses an HTTP/2 frame header. Returns the total frame length and whether it is a HEADERS frame.
pub fn frame_of(head: &[u8; HEAD_BYTES]) -> (usize, bool) {
    let length = u32::from_be_bytes([0, head[0], head[1], head[2]]) as usize;
    (HEAD_BYTES + length, head[3] == HEADERS)
}

/// Rewrites the `:authority` value of a complete HEADERS frame in place, and returns the new frame
/// length. A frame that cannot be parsed is left unchanged for `h2` to handle.
pub fn replace(frame: &mut [u8]) -> usize {
    let has = |flag: u8| usize::from(frame[4] & flag != 0);
    let padding = has(PADDED) * usize::from(frame.get(HEAD_BYTES).copied().unwrap_or(0));
    let fields = Fields {
        bytes: &frame[..frame.len().saturating_sub(padding)],
        at: HEAD_BYTES + has(PADDED) + 5 * has(PRIORITY),
    };
    let Some(old) = fields.authority().filter(|old| old.len() >= VALUE.len()) else {
        return frame.len();
    };
    frame[old.start..][..VALUE.len()].copy_from_slice(VALUE);
    frame.copy_within(old.end.., old.start + VALUE.len());
    let length = frame.len() - old.len() + VALUE.len();
    frame[..3].copy_from_slice(&((length - HEAD_BYTES) as u32).to_be_bytes()[1..]);
    length
}

struct Fields<'a> {
    bytes: &'a [u8],
    at: usize,
}

impl Fields<'_> {
    /// Returns the byte range of the first literal `:authority` value, including its length prefix.
    fn authority(mut self) -> Option<Range<usize>> {
        loop {
            let (bits, is_literal) = match self.bytes.get(self.at)? {
                0x80.. => (7, false),
                0x40.. => (6, true),
                0x20.. => (5, false),
                _ => (4, true),
            };
            let index = self.decode_hpack_integer(bits)?;
            if is_literal {
                let is_authority = match index {
                    0 => NAMES.contains(&&self.bytes[self.text()?]),
                    index => index == NAME_INDEX,
                };
                let value = self.text()?;
                if is_authority {
                    return Some(value);
                }
            }
        }
    }

    fn byte(&mut self) -> Option<usize> {
        self.at += 1;
        self.bytes.get(self.at - 1).copied().map(usize::from)
    }

    /// Decodes an HPACK integer with a prefix of `bits` bits.
    fn decode_hpack_integer(&mut self, bits: u8) -> Option<usize> {
        let full = (1 << bits) - 1;
        let mut number = self.byte()? & full;
        if number < full {
            return Some(number);
        }
        for shift in [0, 7, 14, 21] {
            let byte = self.byte()?;
            number += (byte & 0x7f) << shift;
            if byte < 0x80 {
                return Some(number);
            }
        }
        None
    }

    fn text(&mut self) -> Option<Range<usize>> {
        let start = self.at;
        let length = self.decode_hpack_integer(7)?;
        self.at += length;
        (self.at <= self.bytes.len()).then_some(start..self.at)
    }
}
