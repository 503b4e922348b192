//! The clients of a history that use the HTTP API, each request at another node.

use super::{Found, LOCK_TTL};
use quorate_client::{Condition, Offset};
use quorate_testbed::Voters;
use quorate_testbed::http::exchange_raw;
use serde_json::Value;
use std::io::ErrorKind;
use std::time::{Duration, Instant};

/// The time after which a client gives up on a node, which may be paused.
const TIMEOUT: Duration = Duration::from_secs(2);

/// The status that stands for a request that may have arrived, but has no response.
const NO_RESPONSE: u16 = 504;

pub(super) struct HttpClient {
    addresses: Vec<String>,
    /// The lease of the lock, its fencing token, and the time until which it is certainly held.
    lease: Option<(String, i64, Instant)>,
}

struct Reply {
    status: u16,
    head: String,
    body: String,
}

impl Reply {
    fn json(&self) -> Value {
        serde_json::from_str(&self.body).expect("JSON")
    }
}

fn number(text: &Value) -> i64 {
    text.as_str().expect("a string").parse().expect("a number")
}

impl HttpClient {
    pub(super) fn new(voters: &Voters) -> Self {
        Self {
            addresses: voters.ids().map(|id| voters.http_address(id)).collect(),
            lease: None,
        }
    }

    fn send(&mut self, method_and_path: &str, header: &str, body: &str) -> Reply {
        self.addresses.rotate_left(1);
        let request = format!(
            "{method_and_path} HTTP/1.1\r\n{header}Connection: close\r\n\
             Content-Length: {}\r\n\r\n{body}",
            body.len()
        );
        let sent = || exchange_raw(&self.addresses[0], request.as_bytes(), TIMEOUT);
        let result = tokio::task::block_in_place(sent);
        let was_not_sent =
            (result.as_ref()).is_err_and(|it| it.kind() == ErrorKind::ConnectionRefused);
        let text = result.unwrap_or_default();
        let (head, body) = text.split_once("\r\n\r\n").unwrap_or_default();
        let status = head.split(' ').nth(1).and_then(|code| code.parse().ok());
        Reply {
            status: status.unwrap_or(if was_not_sent { 503 } else { NO_RESPONSE }),
            head: head.to_owned(),
            body: body.to_owned(),
        }
    }

    /// Reads a key, or returns `None` if that fails.
    pub(super) fn read(&mut self, key: &str, uses_list: bool) -> Option<Option<Found>> {
        let path = if uses_list {
            "GET /v1/keys?prefix="
        } else {
            "GET /v1/keys/"
        };
        let reply = self.send(&format!("{path}{key}"), "", "");
        let (value, offset) = match reply.status {
            200 if uses_list => {
                let Some(entry) = reply.json()["entries"].get(0).cloned() else {
                    return Some(None);
                };
                (number(&entry["value"]), number(&entry["offset"]))
            }
            200 => {
                let etag = reply
                    .head
                    .lines()
                    .find_map(|line| line.strip_prefix("Etag: "));
                let offset = etag.expect("an ETag").trim_matches('"').parse();
                (
                    reply.body.parse().expect("a number"),
                    offset.expect("an offset"),
                )
            }
            404 => return Some(None),
            503 | NO_RESPONSE => return None,
            status => panic!("{status}: {}", reply.body),
        };
        Some(Some((value as u64, Offset(offset))))
    }

    /// Returns the result for the history, or `None` if nothing was stored for another reason than
    /// the condition.
    pub(super) fn write(
        &mut self,
        key: &str,
        value: Option<&str>,
        condition: Option<Condition>,
    ) -> Option<&'static str> {
        let header = match condition {
            None => String::new(),
            Some(Condition::Offset(offset)) => format!("If-Match: \"{offset}\"\r\n"),
            Some(_) => "If-None-Match: *\r\n".to_owned(),
        };
        let method = value.map_or("DELETE", |_| "PUT");
        let reply = self.send(
            &format!("{method} /v1/keys/{key}"),
            &header,
            value.unwrap_or(""),
        );
        match reply.status {
            200 => Some("stored"),
            412 => Some("refused"),
            503 => None,
            NO_RESPONSE => Some("unknown"),
            status => panic!("{status}: {}", reply.body),
        }
    }

    /// Works like `lock_program::execute`. Each `write` also renews the lease.
    pub(super) fn execute(&mut self, command: &str) -> i64 {
        let is_held = match (command, self.lease.clone()) {
            ("lock", _) => {
                let ttl_ms = LOCK_TTL.as_millis();
                self.request_lease(&format!("POST /v1/locks/job?ttl_ms={ttl_ms}&wait_ms=1500"))
            }
            ("check", Some((.., until))) => Instant::now() < until,
            ("write", Some((lease, ..))) => {
                self.request_lease(&format!("PUT /v1/leases/{lease}"));
                let fence = format!("Quorate-Lease: {lease}\r\n");
                self.send("PUT /v1/keys/job/work", &fence, "").status == 200
            }
            ("drop", Some((lease, ..))) => {
                self.lease = None;
                self.send(&format!("DELETE /v1/leases/{lease}"), "", "");
                false
            }
            _ => false,
        };
        let lease = self.lease.as_ref().filter(|_| is_held);
        lease.map_or(-1, |(_, token, _)| *token)
    }

    fn request_lease(&mut self, method_and_path: &str) -> bool {
        let sent_at = Instant::now();
        let reply = self.send(method_and_path, "", "");
        if reply.status == 200 {
            let granted = reply.json();
            let valid_for = Duration::from_millis(granted["valid_ms"].as_u64().expect("a number"));
            let lease = granted["lease"].as_str().expect("a token").to_owned();
            self.lease = Some((lease, number(&granted["token"]), sent_at + valid_for));
        }
        reply.status == 200
    }
}
