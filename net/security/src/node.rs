//! Server-side security. All event loops of a node share its state through [`Guard`].

mod authorizer;
#[doc(hidden)]
pub mod change;
mod connection;
mod enforcing;
mod guard;
mod logged;
mod names;
#[doc(hidden)]
pub mod principal;
mod protection;
mod reloader;
mod restored;
mod rewrite;
mod rule_ref;
mod rules;
mod state;
mod unsecured;
mod unswitched;
mod user_list;

pub use change::Change;
pub use connection::{ConnectionSecurity, Verdict};
pub use guard::{Gate, Guard};
pub use logged::backups::{SavedAccess, protection_for_backup, tables_for_backup};
pub use logged::changes::Planned;
pub use logged::promotion::AdmittedBy;
pub use logged::switch::Import;
pub use logged::view::{LoggedAccess, is_in_use};
pub use reloader::Reloader;
#[doc(hidden)]
pub use reloader::Written;
pub use restored::{demand_rules, forget_restore, note_restore, prepare_restore};
pub use rewrite::{change_file, install_file};
pub use rule_ref::rule_line;
pub use rules::{Pattern, Rights, Rule, Rules, parse_rules};
pub use state::security_of_node;
pub use unsecured::answer_without_security;
#[doc(hidden)]
pub use unswitched::missing::FileSet;
#[doc(hidden)]
pub use {connection::Pending, logged::lists::Listed};
