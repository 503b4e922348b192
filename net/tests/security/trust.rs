//! Tests how truststore changes affect established connections, using real sockets.
#![allow(clippy::disallowed_methods)] // tests wait for real sockets and a real expiry

use super::*;
use quorate_net::blocking_client::BlockingClient;
use quorate_net::connection_set::{
    AnswerBudget, ConnectionCount, ConnectionSet, RequestBudget, SetLimits,
};
use quorate_net::peers::{PeerEvent, PeerOptions, Peers};
use quorate_net::raft_wire::Identity;
use quorate_raft::{DirectoryId, Epoch, Peer, Request, RequestId, VoterSet};
use quorate_ring::{Completion, Ring, RingConfig, Wait};
use std::net::TcpListener;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering::SeqCst};
use std::thread::{sleep, spawn};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

const NOW: (i32, i32) = (2020, 2999);
const PATIENCE: Duration = Duration::from_secs(20);

fn wait_until(what: &str, mut is_done: impl FnMut() -> bool) {
    let began = std::time::Instant::now();
    while !is_done() {
        assert!(began.elapsed() < PATIENCE, "waited in vain for {what}");
        sleep(Duration::from_millis(2));
    }
}

fn completions(ring: &mut Ring) -> Vec<Completion> {
    let timeout = Some(Duration::from_millis(5));
    let mut done = Vec::new();
    ring.turn(Wait::Until { timeout }, &mut done).unwrap();
    done
}

/// An old and a new test CA, with two trust stores. Both stores start with both CAs. Tests remove
/// the old CA from `trusted.pem` and leave `both.pem` unchanged.
struct Authorities {
    old: Certificates,
    new: Certificates,
}

impl Authorities {
    fn new() -> Self {
        let old = Certificates::new("old");
        let new = Certificates::new("new");
        for name in ["both.pem", "trusted.pem"] {
            fs::write(new.path(name), [&*old.ca, &new.ca].concat()).unwrap();
        }
        Self { old, new }
    }

    fn stores(&self, keys: &str, trusted: &str) -> String {
        let trusted = self.new.path(trusted);
        format!(
            "ssl.keystore.location={keys}\nssl.truststore.location={trusted}\n\
             ssl.client.auth=required\nsecurity.protocol=SSL\n"
        )
    }

    fn guard(&self, issuer: &Certificates, name: &str, trusted: &str) -> Arc<Guard> {
        let values = self.stores(
            &issuer.issue(name, &["localhost", "127.0.0.1"], NOW),
            trusted,
        );
        let settings = settings(issuer.dir.path(), Protocol::Ssl, &values);
        Guard::load(settings, Problems::default(), None).unwrap()
    }

    fn client(&self, keys: &str) -> ClientSecurity {
        client(&self.stores(keys, "both.pem")).unwrap()
    }

    /// Removes the old CA from `trusted.pem` and reloads the node's security files.
    fn remove_old(&self, guard: &Guard) {
        fs::write(self.new.path("trusted.pem"), &self.new.ca).unwrap();
        assert_eq!(guard.reload(), []);
    }
}

/// The shared state of a server thread that responds only to ApiVersions. The test controls its
/// clock.
#[derive(Default)]
struct Listener {
    port: u16,
    now_ms: AtomicU64,
    open: AtomicUsize,
    stops: AtomicBool,
}

struct Running(Arc<Listener>);

impl Drop for Running {
    fn drop(&mut self) {
        self.0.stops.store(true, SeqCst);
    }
}

impl Running {
    fn start(guard: &Arc<Guard>, kind: ListenerKind) -> Self {
        let socket = TcpListener::bind("127.0.0.1:0").unwrap();
        let listener = Arc::new(Listener {
            port: socket.local_addr().unwrap().port(),
            ..Listener::default()
        });
        let shared = Arc::clone(&listener);
        let gates = guard.gates(kind);
        spawn(move || {
            let limits = SetLimits {
                connections: ConnectionCount::new(100),
                requests: RequestBudget::new(1 << 20),
                answers: AnswerBudget::new(1 << 20),
                idle_ms: 600_000,
                connection: Limits::default(),
            };
            let sockets = vec![Arc::new(socket.into())];
            let mut set = ConnectionSet::listen(kind, 1, sockets, gates, limits);
            let mut ring = Ring::new(&RingConfig::available()).unwrap();
            while !shared.stops.load(SeqCst) {
                let now = Instant(0).plus_ms(shared.now_ms.load(SeqCst));
                set.on_tick(&mut ring, now);
                set.flush(&mut ring);
                for done in completions(&mut ring) {
                    set.on_completion(&mut ring, now, done.user, done.kind);
                }
                shared.open.store(set.open(), SeqCst);
                while let Some((origin, request)) = set.next_request() {
                    if let ApiRequest::ApiVersions(asked) = request {
                        let answer = apis::api_versions_response(kind, origin.version, &asked);
                        set.respond(origin, &answer.into());
                    }
                }
            }
        });
        Self(listener)
    }

    fn connect(&self, security: &ClientSecurity) -> BlockingClient {
        BlockingClient::connect("127.0.0.1", self.0.port, "test", PATIENCE, security).unwrap()
    }

    /// Advances the clock until exactly `count` connections remain open. The clock stops well
    /// before the idle timeout, so no connection is closed for being idle.
    fn sweep_until_open(&self, count: usize) {
        wait_until("the connections to end", || {
            let later = |ms| (ms < 9_000).then_some(ms + 20);
            let _ = self.0.now_ms.try_update(SeqCst, SeqCst, later);
            self.0.open.load(SeqCst) == count
        });
    }
}

fn is_served(client: &mut BlockingClient) -> bool {
    let request = api_versions::ApiVersionsRequest {
        client_software_name: "test".into(),
        client_software_version: "1".into(),
        ..Default::default()
    };
    client.ask(&request.into()).is_ok()
}

#[test]
fn removing_a_ca_closes_only_connections_with_certificates_from_that_ca() {
    for kind in [ListenerKind::Client, ListenerKind::Controller] {
        let all = Authorities::new();
        let guard = all.guard(&all.new, "node", "trusted.pem");
        let node = Running::start(&guard, kind);
        let [mut idle, mut busy, mut kept] = [&all.old, &all.old, &all.new]
            .map(|issuer| node.connect(&all.client(&issuer.issue("ann", &[], NOW))));
        // Open more connections than a single revalidation pass checks.
        let bob = all.client(&all.old.issue("bob", &[], NOW));
        let _crowd = Vec::from_iter((0..60).map(|_| node.connect(&bob)));

        all.new.issue("node", &["localhost", "127.0.0.1"], NOW);
        assert_eq!(guard.reload(), []);
        assert!([&mut idle, &mut busy, &mut kept].into_iter().all(is_served));

        all.remove_old(&guard);
        assert!(!is_served(&mut busy), "no sweep is needed for a request");
        node.sweep_until_open(1);
        assert!(!is_served(&mut idle));
        assert!(is_served(&mut kept));
    }
}

#[test]
fn connection_stays_open_if_the_certificate_expires_after_the_handshake() {
    let all = Authorities::new();
    let guard = all.guard(&all.new, "node", "trusted.pem");
    let node = Running::start(&guard, ListenerKind::Client);
    let key = KeyPair::generate().unwrap();
    let path = all.new.path("brief.pem");
    let now = || SystemTime::now().duration_since(UNIX_EPOCH).unwrap();
    let mut brief = parameters("brief", &[], NOW);
    let end = now().as_secs() + 3;
    brief.not_after = date_time_ymd(1970, 1, 1) + Duration::from_secs(end);
    let signed = brief.signed_by(&key, &all.new.issuer).unwrap();
    fs::write(&path, signed.pem() + &key.serialize_pem()).unwrap();
    let mut client = node.connect(&all.client(&path));

    wait_until("the expiry", || now().as_secs() > end);
    all.remove_old(&guard);
    assert!(is_served(&mut client));
}

#[test]
fn renewing_a_ca_with_the_same_key_keeps_its_connections() {
    let all = Authorities::new();
    let guard = all.guard(&all.new, "node", "trusted.pem");
    let node = Running::start(&guard, ListenerKind::Client);
    let mut client = node.connect(&all.client(&all.new.issue("ann", &[], NOW)));

    let now = || SystemTime::now().duration_since(UNIX_EPOCH).unwrap();
    let start = now() + Duration::from_secs(1);
    let mut renewed = parameters("new", &[], NOW);
    renewed.is_ca = IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
    renewed.not_before = date_time_ymd(1970, 1, 1) + start;
    let renewed = renewed.self_signed(all.new.issuer.key()).unwrap();
    wait_until("the start of the renewed CA", || now() >= start);
    fs::write(all.new.path("trusted.pem"), renewed.pem()).unwrap();
    assert_eq!(guard.reload(), []);
    assert!(is_served(&mut client));
}

#[test]
fn handshake_begun_before_its_ca_was_removed_gains_no_access() {
    let all = Authorities::new();
    let guard = all.guard(&all.new, "node", "trusted.pem");
    let gate = guard.gates(ListenerKind::Client).remove(0);
    let (mut security, _) = ConnectionSecurity::enter(&gate, HERE).unwrap();
    all.remove_old(&guard);
    security.revalidate(None).unwrap();

    let client = all.client(&all.old.issue("ann", &[], NOW));
    let mut channel = client.channel("localhost").unwrap();
    let mut outbound = Outbound::new("test");
    let mut node = Connection::new(ListenerKind::Client, Limits::default());
    while !security.channel.is_open() {
        let bytes = channel.take_output(&mut outbound).unwrap();
        security.channel.received(&bytes, &mut node).unwrap();
        let bytes = security.channel.take_output(&mut node).unwrap_or_default();
        channel.received(&bytes, &mut outbound).unwrap();
    }
    let end = security.revalidate(None).map_err(|error| error.to_string());
    assert_error_contains(&end, "no longer trusted: no certificate in ssl.truststore");
}

#[test]
fn peer_connection_closes_when_the_peers_ca_is_removed() {
    let all = Authorities::new();
    let guard = all.guard(&all.new, "node", "trusted.pem");
    let others = [&all.old, &all.new].map(|issuer| all.guard(issuer, "peer", "both.pem"));
    let others = others.map(|guard| Running::start(&guard, ListenerKind::Controller));
    let identity = Identity {
        node_id: 1,
        directory_id: DirectoryId([1; 16]),
        cluster_id: "c".into(),
        cluster_id_strict: false,
        topic_name: "log".into(),
        topic_id: [1; 16],
        listener_name: "CONTROLLER".into(),
        voters: VoterSet::default(),
    };
    let options = PeerOptions {
        node_security: Some(Arc::clone(&guard)),
        ..PeerOptions::default()
    };
    let mut peers = Peers::start(2, Arc::new(identity), options);
    let mut ring = Ring::new(&RingConfig::available()).unwrap();
    for (id, other) in (2..).zip(&others) {
        let host = "127.0.0.1".into();
        let port = other.0.port;
        let endpoint = Endpoint { host, port };
        let request = Request::EndQuorumEpoch(quorate_raft::EndQuorumEpochRequest {
            leader_id: 1,
            epoch: Epoch(1),
            preferred_candidates: Vec::new(),
            endpoint: None,
            has_slow_disk: false,
        });
        let to = Peer { id, endpoint };
        peers.send(&mut ring, Instant(0), to, RequestId(id as u64), request);
    }
    let mut turn = |seconds: u64| {
        let now = Instant(0).plus_ms(seconds * 1000);
        let mut events = Vec::new();
        peers.on_tick(now);
        for done in completions(&mut ring) {
            peers.on_completion(&mut ring, now, done.user, done.kind);
        }
        peers.flush(&mut ring, now);
        peers.take_events(&mut events);
        events
    };
    let mut met = Vec::new();
    wait_until("both links", || {
        met.extend(
            turn(0)
                .into_iter()
                .filter(|one| matches!(one, PeerEvent::Met { .. })),
        );
        met.len() == 2
    });

    all.new.issue("node", &["localhost", "127.0.0.1"], NOW);
    assert_eq!(guard.reload(), []);
    assert!(turn(1).is_empty());
    all.remove_old(&guard);
    let events = turn(2);
    assert!(
        matches!(events[..], [PeerEvent::Failed { from: 2, .. }]),
        "{events:?}"
    );
    others[0].sweep_until_open(0);
    assert_eq!(others[1].0.open.load(SeqCst), 1);
}

#[test]
fn outgoing_connections_use_the_reloaded_trust_store_and_certificate() {
    let all = Authorities::new();
    let guard = all.guard(&all.old, "node", "trusted.pem");
    fs::write(all.new.path("new.pem"), &all.new.ca).unwrap();
    let [old, new, strict] = [
        (&all.old, "both.pem"),
        (&all.new, "both.pem"),
        (&all.new, "new.pem"),
    ]
    .map(|(issuer, trusted)| all.guard(issuer, "peer", trusted))
    .map(|guard| Running::start(&guard, ListenerKind::Controller));
    let security = guard.peers();
    let [mut left, mut kept] = [&old, &new].map(|peer| peer.connect(&security));
    let open = |port| BlockingClient::connect("127.0.0.1", port, "test", PATIENCE, &security);
    assert!(open(strict.0.port).is_err());

    let renewed = all.new.issue("node", &["localhost", "127.0.0.1"], NOW);
    fs::copy(renewed, all.old.path("node.pem")).unwrap();
    all.remove_old(&guard);
    assert!(!is_served(&mut left) && is_served(&mut kept));
    assert!(open(old.0.port).is_err());
    assert!(is_served(&mut strict.connect(&security)));
}
