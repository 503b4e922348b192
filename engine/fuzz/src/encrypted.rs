//! Fuzzes TLS connections. A stream must yield the same requests with and without TLS, and bytes
//! that are not valid TLS must never reach the request parser.

use crate::frames::{decode_request_stream, decode_requests_via_channel, split_into_chunks};
use crate::source::FuzzInput;
use quorate_net::{Connection, Limits};
use quorate_raft::Endpoint;
use quorate_security::{
    Channel, ClientSecurity, ConnectionSecurity, Files, Gate, Guard, ListenerSettings,
    NodeSettings, Protocol, Speaker,
};
use quorate_wire::ListenerKind;
use quorate_wire::problems::Problems;
use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::OnceLock;

const HOST: &str = "localhost";

/// The server and client TLS configurations, shared by all inputs.
struct TlsConfigs {
    server: Gate,
    client: ClientSecurity,
}

fn shared_tls_configs() -> &'static TlsConfigs {
    static ENDS: OnceLock<TlsConfigs> = OnceLock::new();
    ENDS.get_or_init(|| {
        let made = rcgen::generate_simple_self_signed([HOST.to_owned()]).expect("a certificate");
        let certificate = made.cert.pem();
        let values = BTreeMap::from([
            ("security.protocol", "SSL".to_owned()),
            ("ssl.keystore.certificate.chain", certificate.clone()),
            ("ssl.keystore.key", made.signing_key.serialize_pem()),
            ("ssl.truststore.certificates", certificate),
        ]);
        let client = |key: &str| values.get(key).cloned();
        let client = ClientSecurity::from_settings(&client, &Files::default());
        let values = values
            .into_iter()
            .map(|(key, value)| (key.to_owned(), value));
        let settings = NodeSettings {
            node_id: 1,
            topic: "log".to_owned(),
            listeners: vec![ListenerSettings {
                name: "CLIENT".to_owned(),
                kind: ListenerKind::Client,
                protocol: Protocol::Ssl,
                advertised: Endpoint {
                    host: HOST.into(),
                    port: 1,
                },
            }],
            values: values.collect(),
            users_file: "none".into(),
            rules_file: None,
            super_users: Vec::new(),
            allows_without_rule: false,
            takes_plain_peers: false,
            ..Default::default()
        };
        let guard = Guard::load(settings, Problems::default(), None).expect("a certificate");
        TlsConfigs {
            server: guard.gates(ListenerKind::Client).remove(0),
            client: client.expect("a certificate"),
        }
    })
}

fn new_server_channel() -> Channel {
    let host = IpAddr::V4(Ipv4Addr::LOCALHOST);
    let (security, _) =
        ConnectionSecurity::enter(&shared_tls_configs().server, host).expect("a channel");
    security.channel
}

/// A client that sends a fixed plaintext and ignores responses.
#[derive(Default)]
struct FixedPayloadClient(Option<Vec<u8>>);

impl Speaker for FixedPayloadClient {
    fn received(&mut self, _: &[u8]) {}

    fn take_output(&mut self) -> Option<Vec<u8>> {
        self.0.take()
    }

    fn recycle(&mut self, _: Vec<u8>) {}
}

/// Completes a TLS handshake with `listener` and returns `stream` as encrypted by the client.
fn handshake_and_encrypt(listener: &mut Channel, stream: &[u8]) -> Vec<u8> {
    let mut client = shared_tls_configs()
        .client
        .channel(HOST)
        .expect("a channel");
    let mut plaintext = FixedPayloadClient::default();
    let mut connection = Connection::new(ListenerKind::Client, Limits::default());
    while !client.is_open() || !listener.is_open() {
        if let Some(bytes) = client.take_output(&mut plaintext) {
            listener
                .received(&bytes, &mut connection)
                .expect("a handshake");
        }
        if let Some(bytes) = listener.take_output(&mut connection) {
            client
                .received(&bytes, &mut plaintext)
                .expect("a handshake");
        }
    }
    plaintext.0 = Some(stream.to_vec());
    client.take_output(&mut plaintext).unwrap_or_default()
}

/// Fuzzes a TLS listener. The input consists of a flag byte that selects raw or encrypted delivery,
/// the number of chunk sizes, the chunk sizes, and the stream.
pub fn encrypted(data: &[u8]) {
    let mut source = FuzzInput::new(data);
    let is_raw = source.take_byte() & 1 != 0;
    let cuts = usize::from(source.take_byte() % 16);
    let cuts = source.take(cuts).to_vec();
    let stream = source.take_remaining();
    let mut listener = new_server_channel();
    if is_raw {
        let mut connection = Connection::new(ListenerKind::Client, Limits::default());
        let taken = split_into_chunks(stream, &cuts)
            .into_iter()
            .try_for_each(|piece| {
                let taken = listener.received(piece, &mut connection);
                listener.take_output(&mut connection);
                taken
            });
        assert!(!listener.is_open(), "{taken:?}: no client has answered");
        assert_eq!(connection.buffered(), 0);
        return;
    }
    let bytes = handshake_and_encrypt(&mut listener, stream);
    let kind = ListenerKind::Client;
    let heard = decode_requests_via_channel(kind, &bytes, &cuts, &mut listener);
    assert_eq!(heard.0, decode_request_stream(kind, stream, &[]).0);
}
