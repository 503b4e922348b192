//! The text format of Raft messages in scenario files.
//!
//! The `describe_*` functions format messages for the trace, and the `parse_*` functions build them
//! from the `send` and `answer` commands. The two notations are similar, so that a trace line is
//! easy to turn into a command. Omitted fields default to what a correct replica would most likely
//! send.

use super::peers::key;
use super::{Batch, Message, Payload, endpoint, endpoint_of, option};
use quorate_raft::*;
use std::fmt::Write;
use std::str::FromStr;

/// The offset range that scenarios report as unreadable with `damage` and `damaged`.
pub const DAMAGED: OffsetRange = OffsetRange {
    first: Offset(0),
    end: Offset(1),
};

/// The words that follow the message type in a command: flags and `name value` pairs.
struct Words<'a>(&'a [&'a str]);

impl Words<'_> {
    fn has(&self, word: &str) -> bool {
        self.0.contains(&word)
    }

    fn after(&self, name: &str) -> Option<&str> {
        let index = self.0.iter().position(|word| *word == name)?;
        self.0.get(index + 1).copied()
    }

    /// Parses the value that follows `name`. Returns `None` if it is missing or `-`.
    fn get<T: FromStr>(&self, name: &str) -> Option<T> {
        let word = self.after(name).filter(|word| *word != "-")?;
        Some(word.parse().unwrap_or_else(|_| panic!("{name} {word}")))
    }

    fn epoch(&self) -> Epoch {
        Epoch(self.get("epoch").expect("an epoch"))
    }

    /// Parses the `offset@epoch` value that follows `name`, such as `5@1`.
    fn position(&self, name: &str) -> Option<OffsetAndEpoch> {
        let (offset, epoch) = self.after(name)?.split_once('@').expect("offset@epoch");
        Some(OffsetAndEpoch {
            offset: Offset(offset.parse().expect("an offset")),
            epoch: Epoch(epoch.parse().expect("an epoch")),
        })
    }

    fn keys(&self, name: &str) -> Vec<ReplicaKey> {
        let ids = self.after(name).into_iter().flat_map(|ids| ids.split(','));
        ids.map(|id| ReplicaKey::of(id.parse().expect("an id")))
            .collect()
    }

    fn leader(&self) -> LeaderInfo {
        LeaderInfo {
            epoch: self.epoch(),
            leader_id: self.get("leader"),
            endpoint: None,
        }
    }

    /// Parses a clause such as `records 3..5 of 2` (offsets, then epoch) into one batch per record.
    fn records(&self) -> Vec<Batch> {
        let Some((first, end)) = self.after("records").and_then(|way| way.split_once("..")) else {
            return Vec::new();
        };
        let first: i64 = first.parse().unwrap();
        let end: i64 = end.parse().unwrap();
        let epoch = Epoch(self.get("of").expect("of which epoch"));
        let batch = |offset: i64| Batch {
            meta: BatchMeta {
                base_offset: Offset(offset),
                end_offset: Offset(offset + 1),
                epoch,
            },
            value: offset.unsigned_abs(),
        };
        (first..end).map(batch).collect()
    }
}

/// Parses a request sent by replica `from`.
///
/// ```text
/// Vote epoch 3 last 5@1
/// PreVote epoch 3 last 5@1
/// BeginQuorumEpoch epoch 3 at host
/// EndQuorumEpoch epoch 3 preferred 1,2
/// Fetch epoch 3 at 5@1 watermark 4 wait 0 full damaged
/// FetchSnapshot epoch 3 of 5@1 from 2
/// ```
///
/// The first three accept `for 2`, which addresses voter 2 regardless of who receives the request.
/// In the last, `from 2` requests the chunk that starts at the snapshot's third batch.
pub fn parse_request(from: NodeId, text: &[&str]) -> Request {
    let words = Words(&text[1..]);
    let replica = key(from);
    let epoch = words.epoch();
    let voter = words.get("for").map(ReplicaKey::of);
    let leader_id = words.get("leader").unwrap_or(from);
    match text[0] {
        "Vote" | "PreVote" => Request::Vote(VoteRequest {
            voter,
            epoch,
            replica,
            last: words.position("last").expect("the last position"),
            pre_vote: text[0] == "PreVote",
        }),
        "BeginQuorumEpoch" => Request::BeginQuorumEpoch(BeginQuorumEpochRequest {
            voter,
            leader_id,
            epoch,
            endpoint: Some(
                words
                    .after("at")
                    .map_or_else(|| endpoint(leader_id), endpoint_of),
            ),
            holders: Vec::new(),
        }),
        "EndQuorumEpoch" => Request::EndQuorumEpoch(EndQuorumEpochRequest {
            leader_id,
            epoch,
            preferred_candidates: words.keys("preferred"),
            endpoint: None,
            has_slow_disk: false,
        }),
        "Fetch" => {
            let position = words.position("at").expect("a position");
            Request::Fetch(FetchRequest {
                replica,
                current_leader_epoch: epoch,
                fetch_offset: position.offset,
                last_fetched_epoch: position.epoch,
                max_wait_ms: words.get("wait").unwrap_or(500),
                max_bytes: 1 << 20,
                high_watermark: words.get("watermark").map(Offset),
                wants_lag: false,
                cleanup: None,
                session: None,
                trouble: DiskTrouble {
                    is_full: words.has("full"),
                    damaged: words.has("damaged").then_some(DAMAGED),
                },
                connection: 0,
            })
        }
        "FetchSnapshot" => Request::FetchSnapshot(FetchSnapshotRequest {
            replica,
            current_leader_epoch: epoch,
            id: words.position("of").expect("a snapshot"),
            position: words.get("from").unwrap_or(0),
            max_bytes: 1 << 20,
            connection: 0,
        }),
        other => panic!("no request {other}"),
    }
}

/// Parses a response and the batches that it carries.
///
/// ```text
/// Vote granted epoch 3
/// Vote refused error 74 epoch 3 leader 2
/// Fetch epoch 3 leader 2 watermark 5 records 5..7 of 3
/// Fetch epoch 3 leader 2 diverging 3@1
/// Fetch epoch 3 leader 2 snapshot 5@1
/// FetchSnapshot epoch 3 leader 2 part 5@1 from 0 size 5 records 0..2 of 1
/// ```
pub fn parse_response(text: &[&str]) -> (Response, Vec<Batch>) {
    let words = Words(&text[1..]);
    let error = ErrorCode(words.get("error").unwrap_or(0));
    let leader = words.leader();
    let response = match text[0] {
        "Vote" => Response::Vote(VoteResponse {
            error,
            leader,
            granted: words.has("granted"),
        }),
        "BeginQuorumEpoch" => Response::BeginQuorumEpoch(EpochResponse { error, leader }),
        "EndQuorumEpoch" => Response::EndQuorumEpoch(EpochResponse { error, leader }),
        "Fetch" => Response::Fetch(FetchResponse {
            error,
            leader,
            high_watermark: words.get("watermark").map(Offset),
            log_start_offset: Offset(0),
            diverging: words.position("diverging"),
            records_from: None,
            cleanup: None,
            lag: None,
            next_offset: None,
            snapshot: words.position("snapshot"),
        }),
        "FetchSnapshot" => Response::FetchSnapshot(FetchSnapshotResponse {
            error,
            leader,
            id: words.position("part").unwrap_or_default(),
            size: words.get("size").unwrap_or(0),
            position: words.get("from").unwrap_or(0),
            bytes: 0,
        }),
        other => panic!("no answer {other}"),
    };
    (response, words.records())
}

/// Returns whether `request` and `response` belong to the same API.
pub fn answers(request: &Request, response: &Response) -> bool {
    matches!(
        (request, response),
        (Request::Vote(_), Response::Vote(_))
            | (Request::BeginQuorumEpoch(_), Response::BeginQuorumEpoch(_))
            | (Request::EndQuorumEpoch(_), Response::EndQuorumEpoch(_))
            | (Request::Fetch(_), Response::Fetch(_))
            | (Request::FetchSnapshot(_), Response::FetchSnapshot(_))
    )
}

/// Returns whether `message` is a discovery probe, or a response to one that names no leader. A
/// replica without a leader probes all addresses every second, so traces leave these out.
pub fn is_idle_probe(message: &Message) -> bool {
    let names_leader = match &message.payload {
        Payload::Response(Response::Fetch(fetch), _) => fetch.leader.leader_id.is_some(),
        _ => false,
    };
    is_probe_peer_id(message.known_as) && !names_leader
}

pub fn describe_message(message: &Message) -> String {
    let what = match &message.payload {
        Payload::Request(request) => describe_request(request),
        Payload::Response(response, batches) => describe_response(response, batches),
        Payload::Failure(failure) => format!("{failure:?}"),
    };
    let Message { from, to, .. } = message;
    match message.known_as {
        name if is_probe_peer_id(name) => format!("{from} -> {to} (to a probe) {what}"),
        // Show the id that the sender addressed only if it differs from the receiver's real id.
        name if matches!(message.payload, Payload::Request(_)) && name != *to => {
            format!("{from} -> {to} (as {name}) {what}")
        }
        _ => format!("{from} -> {to} {what}"),
    }
}

fn describe_request(request: &Request) -> String {
    match request {
        Request::Vote(vote) => format!(
            "{} epoch {} last {}@{}",
            if vote.pre_vote { "PreVote" } else { "Vote" },
            vote.epoch,
            vote.last.offset,
            vote.last.epoch
        ),
        Request::BeginQuorumEpoch(begin) => {
            format!(
                "BeginQuorumEpoch leader {} epoch {}",
                begin.leader_id, begin.epoch
            )
        }
        Request::EndQuorumEpoch(end) => {
            let preferred = end.preferred_candidates.iter().map(|key| key.id);
            let preferred: Vec<NodeId> = preferred.collect();
            let because = if end.has_slow_disk { ", slow disk" } else { "" };
            format!(
                "EndQuorumEpoch leader {} epoch {} preferred {preferred:?}{because}",
                end.leader_id, end.epoch
            )
        }
        Request::Fetch(fetch) => format!(
            "Fetch epoch {} at {}@{} high watermark {}{}{}",
            fetch.current_leader_epoch,
            fetch.fetch_offset,
            fetch.last_fetched_epoch,
            option(fetch.high_watermark),
            if fetch.trouble.is_full { " full" } else { "" },
            fetch.trouble.damaged.map_or("", |_| " damaged")
        ),
        Request::FetchSnapshot(fetch) => format!(
            "FetchSnapshot epoch {} of {}@{} from {}",
            fetch.current_leader_epoch, fetch.id.offset, fetch.id.epoch, fetch.position
        ),
    }
}

fn describe_response(response: &Response, batches: &[Batch]) -> String {
    let mut line = String::new();
    let leader = match response {
        Response::Vote(vote) => {
            write!(line, "answers Vote {}", vote.error).unwrap();
            line.push_str(if vote.granted { " granted" } else { " refused" });
            &vote.leader
        }
        Response::BeginQuorumEpoch(begin) => {
            write!(line, "answers BeginQuorumEpoch {}", begin.error).unwrap();
            &begin.leader
        }
        Response::EndQuorumEpoch(end) => {
            write!(line, "answers EndQuorumEpoch {}", end.error).unwrap();
            &end.leader
        }
        Response::Fetch(fetch) => {
            write!(line, "answers Fetch {}", fetch.error).unwrap();
            if let Some(end) = fetch.diverging {
                write!(line, " diverging {}@{}", end.offset, end.epoch).unwrap();
            }
            if let Some(id) = fetch.snapshot {
                write!(line, " snapshot {}@{}", id.offset, id.epoch).unwrap();
            }
            if let (Some(first), Some(last)) = (batches.first(), batches.last()) {
                let first = first.meta.base_offset;
                let end = last.meta.end_offset;
                write!(line, " records {first}..{end}").unwrap();
            }
            let high_watermark = option(fetch.high_watermark);
            write!(line, " high watermark {high_watermark}").unwrap();
            &fetch.leader
        }
        Response::FetchSnapshot(fetch) => {
            write!(line, "answers FetchSnapshot {}", fetch.error).unwrap();
            if fetch.error.is_none() {
                let first = fetch.position.unsigned_abs();
                let end = first + batches.len() as u64;
                write!(line, " {first}..{end} of {}", fetch.size).unwrap();
            }
            &fetch.leader
        }
    };
    let leader_id = option(leader.leader_id);
    write!(line, ", epoch {} leader {leader_id}", leader.epoch).unwrap();
    line
}
