//! Checks requests against the ACLs for key prefixes.
//!
//! A user who may read or write only some keys lacks READ or WRITE on the topic. Every request that
//! needs one of them is therefore denied, except for those that [`allows_request`] knows to stay
//! within the user's keys. A new kind of request is closed to such users until it is listed there.
//!
//! The keys of a batch may be compressed, so the leader checks them while it validates the batch.

use aws_lc_rs::digest::{Context, SHA256};
use quorate_wire::ApiRequest;
use quorate_wire::fetch::FetchPartition;
use quorate_wire::key_rights::KeyRights;

/// Returns whether a user with these `rights` may send a request for which the user lacks the
/// permission on the topic.
pub(super) fn allows_request(rights: &KeyRights, request: &ApiRequest) -> bool {
    let KeyRights {
        readable, writable, ..
    } = rights;
    match request {
        ApiRequest::Produce(_) | ApiRequest::InitProducerId(_) => !writable.is_empty(),
        ApiRequest::Renewal(request) => {
            let mut keys = request.batch.iter().flat_map(|batch| &batch.keys);
            !writable.is_empty() && keys.all(|renewed| writable.contains(&renewed.key))
        }
        // Without a key, it asks only for the offsets at which a list or a watch begins.
        ApiRequest::GetKey(request) => {
            (request.key.as_ref()).map_or(!readable.is_empty(), |key| readable.contains(key))
        }
        ApiRequest::Fetch(request) => {
            let is_readable = |partition: &FetchPartition| {
                let prefix = partition.options.key_filter.prefix.as_ref();
                prefix.is_some_and(|prefix| readable.contains_prefix(prefix))
            };
            let mut partitions = request.topics.iter().flat_map(|topic| &topic.partitions);
            partitions.all(is_readable)
        }
        _ => false,
    }
}

/// Returns the id under which the log knows the producer `id` of a confined user.
///
/// Clients choose their producer ids, and readers see those of others. With a stolen id, a user
/// could fence another producer, or make its next batch pass for a duplicate. After this mapping,
/// that needs a preimage of a hash.
#[must_use]
pub fn confined_producer_id(rights: &KeyRights, id: i64) -> i64 {
    let mut hash = Context::new(&SHA256);
    hash.update(&id.to_be_bytes());
    hash.update(rights.principal.as_bytes());
    let hash = hash.finish();
    i64::from_be_bytes(*hash.as_ref().first_chunk().expect("it has 32 bytes")) & i64::MAX
}
