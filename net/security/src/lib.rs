//! TLS, SASL authentication and ACL authorization for Kafka protocol connections.
//!
//! This crate is internal to Quorate, and its API may change in any release.
//!
//! This crate sits between a socket and the protocol. It does no network I/O: the caller feeds in
//! received bytes and sends the bytes that come out.
//!
//! - [`Channel`] carries the bytes of a connection, in plaintext or over TLS.
//! - [`ClientSecurity`] holds a client's credentials and trust store.
//! - [`ClientLogin`] and [`Login`] are the two sides of a SASL exchange.
//! - The `node` feature adds the server side: listeners, users, ACL rules and file reloading.
//!
//! Settings use Kafka's configuration keys.
#![forbid(unsafe_code)]
// Modules shared by clients and nodes contain both sides of TLS and SASL.
#![cfg_attr(not(feature = "node"), allow(dead_code))]

mod access;
mod client;
mod error;
mod files;
mod login;
#[cfg(feature = "node")]
mod node;
mod settings;
mod tls;
mod worker;

pub use access::ConnectionAccess;
pub use client::ClientSecurity;
pub use error::SecurityError;
pub use files::Files;
pub use login::account::{Account, ClientLogin};
pub use login::scram::{Credential, Hash, ITERATIONS, random};
pub use login::users::{UserChange, Users, user_name};
pub use login::{Login, LoginAnswer, Mechanism};
#[cfg(feature = "node")]
pub use node::*;
pub use settings::{LOGIN_KEYS, ListenerSettings, NodeSettings, Protocol};
pub use tls::channel::{Channel, Speaker};
pub use tls::rules::CertificateRules;
pub use tls::stores::QUORATE_SSL_CONFIG_KEYS;
pub use tls::stores::{Lookup, STORE_KEYS};

/// The parts of the TLS stack on which `quorate-etcd` builds its client listeners.
pub mod tls_parts {
    pub use crate::files::Files as FileReader;
    pub use crate::tls::certificate::common_name;
    pub use crate::tls::own_chain::effective_expiry_s;
    pub use crate::tls::pem::{parse_certificates_lenient, parse_private_key};
    pub use crate::tls::reload::{ReloadSchedule, expiry_warnings};
    pub use crate::tls::trust::{ListenerTlsConfig, PeerVerification};
    pub use crate::tls::{
        ListenerTlsOptions, certified_key, client_chain_verifier, server_chain_verifier,
    };
}
