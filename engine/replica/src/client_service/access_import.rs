//! Imports the leader's user and ACL files into the log.
//!
//! The import runs once all voters support the required log version, or at the start of a new
//! quorum. Each record is appended only after the previous one is committed.

use super::context::Context;
use super::refusals::{Refusal, format_node_ids, not_leader_refusal};
use quorate_raft::{ErrorCode, LOG_VERSION_ACCESS_CONTROL, Offset, VoterChangeError};
use quorate_security::{Guard, SecurityError, SecurityFileImport};

/// The state of the user and ACL import. It is reset when leadership is lost.
#[derive(Default)]
pub(super) struct AccessImport {
    /// The import in progress, and the end offset of the last record it appended.
    running_import: Option<(SecurityFileImport, Offset)>,
    /// The error that ended the last import, kept until it is reported to a client.
    failure: Option<Refusal>,
    has_tried_auto_import: bool,
}

pub(super) fn import_refusal(text: impl Into<String>) -> Refusal {
    Refusal::new(ErrorCode::INVALID_UPDATE_VERSION, text)
}

pub(super) fn timeout_refusal(text: &str) -> Refusal {
    Refusal::new(ErrorCode::REQUEST_TIMED_OUT, text)
}

fn security_refusal(error: SecurityError) -> Refusal {
    import_refusal(error.to_string())
}

/// Appends an access record with `edits`, which may be empty. Returns the new log end offset.
pub(super) fn append_access_record(cx: &mut Context, edits: &[u8]) -> Result<Offset, Refusal> {
    if cx.replica.is_disk_full() {
        let text = "the disk of the leader is full, so nothing was changed. Free disk space";
        return Err(Refusal::new(ErrorCode::KAFKA_STORAGE_ERROR, text));
    }
    (cx.replica.append_access_record(cx.now, edits)).ok_or_else(not_leader_refusal)
}

fn is_imported(cx: &Context) -> Result<bool, Refusal> {
    let log = cx.replica.derived_state().ok_or_else(not_leader_refusal)?;
    Ok(log
        .access_tables
        .as_deref()
        .is_some_and(Guard::are_files_imported))
}

fn check_followers_support_import(cx: &Context) -> Result<(), Refusal> {
    if cx.broker.options.batch_rules.for_kraft {
        return Err(import_refusal(
            "users and ACLs cannot be stored in a log with records=kraft, because Kafka's \
             controllers cannot read it afterwards",
        ));
    }
    match &cx
        .replica
        .raft()
        .followers_below_log_version(cx.now.instant, LOG_VERSION_ACCESS_CONTROL)[..]
    {
        [] => Ok(()),
        ids => Err(import_refusal(format!(
            "these nodes run Kafka: {}. Replace them with Quorate, or remove them permanently",
            format_node_ids(ids)
        ))),
    }
}

impl AccessImport {
    pub(super) fn is_running(&self) -> bool {
        self.running_import.is_some()
    }

    /// Advances an import that a client requested. Nothing is changed until all checks have passed.
    ///
    /// Once the import is fully appended, returns the offset that the high watermark must reach.
    pub(super) fn advance_requested_import(
        &mut self,
        cx: &mut Context,
        checksum: i64,
        is_late: bool,
    ) -> Result<Option<Offset>, Refusal> {
        let guard = cx.broker.options.access_control.as_deref();
        let guard =
            guard.ok_or_else(|| import_refusal("this node has no users and no ACLs to import"))?;
        if is_imported(cx)? {
            return append_access_record(cx, &[]).map(Some);
        }
        self.failure.take().map_or(Ok(()), Err)?;
        if self.is_running() {
            return if is_late {
                Err(timeout_refusal(
                    "the import of users and ACLs is still in progress. Try again",
                ))
            } else {
                Ok(None)
            };
        }
        check_followers_support_import(cx)?;
        if guard.migration_checksum() != checksum {
            return Err(import_refusal(
                "the leader's user or ACL files have just changed. Try again",
            ));
        }
        match cx
            .replica
            .prepare_log_version_upgrade(cx.now, LOG_VERSION_ACCESS_CONTROL)
        {
            Ok(()) => {
                let import = guard.begin_file_import(Some(cx.now.wall_ms));
                self.running_import = Some((import.map_err(security_refusal)?, Offset(0)));
                self.advance_import(cx);
                Ok(None)
            }
            Err(VoterChangeError::NotLeader(_)) => Err(not_leader_refusal()),
            Err(_) if !is_late => Ok(None),
            Err(VoterChangeError::Unsupported(ids)) => Err(import_refusal(format!(
                "these voters have not confirmed that they read log version \
                 {LOG_VERSION_ACCESS_CONTROL}: {}. Check that they are running, and try again",
                format_node_ids(&ids)
            ))),
            Err(_) => Err(timeout_refusal(
                "a voter change or a leader change is in progress. Try again",
            )),
        }
    }

    /// Appends the next import record if the previous one is committed. The first leader of a
    /// secured `quorate start` quorum starts the import automatically.
    pub(super) fn advance_import(&mut self, cx: &mut Context) {
        let Some(guard) = cx.broker.options.access_control.as_deref() else {
            return;
        };
        let bootstraps = !self.has_tried_auto_import
            && !self.is_running()
            && cx.replica.should_auto_import_access()
            && guard.has_sasl_or_authorizer();
        self.has_tried_auto_import |= bootstraps;
        let begun = bootstraps.then(|| {
            check_followers_support_import(cx)?;
            self.running_import = Some((
                guard.begin_file_import(None).map_err(security_refusal)?,
                Offset(0),
            ));
            Ok(())
        });
        if let Err(refusal) = begun
            .unwrap_or(Ok(()))
            .and_then(|()| self.append_next_record(cx, guard))
        {
            tracing::warn!(
                "users and ACLs stay in the files of the nodes: {}. To move them into the log, \
                 run `quorate security switch`",
                refusal.message
            );
            // A failure during bootstrap must not be reported to an unrelated client later.
            self.failure = (!bootstraps).then_some(refusal);
        }
    }

    fn append_next_record(&mut self, cx: &mut Context, guard: &Guard) -> Result<(), Refusal> {
        let committed = cx.replica.raft().high_watermark().unwrap_or_default();
        let Some((mut import, _)) = self.running_import.take_if(|(_, end)| *end <= committed)
        else {
            return Ok(());
        };
        let log = cx.replica.derived_state().ok_or_else(not_leader_refusal)?;
        let edits = import.next_record(guard, log.access_tables.as_deref());
        let end = append_access_record(cx, &edits.map_err(security_refusal)?)?;
        self.running_import = (!is_imported(cx)?).then_some((import, end));
        Ok(())
    }
}
