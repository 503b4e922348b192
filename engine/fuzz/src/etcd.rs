//! Fuzzes the gRPC and JSON framing, the commands and the store serialization of `quorate-etcd`.

use bytes::Bytes;
use quorate_etcd::api::checks::{check_txn_size, validate_op};
use quorate_etcd::api::framing::{Framer, WireFormat};
use quorate_etcd::api::messages::WatchRequest;
use quorate_etcd::api::reply::Reply;
use quorate_etcd::state::saved::{load_store, save_store};
use quorate_etcd::state::store::{Command, Store};
use quorate_etcd::state::watches::{ProgressNotifyTrigger, Watches};

/// Feeds `data` to a framer in chunks of `size` bytes, and returns the messages before the first
/// error.
fn decode_frames_in_chunks(format: WireFormat, data: &[u8], size: usize) -> Vec<Bytes> {
    let mut framer = Framer::new(format, 4096);
    let mut all = Vec::new();
    let _ = data.chunks(size).try_for_each(|piece| {
        framer.push(piece);
        std::iter::from_fn(|| framer.pop().transpose())
            .try_for_each(|message| message.map(|message| all.push(message)))
    });
    all
}

/// Applies `data` as commands to an etcd store. No command may panic, even one that a server would
/// never propose, and a failed command must leave the store unchanged.
pub fn etcd(data: &[u8]) {
    let _ = load_store(&mut &*data);
    for format in [WireFormat::Grpc, WireFormat::Json] {
        let messages = decode_frames_in_chunks(format, data, usize::MAX);
        assert_eq!(messages, decode_frames_in_chunks(format, data, 3));
        let mut store = Store::default();
        let mut watches = Watches::default();
        let (stream, _) = watches.open_stream();
        for message in messages {
            let _ = check_txn_size(&message);
            if let Ok(WatchRequest {
                create_request: Some(watch),
                ..
            }) = format.decode(message.clone())
            {
                let _ = watches.create(stream, watch, &store.keys);
            }
            let Ok(mut command) = format.decode::<Command>(message) else {
                continue;
            };
            command.quota = 1 << 20;
            assert_eq!(
                format
                    .decode(
                        Reply::from_message(format, &command)
                            .next_chunk(usize::MAX)
                            .into()
                    )
                    .as_ref(),
                Ok(&command)
            );
            let (_, before) = (command.op().map(|op| validate_op(op, 128)), store.clone());
            match store.apply(&command) {
                Ok(mut outcome) => _ = outcome.run_deferred_ranges(&mut None),
                Err(_) => assert!(store == before),
            }
            let written = store
                .keys
                .positions_since_revision(before.keys.revision + 1);
            watches.on_changes(&store.keys, written);
            watches.take_pending_responses(stream, &store.keys, ProgressNotifyTrigger::Periodic);
        }
        let mut saved = Vec::new();
        save_store(&store, 2, &mut saved).expect("memory takes it");
        assert_eq!(load_store(&mut &*saved).expect("it was just saved"), store);
    }
}

/// Returns seed inputs for the `etcd` target: the same commands as JSON and as gRPC, and the
/// resulting serialized store.
pub fn etcd_seeds() -> Vec<Vec<u8>> {
    let json = br#"{"grant":{"ID":1,"TTL":9}} {"create_request":{"range_end":"AA","prev_kv":true}}
        {"put":{"key":"YQ","value":"dg","lease":1}} {"put":{"key":"YQ","ignore_lease":true}}
        {"txn":{"compare":[{"key":"YQ","version":2}],"success":[{"request_put":{"key":"Yg"}},
        {"request_txn":{"success":[{"request_delete_range":{"key":"Yg","range_end":"AA"}}]}},
        {"request_range":{"key":"AA","range_end":"AA","revision":2,"sort_target":"VALUE"}}]}}
        {"revoke":{"ID":1}} {"compact":{"revision":4}} {"put":{"key":"YQ"}}"#;
    let mut store = Store::default();
    let mut grpc = Vec::new();
    let mut saved = Vec::new();
    for message in decode_frames_in_chunks(WireFormat::Json, json, usize::MAX) {
        let command = Command {
            quota: 1 << 20,
            ..WireFormat::Json.decode(message).expect("a command")
        };
        store.apply(&command).expect("a sound command");
        grpc.extend(
            Reply::from_message(WireFormat::Grpc, &command)
                .with_framing(true)
                .expect("it is small")
                .next_chunk(usize::MAX),
        );
    }
    save_store(&store, 2, &mut saved).expect("memory takes it");
    vec![json.to_vec(), grpc, saved]
}
