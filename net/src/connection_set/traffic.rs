//! Counts the requests and bytes of each connection, so that `quorate top` can name a busy client.
//!
//! Each connection has counters that only its event loop writes, without a lock. A table lists them
//! for all loops, and is locked only when a connection opens, gets a name or closes, and for a
//! report. A closed connection is added to a sum for its client, so that a flood of short
//! connections shows too. The number of those sums is bounded.

use quorate_wire::describe_traffic::{ConnectionTraffic, DescribeTrafficResponse};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// The number of sums of closed connections. The least recently used half is dropped above it.
const CLOSED_CLIENTS_MAX: usize = 2048;

/// The number of characters that are kept of a client id, which the client chooses.
const CLIENT_ID_CHARS_MAX: usize = 64;

const ANONYMOUS_PRINCIPAL: &str = "User:ANONYMOUS";

/// A counter with a single writer.
#[derive(Debug, Default)]
pub(super) struct Counter(AtomicU64);

impl Counter {
    #[inline(always)]
    pub(super) fn add(&self, amount: usize) {
        let sum = self.0.load(Ordering::Relaxed) + amount as u64;
        self.0.store(sum, Ordering::Relaxed);
    }

    fn get(&self) -> i64 {
        self.0.load(Ordering::Relaxed).cast_signed()
    }
}

#[derive(Debug, Default)]
pub(super) struct Counters {
    pub requests: Counter,
    pub received_bytes: Counter,
    pub sent_bytes: Counter,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct ClientName {
    principal: String,
    host: String,
    client_id: String,
}

#[derive(Debug)]
struct Row {
    name: ClientName,
    port: u16,
    counters: Arc<Counters>,
}

#[derive(Debug, Default)]
struct Table {
    open_connections: BTreeMap<i64, Row>,
    last_connection_number: i64,
    /// The sums of closed connections, each with the value of `close_count` at its last change.
    closed_clients: BTreeMap<ClientName, (Counters, u64)>,
    close_count: u64,
}

/// The traffic of the connections of one kind of listener, on all event loops.
#[derive(Debug, Default)]
pub(super) struct TrafficTable(Mutex<Table>);

/// A connection's row in a [`TrafficTable`]. Dropping it counts the connection as closed.
pub(super) struct TrafficMeter {
    pub counters: Arc<Counters>,
    /// Whether the connection's user is final, because it is past its handshake.
    pub is_named: bool,
    table: Arc<TrafficTable>,
    number: i64,
}

impl TrafficTable {
    fn lock(&self) -> MutexGuard<'_, Table> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn add_connection(self: &Arc<Self>, address: SocketAddr) -> TrafficMeter {
        let counters = Arc::<Counters>::default();
        let row = Row {
            name: ClientName {
                principal: ANONYMOUS_PRINCIPAL.to_owned(),
                host: address.ip().to_string(),
                client_id: String::new(),
            },
            port: address.port(),
            counters: Arc::clone(&counters),
        };
        let mut table = self.lock();
        table.last_connection_number += 1;
        let number = table.last_connection_number;
        table.open_connections.insert(number, row);
        TrafficMeter {
            counters,
            is_named: false,
            table: Arc::clone(self),
            number,
        }
    }

    pub(super) fn report(&self, requests_min: i64) -> DescribeTrafficResponse {
        let table = self.lock();
        let open = (table.open_connections.iter())
            .map(|(number, row)| (*number, &row.name, row.port, &*row.counters));
        let closed = (table.closed_clients.iter()).map(|(name, (sum, _))| (0, name, 0, sum));
        let connections = open
            .chain(closed)
            .filter(|(.., counters)| counters.requests.get() >= requests_min)
            .map(|(number, name, port, counters)| ConnectionTraffic {
                number,
                principal: name.principal.clone(),
                host: name.host.clone(),
                port,
                client_id: name.client_id.clone(),
                requests: counters.requests.get(),
                received_bytes: counters.received_bytes.get(),
                sent_bytes: counters.sent_bytes.get(),
            });
        DescribeTrafficResponse {
            connections: connections.collect(),
            ..Default::default()
        }
    }
}

impl TrafficMeter {
    /// Names the connection's client. `user` is its principal and its address, if it has them.
    pub(super) fn set_name(&mut self, user: Option<(String, String)>, client_id: &str) {
        self.is_named = true;
        let mut table = self.table.lock();
        let row = table.open_connections.get_mut(&self.number);
        let name = &mut row.expect("an open connection has a row").name;
        name.client_id = client_id.chars().take(CLIENT_ID_CHARS_MAX).collect();
        if let Some(user) = user {
            (name.principal, name.host) = user;
        }
    }
}

impl Drop for TrafficMeter {
    fn drop(&mut self) {
        let table = &mut *self.table.lock();
        let row = table.open_connections.remove(&self.number);
        let Row { name, counters, .. } = row.expect("an open connection has a row");
        table.close_count += 1;
        let (sum, changed_at) = table.closed_clients.entry(name).or_default();
        *changed_at = table.close_count;
        sum.requests.add(counters.requests.get() as usize);
        (sum.received_bytes).add(counters.received_bytes.get() as usize);
        sum.sent_bytes.add(counters.sent_bytes.get() as usize);
        if table.closed_clients.len() > CLOSED_CLIENTS_MAX {
            let oldest_kept = table.close_count - CLOSED_CLIENTS_MAX as u64 / 2;
            (table.closed_clients).retain(|_, (_, changed_at)| *changed_at > oldest_kept);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn closed_connections_add_up_by_client_and_their_sums_are_bounded() {
        let table = Arc::<TrafficTable>::default();
        let connect = |client_id: &str| {
            let mut meter = table.add_connection(([10, 0, 0, 1], 7).into());
            meter.set_name(None, client_id);
            meter.counters.requests.add(2);
            meter
        };
        let _open = connect("steady");
        for number in 0..3 * CLOSED_CLIENTS_MAX {
            drop((connect("flood"), connect(&number.to_string())));
        }
        assert!(table.report(0).connections.len() <= CLOSED_CLIENTS_MAX + 1);
        let busy = table.report(3).connections;
        let rows = Vec::from_iter(busy.iter().map(|row| (&*row.client_id, row.requests)));
        assert_eq!(rows, [("flood", 6 * CLOSED_CLIENTS_MAX as i64)]);
    }
}
