//! A watcher of etcd.

use super::{KEY_PREFIX, Receipts, Spec, monotonic_ns, own_prefix};
use crate::clients::etcd_link::prefix_end;
use crate::clients::grpc;
use crate::measure::Outcome;
use quorate_etcd::api::messages::{WatchCreate, WatchRequest, WatchResponse};
use std::cell::RefCell;
use std::convert::Infallible;
use std::time::Duration;
use tokio::time::timeout;

/// The client gives up on a stream that is silent for a minute, but a watch may be idle for longer.
/// So each wait is restarted after this time.
const WAIT_MAX: Duration = Duration::from_secs(50);

/// Runs reader `number` until it fails.
pub(super) async fn follow(
    spec: &Spec,
    number: usize,
    receipts: &RefCell<Receipts>,
) -> Outcome<Infallible> {
    let key = if spec.has_own_prefixes {
        own_prefix(number)
    } else {
        KEY_PREFIX.to_owned()
    };
    let create = WatchCreate {
        range_end: prefix_end(&key),
        key: key.into(),
        start_revision: spec.first_version,
        ..WatchCreate::default()
    };
    let request = WatchRequest {
        create_request: Some(create),
        ..WatchRequest::default()
    };
    let client = grpc::connect(spec.server_of(number)).await?;
    let mut watch = client.open("Watch/Watch").await?;
    watch.send(&request, false);
    loop {
        let Ok(response) = timeout(WAIT_MAX, watch.next::<WatchResponse>()).await else {
            continue;
        };
        let (response, now) = (response?.ok_or("etcd has ended the watch")?, monotonic_ns());
        if response.canceled {
            return Err("etcd has cancelled the watch".into());
        }
        let mut receipts = receipts.borrow_mut();
        receipts.is_connected = true;
        for kv in response.events.into_iter().flat_map(|event| event.kv) {
            receipts.add(kv.mod_revision..kv.mod_revision + 1, now);
        }
    }
}
