//! Imports the leader's user and ACL files into the log.
//!
//! The import runs once all voters support the required log version, or at the start of a new
//! quorum. Each record is appended only after the previous one is committed.

use super::context::Context;
use super::refusals::{Refusal, format_ids, not_leader};
use quorate_raft::{ACCESS_IN_LOG, ErrorCode, Offset, VoterChangeError};
use quorate_security::{Guard, Import, SecurityError};

/// The state of the user and ACL import. It is reset when leadership is lost.
#[derive(Default)]
pub(super) struct AccessImport {
    /// The import in progress, and the end offset of the last record it appended.
    running: Option<(Import, Offset)>,
    /// The error that ended the last import, kept until it is reported to a client.
    failure: Option<Refusal>,
    has_tried_bootstrap: bool,
}

pub(super) fn refused(text: impl Into<String>) -> Refusal {
    Refusal::new(ErrorCode::INVALID_UPDATE_VERSION, text)
}

pub(super) fn timeout_refusal(text: &str) -> Refusal {
    Refusal::new(ErrorCode::REQUEST_TIMED_OUT, text)
}

fn security_refusal(error: SecurityError) -> Refusal {
    refused(error.to_string())
}

/// Appends an access record with `edits`, which may be empty. Returns the new log end offset.
pub(super) fn append(cx: &mut Context, edits: &[u8]) -> Result<Offset, Refusal> {
    if cx.replica.is_disk_full() {
        let text = "the disk of the leader is full, so nothing was changed. Free disk space";
        return Err(Refusal::new(ErrorCode::KAFKA_STORAGE_ERROR, text));
    }
    (cx.replica.append_access(cx.now, edits)).ok_or_else(not_leader)
}

fn is_imported(cx: &Context) -> Result<bool, Refusal> {
    let log = cx.replica.derived_state().ok_or_else(not_leader)?;
    Ok(log.access.as_deref().is_some_and(Guard::is_imported))
}

fn check_followers(cx: &Context) -> Result<(), Refusal> {
    if cx.broker.options.rules.for_kraft {
        return Err(refused(
            "users and ACLs cannot be stored in a log with records=kraft, because Kafka's \
             controllers cannot read it afterwards",
        ));
    }
    match &cx
        .replica
        .raft()
        .followers_below(cx.now.instant, ACCESS_IN_LOG)[..]
    {
        [] => Ok(()),
        ids => Err(refused(format!(
            "these nodes run Kafka, or a release before 0.4.0: {}. Upgrade them, or remove them \
             permanently",
            format_ids(ids)
        ))),
    }
}

impl AccessImport {
    pub(super) fn is_running(&self) -> bool {
        self.running.is_some()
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
        let guard = cx.broker.options.guard.as_deref();
        let guard = guard.ok_or_else(|| refused("this node has no users and no ACLs to import"))?;
        if is_imported(cx)? {
            return append(cx, &[]).map(Some);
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
        check_followers(cx)?;
        if guard.switch_checksum() != checksum {
            return Err(refused(
                "the leader's user or ACL files have just changed. Try again",
            ));
        }
        match cx.replica.prepare_log_version(cx.now, ACCESS_IN_LOG) {
            Ok(()) => {
                let import = guard.begin_import(Some(cx.now.wall_ms));
                self.running = Some((import.map_err(security_refusal)?, Offset(0)));
                self.step(cx);
                Ok(None)
            }
            Err(VoterChangeError::NotLeader(_)) => Err(not_leader()),
            Err(_) if !is_late => Ok(None),
            Err(VoterChangeError::Unsupported(ids)) => Err(refused(format!(
                "these voters have not confirmed that they read log version {ACCESS_IN_LOG}: {}. \
                 Start them with release 0.4.0 or later, and try again",
                format_ids(&ids)
            ))),
            Err(_) => Err(timeout_refusal(
                "a voter change or a leader change is in progress. Try again",
            )),
        }
    }

    /// Appends the next import record if the previous one is committed. The first leader of a
    /// secured `quorate start` quorum starts the import automatically.
    pub(super) fn step(&mut self, cx: &mut Context) {
        let Some(guard) = cx.broker.options.guard.as_deref() else {
            return;
        };
        let bootstraps = !self.has_tried_bootstrap
            && !self.is_running()
            && cx.replica.should_auto_import_access()
            && guard.has_users_or_rules();
        self.has_tried_bootstrap |= bootstraps;
        let begun = bootstraps.then(|| {
            check_followers(cx)?;
            self.running = Some((
                guard.begin_import(None).map_err(security_refusal)?,
                Offset(0),
            ));
            Ok(())
        });
        if let Err(refusal) = begun
            .unwrap_or(Ok(()))
            .and_then(|()| self.append_next(cx, guard))
        {
            tracing::warn!(
                "users and ACLs stay in the files of the nodes: {}. To move them into the log, \
                 run `quorate security switch`",
                refusal.message
            );
            // A failure during bootstrap must not be reported to an unrelated client later.
            self.failure = Some(refusal).filter(|_| !bootstraps);
        }
    }

    fn append_next(&mut self, cx: &mut Context, guard: &Guard) -> Result<(), Refusal> {
        let committed = cx.replica.raft().high_watermark().unwrap_or_default();
        let Some((mut import, _)) = self.running.take_if(|(_, end)| *end <= committed) else {
            return Ok(());
        };
        let log = cx.replica.derived_state().ok_or_else(not_leader)?;
        let edits = import.next_record(guard, log.access.as_deref());
        let end = append(cx, &edits.map_err(security_refusal)?)?;
        self.running = (!is_imported(cx)?).then_some((import, end));
        Ok(())
    }
}
