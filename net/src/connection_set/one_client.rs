//! A test fixture: a connection set with one client and a manual clock.

use super::{ConnectionSet, Origin};
use crate::Limits;
use crate::connection_set::{AnswerBudget, ConnectionCount, RequestBudget, SetLimits};
use quorate_raft::Instant;
use quorate_ring::{Ring, RingConfig, Wait};
use quorate_wire::ListenerKind;
use std::net::{TcpListener, TcpStream};
use std::os::fd::OwnedFd;
use std::sync::Arc;
use std::time::Duration;

pub(super) struct SingleClientFixture {
    pub(super) ring: Ring,
    pub(super) connection_set: ConnectionSet,
    pub(super) client: TcpStream,
    pub(super) now: Instant,
}

impl SingleClientFixture {
    pub(super) fn new() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let client = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        let limits = SetLimits {
            connections: ConnectionCount::new(10),
            requests: RequestBudget::new(64 << 20),
            answers: AnswerBudget::new(64 << 20),
            idle_ms: 600_000,
            connection: Limits::default(),
        };
        let listeners = vec![Arc::new(OwnedFd::from(listener))];
        let connection_set =
            ConnectionSet::listen(ListenerKind::Client, 1, listeners, Vec::new(), limits);
        let ring = Ring::new(&RingConfig::available()).unwrap();
        let now = Instant(0).plus_ms(1);
        let mut one = Self {
            ring,
            connection_set,
            client,
            now,
        };
        while one.connection_set.open() == 0 {
            one.run_iteration();
        }
        one
    }

    pub(super) fn run_iteration(&mut self) {
        assert!(self.poll_for_request().is_none(), "no request is whole");
    }

    pub(super) fn poll_for_request(&mut self) -> Option<Origin> {
        self.connection_set.on_tick(&mut self.ring, self.now);
        self.connection_set.flush(&mut self.ring);
        let timeout = Some(Duration::from_millis(10));
        let mut done = Vec::new();
        self.ring.turn(Wait::Until { timeout }, &mut done).unwrap();
        for completion in done {
            let user = completion.user;
            let kind = completion.kind;
            self.connection_set
                .on_completion(&mut self.ring, self.now, user, kind);
        }
        let request = self.connection_set.next_request();
        self.connection_set.flush(&mut self.ring);
        self.connection_set.send_pieces(&mut self.ring);
        request.map(|(origin, _)| origin)
    }
}
