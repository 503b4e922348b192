//! Converts the result of a key-value operation into its response message.

use crate::api::framing::WireFormat;
use crate::api::messages::{DeleteResponse, Done, Header, RangeResponse, TxnResponse};
use crate::api::reply::{Field, Reply};
use crate::state::shown::FieldSelection;
use crate::state::txn::{OpOutcome, OpResult};

pub fn encode_op_result(format: WireFormat, header: Option<Header>, effect: OpResult) -> Reply {
    match effect {
        OpResult::None | OpResult::Put(None) => Reply::from_message(format, &Done { header }),
        OpResult::Put(Some(old)) => Reply::from_message(format, &Done { header }).with_list_field(
            Field::One(2, "prev_kv"),
            vec![old],
            FieldSelection::All,
        ),
        OpResult::Range(found) => {
            let head = Reply::from_message(
                format,
                &RangeResponse {
                    header,
                    kvs: Vec::new(),
                    more: found.more,
                    count: found.count,
                },
            );
            head.with_list_field(Field::Many(2, "kvs"), found.entries, found.field_selection)
        }
        OpResult::Delete(deleted, old) => {
            let head = Reply::from_message(
                format,
                &DeleteResponse {
                    header,
                    deleted,
                    prev_kvs: Vec::new(),
                },
            );
            head.with_list_field(Field::Many(3, "prev_kvs"), old, FieldSelection::All)
        }
        OpResult::Txn(succeeded, all) => {
            let inner = all.into_iter().map(|OpOutcome { revision, result }| {
                let (tag, name, revision) = match result {
                    OpResult::Put(_) => (2, "response_put", revision),
                    OpResult::Delete(..) => (3, "response_delete_range", revision),
                    OpResult::Txn(..) => (4, "response_txn", 0),
                    _ => (1, "response_range", revision),
                };
                let header = Header {
                    revision,
                    ..Header::default()
                };
                encode_op_result(format, Some(header), result).wrap_in_message(tag, name)
            });
            let head = TxnResponse {
                header,
                succeeded,
                responses: Vec::new(),
            };
            Reply::from_message(format, &head)
                .with_nested_replies(Field::Many(3, "responses"), inner.collect())
        }
        OpResult::Deferred(_) => unreachable!("the outcome is complete"),
    }
}
