//! Compares access control with etcd 3.7.4, using seeded random changes to users and roles and
//! random requests from several users.

use crate::common::block_on;
use crate::common::members::Members;
use crate::common::random::Random;
use crate::common::script::{Session, in_json};
use crate::judges::real_etcd;
use quorate_etcd::api::checks::validate_op;
use quorate_etcd::api::messages::*;
use quorate_etcd::api::schema::Message;
use serde_json::{Value, json};
use std::collections::BTreeSet;

/// The names of the users that send requests. The empty name is an unauthenticated client.
const CALLERS: [&str; 4] = ["", "root", "ann", "bob"];

struct Pair {
    /// The etcd cluster and the `quorate-etcd` cluster, each with one session per user in
    /// `CALLERS`.
    sides: [(Members, [Session; 4]); 2],
    random: Random,
    /// The distinct errors seen so far, with `null` for success.
    seen_errors: BTreeSet<String>,
}

impl Pair {
    fn pick<'a>(&mut self, all: &[&'a str]) -> &'a str {
        all[self.random.below(all.len() as i64) as usize]
    }

    fn compare(&mut self, caller: usize, what: &str, call: impl Fn(&mut Session) -> Value) {
        let [real, ours] = (self.sides.each_mut()).map(|(_, sessions)| call(&mut sessions[caller]));
        assert!(
            real == ours,
            "{:?}: {what}\netcd: {real}\nours: {ours}",
            CALLERS[caller]
        );
        self.seen_errors.insert(real["error"].to_string());
        if let Some(revision) = real["header"].as_str() {
            self.random.revision = revision.parse().unwrap();
        }
    }

    fn line(&mut self, caller: usize, line: &str) {
        self.compare(caller, line, |session| {
            normalize_response(session.call(line))
        });
    }

    fn request<R: Message>(&mut self, caller: usize, method: &str, request: &impl Message) {
        self.compare(
            caller,
            &format!("{method} {}", in_json(request)),
            |session| {
                normalize_response(
                    session
                        .download::<R>(method, request)
                        .map(|all| in_json(&all[0])),
                )
            },
        );
    }

    fn log_in(&mut self, caller: usize) {
        let user = format!(
            "{}:{}",
            CALLERS[caller],
            if caller == 1 {
                "p"
            } else {
                self.pick(&["p", "p", "q"])
            }
        );
        self.compare(caller, &user, |session| {
            let mut client = session.client.clone();
            client.metadata.clear();
            let result = block_on(client.log_in(&user));
            normalize_response(result.map(|()| session.client = client).map(|()| json!({})))
        });
    }

    fn change(&mut self, caller: usize) {
        let user = self.pick(&["ann", "ann", "bob", "''"]);
        let role = self.pick(&["one", "one", "two", "two", "root", "''"]);
        let keys = self.pick(&[
            "key: a",
            "key: a, end: a0",
            "key: a, end: b",
            "key: b, end: d",
            "key: c",
            "key: c, end: \"\\0\"",
            "key: \"\\0\", end: a/",
            "key: d, end: a",
        ]);
        let access = self.pick(&["READ", "WRITE", "READWRITE", "READWRITE"]);
        let password = self.pick(&["p", "q"]);
        let line = match self.random.below(30) {
            0..3 => format!("UserAdd {{Name: {user}, password: p}}"),
            3 => format!("UserDelete {{Name: {}}}", self.pick(&["bob", "root"])),
            4 => format!("UserChangePassword {{Name: {user}, password: {password}}}"),
            5..9 if role != "root" || user == "bob" => {
                format!("UserGrantRole {{user: {user}, role: {role}}}")
            }
            9 => format!("UserRevokeRole {{Name: {user}, role: {role}}}"),
            10..13 => format!("RoleAdd {{Name: {role}}}"),
            13 if role != "one" => format!("RoleDelete {{role: {role}}}"),
            // Revoke first, because etcd only replaces the first permission with a given start key.
            14..21 => {
                self.line(
                    caller,
                    &format!("RoleRevokePermission {{role: {role}, {keys}}}"),
                );
                format!(
                    "RoleGrantPermission {{Name: {role}, perm: {{permType: {access}, {keys}}}}}"
                )
            }
            21..23 => format!("RoleRevokePermission {{role: {role}, {keys}}}"),
            23..25 => format!("UserGet {{Name: {}}}", self.pick(&CALLERS[1..])),
            25..27 => format!("RoleGet {{role: {role}}}"),
            _ => format!(
                "{} {{}}",
                self.pick(&["UserList", "RoleList", "AuthStatus"])
            ),
        };
        self.line(caller, &line);
    }

    /// Compares the responses to random key and lease requests. Malformed requests are skipped,
    /// because etcd validates a request before it checks permissions.
    fn use_keys(&mut self, caller: usize) {
        let command = self.random.command();
        let range = self.random.range();
        let is_sound = |op| validate_op(op, 128).is_ok() && !has_empty_interval(op);
        if is_sound(Op::Range(&range)) {
            self.request::<RangeResponse>(caller, "KV/Range", &range);
        }
        match command.op().filter(|op| is_sound(*op)) {
            Some(Op::Put(put)) => self.request::<PutResponse>(caller, "KV/Put", put),
            Some(Op::Delete(delete)) => {
                self.request::<DeleteResponse>(caller, "KV/DeleteRange", delete)
            }
            Some(Op::Txn(txn)) => self.request::<TxnResponse>(caller, "KV/Txn", txn),
            _ => {}
        }
        if let Some(grant) = command.grant.filter(|grant| grant.id != 0) {
            self.request::<Done>(caller, "Lease/LeaseGrant", &grant);
        } else if let Some(lease) = command.revoke {
            self.request::<Done>(caller, "Lease/LeaseRevoke", &lease);
        } else if let Some(compact) = command.compact {
            self.request::<Done>(caller, "KV/Compact", &compact);
        }
        let id = self.random.below(2) + 1;
        let method = self.pick(&["LeaseTimeToLive", "LeaseKeepAlive", "LeaseLeases"]);
        self.request::<Done>(
            caller,
            &format!("Lease/{method}"),
            &LeaseId { id, keys: true },
        );
    }
}

/// Returns whether an operation contains an empty key range. Such a range reveals no data, so its
/// permission check may differ from etcd's.
fn has_empty_interval(op: Op<'_>) -> bool {
    let is_empty = |key: &[u8], end: &[u8]| !end.is_empty() && end != [0] && end <= key;
    match op {
        Op::Range(range) => is_empty(&range.key, &range.range_end),
        Op::Delete(delete) => is_empty(&delete.key, &delete.range_end),
        Op::Put(_) => false,
        Op::Txn(txn) => {
            let mut ops = txn
                .success
                .iter()
                .chain(&txn.failure)
                .filter_map(RequestOp::op);
            ops.any(has_empty_interval)
                || txn
                    .compare
                    .iter()
                    .any(|one| is_empty(&one.key, &one.range_end))
        }
    }
}

fn normalize_response(result: quorate_etcd::api::error::Result<Value>) -> Value {
    let mut response = result.unwrap_or_else(|error| json!({ "error": [error.code, error.text] }));
    response["header"] = response["header"]["revision"].take();
    // etcd does not keep the order of permissions with the same key.
    if let Some(all) = response.get_mut("perm").and_then(Value::as_array_mut) {
        all.sort_by_key(Value::to_string);
    }
    response
}

#[test]
fn permission_checks_and_responses_match_etcd() {
    let mut seen = BTreeSet::new();
    for seed in 0..std::env::var("SEEDS").map_or(3, |seeds| seeds.parse().unwrap()) {
        let sides = [real_etcd(), Members::new(1, "")].map(|mut members| {
            members.flags += " --bcrypt-cost=4";
            let members = members.started();
            let sessions = CALLERS.map(|_| members.session(0));
            (members, sessions)
        });
        let random = Random { seed, revision: 1 };
        let mut pair = Pair {
            sides,
            random,
            seen_errors: seen,
        };
        (0..40).for_each(|_| pair.change(0));
        for line in [
            "AuthEnable {}",
            "UserAdd {Name: root, password: p}",
            "AuthEnable {}",
            "UserGrantRole {user: root, role: root}",
            "AuthEnable {}",
        ] {
            pair.line(0, line);
        }
        (1..4).for_each(|caller| pair.log_in(caller));
        for _ in 0..500 {
            let caller = [0, 1, 2, 2, 2, 3, 3][pair.random.below(7) as usize];
            match pair.random.below(10) {
                0 if caller > 0 => pair.log_in(caller),
                1 => pair.change(caller),
                2 | 3 => pair.change(1),
                _ => pair.use_keys(caller),
            }
        }
        seen = pair.seen_errors;
    }
    for part in [
        "null",
        "permission denied",
        "invalid auth token",
        "user name is empty",
    ] {
        assert!(seen.iter().any(|one| one.contains(part)), "{part}");
    }
}
