//! Kafka's text encoding of 16-byte IDs (`org.apache.kafka.common.Uuid`): 22 characters of unpadded
//! base64url. It is used for directory IDs, topic IDs and generated cluster IDs.

use quorate_wire::Uuid;
use std::io;

/// Encodes `id` as 22 base64url characters.
#[must_use]
pub fn encode(id: [u8; 16]) -> String {
    Uuid(id).to_string()
}

/// Decodes an ID. Returns `None` unless `text` is 22 base64url characters with zero trailing bits.
#[must_use]
pub fn decode(text: &str) -> Option<[u8; 16]> {
    text.parse().ok().map(|Uuid(id)| id)
}

/// Generates a random version 4 UUID, as Java does. Its encoding never starts with `-`, so it is
/// safe as a command-line argument.
///
/// # Errors
/// Fails if the kernel's random source cannot be read.
pub fn random() -> io::Result<[u8; 16]> {
    loop {
        let mut id = [0; 16];
        getrandom::fill(&mut id)?;
        id[6] = id[6] & 0x0f | 0x40;
        id[8] = id[8] & 0x3f | 0x80;
        if !encode(id).starts_with('-') {
            return Ok(id);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn uuids_use_kafkas_text_encoding() {
        // From files that Kafka 4.4.0 wrote: the id of the metadata topic, a directory id.
        let mut metadata_topic = [0; 16];
        metadata_topic[15] = 1;
        assert_eq!(encode(metadata_topic), "AAAAAAAAAAAAAAAAAAAAAQ");
        assert_eq!(encode([0; 16]), "AAAAAAAAAAAAAAAAAAAAAA");
        assert_eq!(encode([0xff; 16]), "_____________________w");
        let directory = decode("HSf8pubbSH2hrykbyaOraA").unwrap();
        assert_eq!(directory[..3], [0x1d, 0x27, 0xfc]);
        assert_eq!(encode(directory), "HSf8pubbSH2hrykbyaOraA");
    }

    #[test]
    fn invalid_uuid_strings_are_refused() {
        for text in [
            "",
            "AAAAAAAAAAAAAAAAAAAAA",
            "AAAAAAAAAAAAAAAAAAAAAAA",
            "AAAAAAAAAAAAAAAAAAAAAB",
            "AAAAAAAAAAAAAAAAAAAA+A",
            "AAAAAAAAAAAAAAAAAAAA==",
            "äAAAAAAAAAAAAAAAAAAAA",
        ] {
            assert_eq!(decode(text), None, "{text}");
        }
    }

    #[test]
    fn random_uuids_are_distinct_and_safe_as_cli_arguments() {
        let ids: Vec<_> = (0..300).map(|_| random().unwrap()).collect();
        for id in &ids {
            let text = encode(*id);
            assert_eq!(text.len(), 22);
            assert!(!text.starts_with('-'));
            assert_eq!(decode(&text), Some(*id));
            assert_eq!(id[6] >> 4, 4, "version");
        }
        assert!(ids.windows(2).all(|pair| pair[0] != pair[1]));
    }
}
