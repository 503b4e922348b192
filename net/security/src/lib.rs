//! Encryption, logins and rights: what stands between a socket and the protocol that it carries.
//!
//! - [`Channel`] carries the bytes of all connections, plain or encrypted.
//! - [`ClientSecurity`] is what a client shows and whom it trusts.
//! - The feature `node` adds the security of a node and of the connections that it accepts.
//!
//! Nothing here knows a socket.
#![forbid(unsafe_code)]
// The files that clients share with nodes have both sides of TLS and of a login.
#![cfg_attr(not(feature = "node"), allow(dead_code))]

mod access;
mod client;
mod error;
mod files;
mod login;
#[cfg(feature = "node")]
mod node;
#[cfg(feature = "node")]
mod released;
mod settings;
mod tls;
mod worker;

pub use access::Access;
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
#[doc(hidden)]
pub use tls::stores::NODE_KEYS;
pub use tls::stores::{Lookup, STORE_KEYS};
