//! Converts between member names, the engine's node IDs and etcd's member IDs.
//!
//! etcd's tools print member IDs in hex, so a member ID has the decimal digits of the node ID as
//! its hex digits. An operator can then pass a printed ID to `quorate quorum`. All these IDs are
//! persisted, so the conversions must not change between releases.

/// The lowest node ID of ten digits. Only clusters of state version 3 assign such IDs.
const FIRST_TEN_DIGIT_NODE_ID: i32 = 1_000_000_000;

/// The prefix that fills a wide ID up to 16 digits. `etcdctl member add` pads a shorter ID with
/// spaces, which breaks scripts that split its output.
const MEMBER_ID_PADDING_PREFIX: u64 = 1 << 60;

/// Derives a nine-digit node ID from a member name.
pub fn node_id(name: &str) -> i32 {
    nine_digit_node_id(siphasher::sip::SipHasher13::new().hash(name.as_bytes()))
}

fn nine_digit_node_id(number: u64) -> i32 {
    (100_000_000 + number % 900_000_000) as i32
}

/// Chooses the member ID for MemberAdd in a cluster with the state version `version`.
pub fn choose_new_member_id(random: u64, version: u16) -> u64 {
    member_id(match version {
        ..3 => nine_digit_node_id(random),
        3.. => FIRST_TEN_DIGIT_NODE_ID + nine_digit_node_id(random),
    })
}

/// Converts a node ID to an etcd member ID.
pub fn member_id(node_id: i32) -> u64 {
    let digits = u64::from_str_radix(&node_id.to_string(), 16).unwrap_or(0);
    match node_id {
        ..FIRST_TEN_DIGIT_NODE_ID => digits,
        FIRST_TEN_DIGIT_NODE_ID.. => MEMBER_ID_PADDING_PREFIX | digits,
    }
}

/// Converts an etcd member ID back to a node ID. This is the inverse of [`member_id`].
pub fn node_id_from_member_id(id: u64) -> Option<i32> {
    let node_id = format!("{:x}", id & !MEMBER_ID_PADDING_PREFIX).parse().ok();
    node_id.filter(|node_id| member_id(*node_id) == id)
}
