//! Fuzzes the small state files of a data directory. Any file that decodes must survive an encoding
//! round trip.

use crate::source::FuzzInput;
use quorate_config::meta_properties::Meta;
use quorate_format::{
    decode_epoch_checkpoint, decode_log_identity, decode_partition_metadata, decode_quorum_state,
    encode_epoch_checkpoint, encode_log_identity, encode_partition_metadata,
    encode_quorum_state_v0, encode_quorum_state_v1,
};
use std::path::Path;

/// Fuzzes a state file decoder. The first byte selects the file, and the rest is its content. The
/// `recovery` target covers the clean shutdown marker.
pub fn state_files(data: &[u8]) {
    let mut source = FuzzInput::new(data);
    let which = source.take_byte() % 5;
    let bytes = source.take_remaining();
    match which {
        0 => fuzz_quorum_state_file(bytes),
        1 => {
            if let Ok(epochs) = decode_epoch_checkpoint(bytes) {
                let again = encode_epoch_checkpoint(&epochs);
                assert_eq!(decode_epoch_checkpoint(&again), Ok(epochs));
            }
        }
        2 => {
            if let Ok(identity) = decode_log_identity(bytes) {
                let again = encode_log_identity(identity);
                assert_eq!(decode_log_identity(&again), Ok(identity));
            }
        }
        3 => {
            if let Ok(topic_id) = decode_partition_metadata(bytes) {
                let again = encode_partition_metadata(topic_id);
                assert_eq!(decode_partition_metadata(&again), Ok(topic_id));
            }
        }
        _ => fuzz_meta_properties(&String::from_utf8_lossy(bytes)),
    }
}

fn fuzz_quorum_state_file(bytes: &[u8]) {
    let Ok(election) = decode_quorum_state(bytes) else {
        return;
    };
    let v1 = encode_quorum_state_v1(&election);
    assert_eq!(decode_quorum_state(&v1).as_ref(), Ok(&election));
    // Version 0 has no directory ids.
    let v0 = decode_quorum_state(&encode_quorum_state_v0(&election, &[1, 2, 3]));
    let v0 = v0.expect("what is written can be read");
    assert_eq!(
        (v0.epoch, v0.leader_id),
        (election.epoch, election.leader_id)
    );
}

fn fuzz_meta_properties(text: &str) {
    let path = Path::new("meta.properties");
    if let Ok(meta) = Meta::parse(path, text) {
        let again = Meta::parse(path, &meta.encode(0)).expect("what is written can be read");
        assert_eq!(again, meta);
    }
}
