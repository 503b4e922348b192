//! Server-side security. All event loops of a node share its state through [`Guard`].

mod authorizer;
mod callers;
pub mod change;
mod connection;
mod enforcing;
mod guard;
mod key_rules;
mod listeners;
mod logged;
mod names;
pub mod principal;
mod protection;
mod reloader;
mod restored;
mod rewrite;
mod rule_ref;
mod rules;
mod secret;
mod state;
mod text;
mod unsecured;
mod unswitched;
mod user_list;

pub use callers::{Caller, CallerRefusal};
pub use change::Change;
pub use connection::{ConnectionSecurity, Verdict};
pub use guard::{Gate, Guard};
pub use key_rules::confined_producer_id;
pub use listeners::load_node_client_security;
pub use logged::backups::{
    BackupAccessSummary, access_tables_for_backup, backup_access_control_flags,
    describe_added_access, has_users_or_acls,
};
pub use logged::changes::PlannedAccessChange;
pub use logged::editor::access_tables_percent;
pub use logged::lists::PendingListResponse;
pub use logged::promotion::NodeAuthSource;
pub use logged::switch::SecurityFileImport;
pub use logged::view::{ReplicatedAccessState, is_import_complete};
pub use reloader::Reloader;
pub use restored::{
    prepare_restore, remove_restore_markers, require_acl_file, write_restore_marker,
};
pub use rewrite::{change_file, install_security_file};
pub use rule_ref::format_acl_line;
pub use rules::{Pattern, Rights, Rule, Rules, parse_acl_line, parse_rules};
pub use secret::{SECRET_PRINCIPAL, SecretFile};
pub use text::decode_access_file;
pub use unsecured::answer_without_security;
pub use unswitched::missing::SecurityFileSet;
