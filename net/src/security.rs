//! Encryption, logins and rights: what stands between a socket and the protocol that it carries.
//!
//! - [`Channel`] carries the bytes of all connections, plain or encrypted.
//! - [`ClientSecurity`] is what a client shows and whom it trusts.
//! - [`Guard`] is the security of a node. A [`Visitor`] is somebody who has connected to it.
//!
//! Nothing here knows a socket. `rights.rs` says which right each request needs.

mod account;
mod certificate;
mod channel;
mod client;
mod encrypted_key;
mod error;
mod files;
mod hashing;
mod login;
mod pem;
pub mod properties;
mod scram;
mod settings;
mod stores;
mod tls;
mod users;
mod verifier;

#[cfg(feature = "server")]
mod addresses;
#[cfg(feature = "server")]
mod change;
#[cfg(feature = "server")]
mod desk;
#[cfg(feature = "server")]
mod guard;
#[cfg(feature = "server")]
mod keeper;
#[cfg(feature = "server")]
mod missing;
#[cfg(feature = "server")]
mod names;
#[cfg(feature = "server")]
mod principal;
#[cfg(feature = "server")]
mod rewrite;
#[cfg(feature = "server")]
mod rights;
#[cfg(feature = "server")]
mod rules;
#[cfg(feature = "server")]
mod state;
#[cfg(feature = "server")]
mod visitor;

pub use account::{Account, ClientLogin};
pub use channel::{Channel, Speaker};
pub use client::ClientSecurity;
pub use error::SecurityError;
pub use files::{Files, text_of, with_home};
pub use login::{Login, LoginAnswer, Mechanism};
pub use scram::{Credential, Hash, ITERATIONS, random};
pub use settings::{LOGIN_KEYS, ListenerSettings, NodeSettings, Protocol};
pub use stores::{Lookup, STORE_KEYS};
pub use users::{UserChange, Users, user_name};

#[cfg(feature = "server")]
pub use change::Change;
#[cfg(feature = "server")]
pub use desk::answer_without_security;
#[cfg(feature = "server")]
pub use guard::{Gate, Guard};
#[cfg(feature = "server")]
pub use keeper::Keeper;
#[cfg(feature = "server")]
pub(crate) use keeper::Written;
#[cfg(feature = "server")]
pub(crate) use missing::FileSet;
#[cfg(feature = "server")]
pub use rewrite::{change_file, demand_rules, install_file};
#[cfg(feature = "server")]
pub use rules::{Operation, Pattern, Resource, Rights, Rule, Rules, parse_rules};
#[cfg(feature = "server")]
pub use state::security_of_node;
#[cfg(feature = "server")]
pub use visitor::{Verdict, Visitor};

#[cfg(test)]
mod tests;
