//! Converts the result of a key-value operation into its response message.

use crate::api::framing::Format;
use crate::api::messages::{DeleteResponse, Done, Header, RangeResponse, TxnResponse};
use crate::api::reply::{Field, Reply};
use crate::state::shown::FieldSelection;
use crate::state::txn::{Effect, Outcome};

pub fn reply(format: Format, header: Option<Header>, effect: Effect) -> Reply {
    match effect {
        Effect::None | Effect::Put(None) => Reply::of(format, &Done { header }),
        Effect::Put(Some(old)) => Reply::of(format, &Done { header }).with_items(
            Field::One(2, "prev_kv"),
            vec![old],
            FieldSelection::All,
        ),
        Effect::Range(found) => {
            let head = Reply::of(
                format,
                &RangeResponse {
                    header,
                    kvs: Vec::new(),
                    more: found.more,
                    count: found.count,
                },
            );
            head.with_items(Field::Many(2, "kvs"), found.entries, found.shown)
        }
        Effect::Delete(deleted, old) => {
            let head = Reply::of(
                format,
                &DeleteResponse {
                    header,
                    deleted,
                    prev_kvs: Vec::new(),
                },
            );
            head.with_items(Field::Many(3, "prev_kvs"), old, FieldSelection::All)
        }
        Effect::Txn(succeeded, all) => {
            let inner = all.into_iter().map(|Outcome { revision, effect }| {
                let (tag, name, revision) = match effect {
                    Effect::Put(_) => (2, "response_put", revision),
                    Effect::Delete(..) => (3, "response_delete_range", revision),
                    Effect::Txn(..) => (4, "response_txn", 0),
                    _ => (1, "response_range", revision),
                };
                let header = Header {
                    revision,
                    ..Header::default()
                };
                reply(format, Some(header), effect).wrap_in(tag, name)
            });
            let head = TxnResponse {
                header,
                succeeded,
                responses: Vec::new(),
            };
            Reply::of(format, &head).with_replies(Field::Many(3, "responses"), inner.collect())
        }
        Effect::Deferred(_) => unreachable!("the outcome is complete"),
    }
}
