//! Overwrites the unused `:authority` header of each HTTP/2 request.
//!
//! gRPC clients put their whole target there, such as a URL or a list of addresses, and `h2`
//! rejects such a request. The new value is never longer than the old one, so the HPACK dynamic
//! table of `h2` retains at least the entries that the client's table does, at the same indices
//! (RFC 7541).

use std::ops::Range;

pub const FRAME_HEADER_BYTES: usize = 9;
const HEADERS_FRAME_TYPE: u8 = 1;
const PADDED_FLAG: u8 = 0x8;
const PRIORITY_FLAG: u8 = 0x20;

/// The index of `:authority` in the HPACK static table.
const AUTHORITY_HPACK_INDEX: usize = 1;
/// The header name `:authority` as a length-prefixed HPACK string, both plain and Huffman-coded.
const AUTHORITY_HPACK_NAMES: [&[u8]; 2] =
    [b"\x0a:authority", b"\x88\xb8\x3b\x53\x39\xec\x32\x7d\x7f"];
const REPLACEMENT_AUTHORITY: &[u8] = b"\x01a";

/// Parses an HTTP/2 frame header. Returns the total frame length and whether it is a HEADERS frame.
pub fn parse_frame_header(head: &[u8; FRAME_HEADER_BYTES]) -> (usize, bool) {
    let length = u32::from_be_bytes([0, head[0], head[1], head[2]]) as usize;
    (FRAME_HEADER_BYTES + length, head[3] == HEADERS_FRAME_TYPE)
}

/// Rewrites the `:authority` value of a complete HEADERS frame in place, and returns the new frame
/// length. A frame that cannot be parsed is left unchanged for `h2` to handle.
pub fn rewrite_authority_header(frame: &mut [u8]) -> usize {
    let has = |flag: u8| usize::from(frame[4] & flag != 0);
    let padding =
        has(PADDED_FLAG) * usize::from(frame.get(FRAME_HEADER_BYTES).copied().unwrap_or(0));
    let fields = HpackReader {
        bytes: &frame[..frame.len().saturating_sub(padding)],
        position: FRAME_HEADER_BYTES + has(PADDED_FLAG) + 5 * has(PRIORITY_FLAG),
    };
    let Some(old) = fields
        .find_authority_value()
        .filter(|old| old.len() >= REPLACEMENT_AUTHORITY.len())
    else {
        return frame.len();
    };
    frame[old.start..][..REPLACEMENT_AUTHORITY.len()].copy_from_slice(REPLACEMENT_AUTHORITY);
    frame.copy_within(old.end.., old.start + REPLACEMENT_AUTHORITY.len());
    let length = frame.len() - old.len() + REPLACEMENT_AUTHORITY.len();
    frame[..3].copy_from_slice(&((length - FRAME_HEADER_BYTES) as u32).to_be_bytes()[1..]);
    length
}

struct HpackReader<'a> {
    bytes: &'a [u8],
    position: usize,
}

impl HpackReader<'_> {
    /// Returns the byte range of the first literal `:authority` value, including its length prefix.
    fn find_authority_value(mut self) -> Option<Range<usize>> {
        loop {
            let (bits, is_literal) = match self.bytes.get(self.position)? {
                0x80.. => (7, false),
                0x40.. => (6, true),
                0x20.. => (5, false),
                _ => (4, true),
            };
            let index = self.decode_hpack_integer(bits)?;
            if is_literal {
                let is_authority = match index {
                    0 => AUTHORITY_HPACK_NAMES.contains(&&self.bytes[self.read_string_range()?]),
                    index => index == AUTHORITY_HPACK_INDEX,
                };
                let value = self.read_string_range()?;
                if is_authority {
                    return Some(value);
                }
            }
        }
    }

    fn read_byte(&mut self) -> Option<usize> {
        self.position += 1;
        self.bytes.get(self.position - 1).copied().map(usize::from)
    }

    /// Decodes an HPACK integer with a prefix of `bits` bits.
    fn decode_hpack_integer(&mut self, bits: u8) -> Option<usize> {
        let full = (1 << bits) - 1;
        let mut number = self.read_byte()? & full;
        if number < full {
            return Some(number);
        }
        for shift in [0, 7, 14, 21] {
            let byte = self.read_byte()?;
            number += (byte & 0x7f) << shift;
            if byte < 0x80 {
                return Some(number);
            }
        }
        None
    }

    fn read_string_range(&mut self) -> Option<Range<usize>> {
        let start = self.position;
        let length = self.decode_hpack_integer(7)?;
        self.position += length;
        (self.position <= self.bytes.len()).then_some(start..self.position)
    }
}
