//! The security of a node. [`Guard`] holds it, and all loops share that.

mod admin_requests;
mod authorizer;
#[doc(hidden)]
pub mod change;
mod connection;
mod guard;
mod missing;
mod names;
#[doc(hidden)]
pub mod principal;
mod reloader;
mod restored;
mod rewrite;
mod rules;
mod state;

pub use admin_requests::answer_without_security;
pub use change::Change;
pub use connection::{ConnectionSecurity, Verdict};
pub use guard::{Gate, Guard};
#[doc(hidden)]
pub use missing::FileSet;
pub use reloader::Reloader;
#[doc(hidden)]
pub use reloader::Written;
pub use restored::{demand_rules, note_restore};
pub use rewrite::{change_file, install_file};
pub use rules::{Pattern, Rights, Rule, Rules, parse_rules};
pub use state::security_of_node;
