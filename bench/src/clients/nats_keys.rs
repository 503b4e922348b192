//! Conditional updates of a NATS key-value bucket. Each message carries the expected last sequence
//! number of its subject.

use super::key_calls::{STALE_PUT_ERROR, new_key};
use super::nats::{Connection, Stream, Workload, connect_to_leader, publish};
use crate::measure::{Latencies, Outcome, Plan};
use serde::Deserialize;

/// The stream of a key-value bucket that keeps only the latest value of each key.
pub(crate) const BUCKET: Stream = Stream {
    name: "KV_keys",
    config: r#"{"name":"KV_keys","subjects":["$KV.keys.>"],"storage":"file","num_replicas":3,
        "max_msgs_per_subject":1,"discard":"new","allow_rollup_hdrs":true,"deny_delete":true,
        "allow_direct":true}"#,
};

#[derive(Deserialize)]
struct Ack {
    /// The sequence number of the stored message, or 0 if the update was rejected.
    #[serde(default)]
    seq: u64,
}

struct UpdateWorkload {
    /// The two subjects of each client with their last sequence numbers (0 for an absent key).
    ///
    /// A client alternates between two keys, because NATS acknowledges an update before it unlocks
    /// the key, and rejects a valid update that arrives in between (error 10164).
    keys: Vec<[(String, u64); 2]>,
    value: Vec<u8>,
}

impl Workload for UpdateWorkload {
    fn send(&self, connection: &mut Connection, client: usize) -> Outcome<()> {
        let (subject, sequence) = &self.keys[client][0];
        let headers =
            format!("NATS/1.0\r\nNats-Expected-Last-Subject-Sequence: {sequence}\r\n\r\n");
        connection.publish_with_headers(&headers, subject, client, &self.value)
    }

    fn on_ack(&mut self, client: usize, text: &str) -> Outcome<()> {
        let Ack { seq } = serde_json::from_str(text)?;
        self.keys[client].swap(0, 1);
        if std::mem::replace(&mut self.keys[client][1].1, seq) < seq {
            Ok(())
        } else {
            Err(format!("NATS did not store an update: {text}").into())
        }
    }
}

pub(crate) fn run(plan: &Plan) -> Outcome<Latencies> {
    let mut connections = connect_to_leader(&BUCKET, plan)?;
    let keys =
        (0..plan.clients).map(|_| [new_key(), new_key()].map(|key| (format!("$KV.keys.{key}"), 0)));
    let mut updates = UpdateWorkload {
        keys: keys.collect(),
        value: vec![b'v'; plan.record_size],
    };
    for _key in 0..2 {
        for client in 0..plan.clients {
            updates.send(&mut connections[0], client)?;
        }
        for _ in 0..plan.clients {
            let (client, text) = connections[0].wait_for_reply()?;
            updates.on_ack(client, &text)?;
        }
    }
    let latencies = publish(&mut connections, plan, &mut updates)?;
    updates.keys[0][0].1 -= 1;
    updates.send(&mut connections[0], 0)?;
    let (_, text) = connections[0].wait_for_reply()?;
    if text.contains("wrong last sequence: ") {
        Ok(latencies)
    } else {
        Err(format!("{STALE_PUT_ERROR}: {text}").into())
    }
}
