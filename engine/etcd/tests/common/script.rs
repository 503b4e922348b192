//! A small script language for sending gRPC requests and checking their responses.
//!
//! Each line has the form `CALL REQUEST => PATTERN`. The request and the pattern are YAML, with
//! plain strings for byte fields. User and role names are not byte fields, so their key is written
//! `Name`.
//!
//! A pattern lists only the fields that it checks. `~` matches an absent field, `rev` is the
//! revision in the header, and a string matches an item with that key. An expected error is written
//! `CODE TEXT`. A line without a pattern only has to succeed.
//!
//! A session has one watch stream. `watch` creates a watch on it, `next` reads one response,
//! `events N` reads at least N events, and `quiet` asserts that no response is pending.

use super::{block_on, pause};
use base64::prelude::{BASE64_STANDARD, Engine};
use quorate_etcd::api::error::Result;
use quorate_etcd::api::messages::*;
use quorate_etcd::api::schema::{Json, Message};
use quorate_etcd::transfer::client::{Client, Stream};
use quorate_testbed::{WAIT_TIMEOUT, poll_until};
use serde_json::Value;
use std::time::Duration;
use yaml_rust2::{Yaml, YamlLoader};

pub struct Session {
    pub client: Client,
    watch: Option<Stream>,
}

fn parse(text: &str) -> Value {
    fn convert(yaml: &Yaml) -> Value {
        match yaml {
            Yaml::Hash(all) => all
                .iter()
                .map(|(name, value)| (name.as_str().unwrap(), convert(value)))
                .collect(),
            Yaml::Array(all) => all.iter().map(convert).collect(),
            Yaml::String(text) => text.as_str().into(),
            Yaml::Integer(number) => number.to_string().into(),
            other => other.as_bool().into(),
        }
    }
    convert(&YamlLoader::load_from_str(text).unwrap_or_else(|error| panic!("{text}: {error}"))[0])
}

fn map_bytes(value: &mut Value, name: &str, change: &impl Fn(&str) -> String) {
    match value {
        Value::String(text) if ["key", "keys", "value", "range_end", "name"].contains(&name) => {
            *text = change(text)
        }
        Value::Array(all) if name != "members" => {
            all.iter_mut().for_each(|one| map_bytes(one, name, change))
        }
        Value::Object(all) => all
            .iter_mut()
            .for_each(|(name, one)| map_bytes(one, name, change)),
        _ => {}
    }
}

/// Parses a message from YAML. `put:`, `get:`, `del:` and `txn:` abbreviate the operations of a
/// Txn, and `end:` abbreviates `range_end:`.
pub fn message<M: Json>(text: &str) -> M {
    let long = [
        ("{put:", "{request_put:"),
        ("{get:", "{request_range:"),
        ("{del:", "{request_delete_range:"),
        ("{txn:", "{request_txn:"),
        (" end:", " range_end:"),
    ];
    let mut value = parse(&long.iter().fold(text.to_owned(), |text, (short, long)| {
        text.replace(short, long)
    }));
    map_bytes(&mut value, "", &|text| BASE64_STANDARD.encode(text));
    M::read(&value, &[]).unwrap()
}

pub fn in_json(message: &impl Json) -> Value {
    let mut json = Vec::new();
    message.write(&[], &mut json);
    serde_json::from_slice(&json).unwrap()
}

fn readable_json(message: &impl Json) -> Value {
    let mut value = in_json(message);
    map_bytes(&mut value, "", &|text| {
        String::from_utf8(BASE64_STANDARD.decode(text).unwrap()).unwrap()
    });
    value
}

fn fits(found: &Value, pattern: &Value) -> bool {
    match (found, pattern) {
        (Value::Object(_), Value::Object(all)) => all.iter().all(|(name, one)| {
            fits(
                if name == "rev" {
                    &found["header"]["revision"]
                } else {
                    &found[name]
                },
                one,
            )
        }),
        (Value::Object(_), Value::String(_)) => {
            found["key"] == *pattern || found["kv"]["key"] == *pattern
        }
        (Value::Array(found), Value::Array(all)) => {
            found.len() == all.len() && found.iter().zip(all).all(|(found, one)| fits(found, one))
        }
        _ => found == pattern,
    }
}

impl Session {
    pub fn new(client: Client) -> Self {
        Self {
            client,
            watch: None,
        }
    }

    /// Sends one request, and collects all responses until the stream ends.
    pub fn download<R: Message>(&self, method: &str, request: &impl Message) -> Result<Vec<R>> {
        block_on(async {
            let mut stream = self.client.open(method).await?;
            let mut all = Vec::new();
            stream.send(request, true);
            while let Some(response) = stream.next().await? {
                all.push(response);
            }
            Ok(all)
        })
    }

    fn typed<Q: Message, R: Message>(&self, method: &str, request: &str) -> Result<Value> {
        let all = self.download::<R>(method, &message::<Q>(request))?;
        Ok(if let [one] = &all[..] {
            readable_json(one)
        } else {
            readable_json(&all)
        })
    }

    pub fn call(&self, line: &str) -> Result<Value> {
        let (name, text) = line.split_once(' ').unwrap();
        let election = format!("v3electionpb.Election/{name}");
        let [cluster, auth] = ["Cluster", "Auth"].map(|service| format!("{service}/{name}"));
        match name {
            "put" => self.typed::<PutRequest, PutResponse>("KV/Put", text),
            "get" => self.typed::<RangeRequest, RangeResponse>("KV/Range", text),
            "stream" => self.typed::<RangeRequest, RangeStreamResponse>("KV/RangeStream", text),
            "del" => self.typed::<DeleteRequest, DeleteResponse>("KV/DeleteRange", text),
            "txn" => self.typed::<TxnRequest, TxnResponse>("KV/Txn", text),
            "compact" => self.typed::<Revision, Done>("KV/Compact", text),
            "grant" => self.typed::<GrantRequest, LeaseResponse>("Lease/LeaseGrant", text),
            "revoke" => self.typed::<LeaseId, Done>("Lease/LeaseRevoke", text),
            "renew" => self.typed::<LeaseId, LeaseResponse>("Lease/LeaseKeepAlive", text),
            "ttl" => self.typed::<LeaseId, LeaseResponse>("Lease/LeaseTimeToLive", text),
            "leases" => self.typed::<Empty, LeasesResponse>("Lease/LeaseLeases", text),
            "status" => self.typed::<Empty, StatusResponse>("Maintenance/Status", text),
            "alarm" => self.typed::<AlarmRequest, AlarmResponse>("Maintenance/Alarm", text),
            "move" => self.typed::<MoveLeaderRequest, Done>("Maintenance/MoveLeader", text),
            "members" => {
                self.typed::<MemberListRequest, MemberListResponse>("Cluster/MemberList", text)
            }
            "MemberAdd" => self.typed::<MemberAddRequest, MemberAddResponse>(&cluster, text),
            "MemberPromote" | "MemberRemove" | "MemberUpdate" => {
                self.typed::<MemberRequest, MemberListResponse>(&cluster, text)
            }
            "AuthStatus" => self.typed::<Empty, AuthStatusResponse>(&auth, text),
            "AuthEnable" | "AuthDisable" => self.typed::<Empty, Done>(&auth, text),
            "Authenticate" => self.typed::<LoginRequest, LoginResponse>(&auth, text),
            "UserAdd" => self.typed::<UserAddRequest, Done>(&auth, text),
            "UserChangePassword" => self.typed::<PasswordRequest, Done>(&auth, text),
            "UserGet" | "RoleList" => self.typed::<Name, RolesResponse>(&auth, text),
            "UserList" => self.typed::<Empty, UsersResponse>(&auth, text),
            "UserDelete" | "RoleAdd" => self.typed::<Name, Done>(&auth, text),
            "UserGrantRole" => self.typed::<RoleGrant, Done>(&auth, text),
            "UserRevokeRole" => self.typed::<RoleRevoke, Done>(&auth, text),
            "RoleGet" | "RoleDelete" => self.typed::<RoleName, RoleResponse>(&auth, text),
            "RoleGrantPermission" => self.typed::<PermissionGrant, Done>(&auth, text),
            "RoleRevokePermission" => self.typed::<PermissionRevoke, Done>(&auth, text),
            "lock" => self.typed::<Claim, LockResponse>("v3lockpb.Lock/Lock", text),
            "unlock" => self.typed::<UnlockRequest, Done>("v3lockpb.Lock/Unlock", text),
            "Campaign" => self.typed::<Claim, CampaignResponse>(&election, text),
            "Leader" => self.typed::<Claim, LeaderResponse>(&election, text),
            "Proclaim" | "Resign" => self.typed::<Proclamation, Done>(&election, text),
            method => self.typed::<Empty, Done>(method, text),
        }
    }

    pub fn stream(&mut self) -> &mut Stream {
        self.watch
            .get_or_insert_with(|| block_on(self.client.open("Watch/Watch")).unwrap())
    }

    pub fn response(&mut self) -> Result<WatchResponse> {
        block_on(self.stream().next()).map(Option::unwrap)
    }

    pub fn response_soon(&mut self) -> Option<WatchResponse> {
        let next = self.stream().next();
        block_on(async { tokio::time::timeout(Duration::from_millis(300), next).await })
            .ok()?
            .unwrap()
    }

    /// Writes `count` values of `bytes` bytes each, under the keys `k00000`, `k00001` and so on.
    pub fn fill(&self, count: usize, bytes: usize) {
        for number in 0..count {
            let put = PutRequest {
                key: format!("k{number:05}").into(),
                value: vec![b'v'; bytes].into(),
                ..PutRequest::default()
            };
            self.download::<Done>("KV/Put", &put).unwrap();
        }
    }

    fn step(&mut self, line: &str) -> Result<Value> {
        match line.split_once(' ').unwrap_or((line, "")) {
            ("next", _) => return self.response().map(|response| readable_json(&response)),
            ("watch", text) => {
                self.step(&format!("send {{create_request: {text}}}"))?;
                return self.step("next");
            }
            ("events", count) => {
                let mut events = Vec::new();
                while events.len() < count.parse().unwrap() {
                    events.extend(self.response()?.events);
                }
                return Ok(readable_json(&events));
            }
            ("puts", keys) => keys.split(' ').try_for_each(|key| {
                self.call(&format!("put {{key: {key}, value: v}}"))
                    .map(drop)
            })?,
            ("send", text) => self.stream().send(&message::<WatchRequest>(text), false),
            ("half-close", _) => self.stream().requests.send_data("".into(), true).unwrap(),
            ("pause", ms) => pause(ms.parse().unwrap()),
            ("quiet", _) => {
                // The rejection of an empty range proves that the member has handled all earlier
                // requests. Events are not ordered with it, so they get some more time.
                self.run("watch {key: b, end: a} => {created: true, canceled: true}");
                assert_eq!(self.response_soon(), None);
            }
            _ => return self.call(line),
        }
        Ok(parse("{}"))
    }

    /// Runs a script, and panics at the first response that does not match its pattern.
    ///
    /// A line that begins with `..` or `=>` continues the previous line. A line that begins with
    /// `until` is repeated until it matches.
    #[track_caller]
    pub fn run(&mut self, script: &str) {
        let lines: Vec<_> = script
            .lines()
            .map(str::trim)
            .filter(|line| !line.is_empty())
            .collect();
        for line in lines
            .join("\n")
            .replace("\n..", "")
            .replace("\n=>", " =>")
            .lines()
        {
            let (call, pattern) = line.split_once(" => ").unwrap_or((line, "{}"));
            let (call, limit) = call
                .strip_prefix("until ")
                .map_or((call, Duration::ZERO), |call| (call, WAIT_TIMEOUT));
            let mut last = Ok(Value::Null);
            let matched = poll_until(limit, || {
                last = self
                    .step(call)
                    .map_err(|error| format!("{} {error}", error.code));
                let is_match = match &last {
                    Ok(found) => pattern.starts_with(['{', '[']) && fits(found, &parse(pattern)),
                    Err(error) => {
                        error == pattern || *error == pattern.replacen(' ', " etcdserver: ", 1)
                    }
                };
                is_match.then_some(())
            });
            assert!(
                matched.is_some(),
                "{line}\ngave {:?}",
                last.map(|found| found.to_string())
            );
        }
    }
}
