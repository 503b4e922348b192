//! Checks the records inside compressed batches before anything of a request is appended. If the
//! log is shared with Kafka's raft nodes, gives all batches the form that these can read.
//!
//! What takes less than about a millisecond is checked at once. The rest is handed out, to a thread
//! of its own, so that no batch keeps the raft loop from votes and Fetches; until the result is
//! back, the later Produce requests of the same connection wait in line, since their order counts.
//! What waits is bounded by the limit on bytes of requests in flight.

use super::context::{LineId, Requester};
use crate::work::batch_check::{BatchCheck, BatchRules, CheckId, CheckTask, KeyRules, Verdicts};
use quorate_format::{BatchError, Decompressor};
use quorate_wire::produce::ProduceRequest;
use std::collections::{HashMap, VecDeque};

/// Decompressed bytes of one request that are looked at on the raft loop: at the slowest, gzip and
/// records of seven bytes, some two milliseconds.
const AT_ONCE_BYTES_MAX: u64 = 128 * 1024;

/// Compressed bytes of which so much may come that it is not even tried.
const AT_ONCE_COMPRESSED_MAX: usize = 64 * 1024;

/// Checks handed out at a time, enough to keep their thread at work; more wait here, where they are
/// dropped with the connection that they came from.
const HANDED_OUT_MAX: usize = 4;

/// Turns after which it is forgotten who had how many.
const TURNS_REMEMBERED: u32 = 256;

/// Requests of one connection: the first is being checked, the others wait for it.
pub(super) struct Line {
    pub first: Requester,
    pub others: VecDeque<(Requester, ProduceRequest)>,
}

/// Checks under way.
#[derive(Default)]
pub(super) struct Checks {
    decompressor: Decompressor,
    lines: HashMap<LineId, Line>,
    ready: VecDeque<BatchCheck>,
    /// How many each connection has had done since nobody last waited, or lately.
    turns: HashMap<LineId, u32>,
    /// How many all together have had.
    all_turns: u32,
    handed_out: HashMap<CheckId, LineId>,
    next_id: u64,
}

impl Checks {
    pub(super) fn has_ready(&self) -> bool {
        !self.ready.is_empty()
    }

    /// Checks a request, unless that takes too long.
    pub(super) fn at_once(
        &mut self,
        (rules, keys): (BatchRules, KeyRules),
        request: &mut ProduceRequest,
    ) -> Option<Verdicts> {
        let compressed: usize = rules.batches(request).map(|(_, batch)| batch.len()).sum();
        if compressed > AT_ONCE_COMPRESSED_MAX {
            return None;
        }
        let mut left = AT_ONCE_BYTES_MAX.min(rules.bytes_max);
        let mut verdicts = Verdicts::begun();
        for batch in rules.batches(request) {
            match verdicts.check((rules, keys), batch, left, &mut self.decompressor) {
                Err(BatchError::Decompressed(_)) => return None,
                checked => left = left.saturating_sub(checked.unwrap_or(0)),
            }
        }
        Some(verdicts)
    }

    /// Drops the requests of those that are gone. None of these was appended.
    pub(super) fn forget(&mut self, is_gone: &impl Fn(Requester) -> bool) {
        let lines = &mut self.lines;
        lines.retain(|_, line| !is_gone(line.first));
        let handed_out = &mut self.handed_out;
        self.ready.retain(|check| {
            let is_wanted =
                (handed_out.get(&check.id)).is_some_and(|line| lines.contains_key(line));
            if !is_wanted {
                handed_out.remove(&check.id);
            }
            is_wanted
        });
    }

    /// The requests behind the one of this connection that is being checked, if there is one.
    pub(super) fn line_of(
        &mut self,
        requester: Requester,
    ) -> Option<&mut VecDeque<(Requester, ProduceRequest)>> {
        Some(&mut self.lines.get_mut(&requester.line())?.others)
    }

    /// Ends a check. `None` if its connection is gone.
    pub(super) fn finish(&mut self, id: CheckId) -> Option<Line> {
        let line = self.handed_out.remove(&id)?;
        self.lines.remove(&line)
    }

    pub(super) fn hand_out(
        &mut self,
        (rules, keys): (BatchRules, KeyRules),
        requester: Requester,
        request: ProduceRequest,
    ) {
        let id = CheckId(self.next_id);
        self.next_id += 1;
        let line = requester.line();
        let others = VecDeque::new();
        let before = self.lines.insert(
            line,
            Line {
                first: requester,
                others,
            },
        );
        assert!(before.is_none(), "a connection has one check at a time");
        self.handed_out.insert(id, line);
        self.ready.push_back(BatchCheck {
            id,
            task: CheckTask::Request(request, rules, keys),
        });
    }

    /// The next of those that wait. Every other one is of the connection that has had the fewest
    /// turns, so that a few with much to decompress do not keep all others waiting; the rest are
    /// those that have waited longest, so that nobody waits for ever.
    #[inline]
    pub(super) fn next(&mut self) -> Option<BatchCheck> {
        if self.handed_out.len() - self.ready.len() >= HANDED_OUT_MAX {
            return None;
        }
        if self.ready.is_empty() || self.all_turns >= TURNS_REMEMBERED {
            self.turns.clear();
            self.all_turns = 0;
        }
        let turns = |check: &BatchCheck| {
            let line = self.handed_out.get(&check.id);
            let turns = line.and_then(|line| self.turns.get(line));
            turns.copied().unwrap_or(0)
        };
        let waiting = self.ready.iter().enumerate();
        let place = match self.all_turns % 2 {
            0 => waiting.min_by_key(|(_, check)| turns(check))?.0,
            _ => 0,
        };
        let check = self.ready.remove(place)?;
        if let Some(line) = self.handed_out.get(&check.id) {
            *self.turns.entry(*line).or_default() += 1;
        }
        self.all_turns += 1;
        Some(check)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::client_service::Lane;
    use quorate_net::connection_set::{ConnectionId, Origin};
    use quorate_net::{Connection, Limits};
    use quorate_raft::Instant;
    use quorate_wire::ListenerKind;

    /// Somebody with a connection to client loop `number`.
    fn requester(number: usize) -> Requester {
        let mut connection = Connection::new(ListenerKind::Client, Limits::default());
        // ApiVersions 0, correlation id 1, no client id.
        connection.received(&[0, 0, 0, 10, 0, 18, 0, 0, 0, 0, 0, 1, 0xff, 0xff]);
        let inbound = connection.next_request().expect("a frame").expect("whole");
        let origin = Origin {
            connection: ConnectionId::default(),
            slot: inbound.slot,
            version: 0,
            frame_bytes: 0,
            received: Instant(0),
        };
        Requester {
            lane: Lane::Loop(number),
            origin,
        }
    }

    #[test]
    fn who_had_a_check_lets_others_go_first() {
        let rules = BatchRules {
            bytes_max: 1,
            for_kraft: false,
        };
        let mut checks = Checks::default();
        let next = |checks: &mut Checks| {
            let check = checks.next().expect("one waits");
            let line = checks.handed_out.remove(&check.id).expect("handed out");
            checks.lines.remove(&line);
            line.0
        };
        let mut order = Vec::new();
        for greedy in [0, 1] {
            checks.hand_out(
                (rules, KeyRules::default()),
                requester(greedy),
                ProduceRequest::default(),
            );
        }
        for _ in 0..4 {
            let done = next(&mut checks);
            order.push(done);
            let Lane::Loop(greedy) = done else { panic!() };
            checks.hand_out(
                (rules, KeyRules::default()),
                requester(greedy),
                ProduceRequest::default(),
            );
        }
        assert_eq!(order, [0, 1, 0, 1].map(Lane::Loop));
        checks.hand_out(
            (rules, KeyRules::default()),
            requester(2),
            ProduceRequest::default(),
        );
        assert_eq!(next(&mut checks), Lane::Loop(2));
        for newcomer in [3, 4, 5] {
            checks.hand_out(
                (rules, KeyRules::default()),
                requester(newcomer),
                ProduceRequest::default(),
            );
        }
        let order = [(); 5].map(|()| next(&mut checks));
        assert_eq!(
            order,
            [0, 3, 1, 4, 5].map(Lane::Loop),
            "nobody waits for ever"
        );
        assert!(checks.next().is_none() && checks.turns.is_empty());
    }
}
