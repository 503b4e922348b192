//! Compares the responses to seeded random gRPC and JSON requests with those of etcd 3.7.4.

use crate::common::members::Members;
use crate::common::random::Random;
use crate::common::script::{Session, in_json, message};
use crate::judges::real_etcd;
use quorate_etcd::api::messages::*;
use quorate_etcd::api::schema::Message;
use serde_json::{Value, json};

struct Pair {
    sides: [(Members, Session); 2],
    random: Random,
    name: String,
}

impl Pair {
    fn compare<R: Message>(&mut self, method: &str, path: &str, request: &impl Message) {
        let is_json = self.random.below(15) == 0;
        let text = in_json(request).to_string();
        let [real, ours] = self.sides.each_ref().map(|(members, session)| {
            let mut response = if is_json {
                let both = members.curl(0, &format!("/v3/{path}"), &text);
                let (body, status) = both.split_at(both.len() - 3);
                json!([serde_json::from_str::<Value>(body).unwrap(), status])
            } else {
                session.download::<R>(method, request).map_or_else(
                    |error| json!([{}, error.code, error.text]),
                    |all| in_json(&all),
                )
            };
            response[0]["header"] = response[0]["header"]["revision"].take();
            response
        });
        assert!(
            real == ours,
            "{}: {method} {text}\netcd: {real}\nours: {ours}",
            self.name
        );
        self.random.revision = real[0]["header"]
            .as_str()
            .map_or(self.random.revision, |text| text.parse().unwrap());
    }

    /// Compares the responses to one random read and one random write. `may_compact` must be false
    /// while a watch is open, because etcd's result would then depend on timing.
    fn step(&mut self, may_compact: bool) {
        let command = self.random.command();
        let range = self.random.range();
        self.compare::<RangeResponse>("KV/Range", "kv/range", &range);
        command
            .put
            .inspect(|put| self.compare::<PutResponse>("KV/Put", "kv/put", put));
        command.delete.inspect(|delete| {
            self.compare::<DeleteResponse>("KV/DeleteRange", "kv/deleterange", delete)
        });
        command
            .txn
            .inspect(|txn| self.compare::<TxnResponse>("KV/Txn", "kv/txn", txn));
        command.grant.inspect(|grant| {
            self.compare::<LeaseResponse>("Lease/LeaseGrant", "lease/grant", grant)
        });
        command
            .revoke
            .inspect(|lease| self.compare::<Done>("Lease/LeaseRevoke", "lease/revoke", lease));
        command
            .compact
            .filter(|_| may_compact)
            .inspect(|at| self.compare::<Done>("KV/Compact", "kv/compaction", at));
    }

    fn compare_watch(&mut self) {
        let request = WatchRequest {
            create_request: Some(self.random.watch()),
            ..WatchRequest::default()
        };
        let watches = self.sides.each_ref().map(|(_, session)| {
            let mut session = Session::new(session.client.clone());
            session.stream().send(&request, false);
            (session.response().unwrap(), session)
        });
        (0..20).for_each(|_| self.step(false));
        let [real, ours] = watches.map(|(mut last, mut session)| {
            let mut events = Vec::new();
            while !last.canceled && last.watch_id == 0 {
                session
                    .stream()
                    .send(&message::<WatchRequest>("{progress_request: {}}"), false);
                last = session.response_soon().unwrap_or_default();
                events.append(&mut last.events);
            }
            last.header = last.header.map(|header| Header {
                revision: header.revision,
                ..Header::default()
            });
            in_json(&WatchResponse { events, ..last })
        });
        assert!(
            real == ours,
            "{}: {request:?}\netcd: {real}\nours: {ours}",
            self.name
        );
    }
}

#[test]
fn responses_to_random_requests_match_etcd() {
    for seed in 0..std::env::var("SEEDS").map_or(3, |seeds| seeds.parse().unwrap()) {
        let sides = [real_etcd(), Members::new(1, "")]
            .map(Members::started)
            .map(|members| {
                let session = members.session(0);
                (members, session)
            });
        let mut pair = Pair {
            sides,
            random: Random { seed, revision: 1 },
            name: format!("seed {seed}"),
        };
        for _ in 0..20 {
            (0..30).for_each(|_| pair.step(true));
            pair.compare_watch();
        }
        assert!(pair.random.revision > 200);
    }
}
