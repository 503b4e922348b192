//! Blocks all writes to a cluster by raising the CORRUPT alarm. Reads, watches and backups keep
//! working.

use super::access::{Access, format_error_with_login_hint};
use super::client::Client;
use crate::api::error::{
    Error, FAILED_PRECONDITION, INVALID_ARGUMENT, PERMISSION_DENIED, Result, UNIMPLEMENTED,
};
use crate::api::messages::{AlarmRequest, AlarmResponse, action, alarm};
use crate::server::member::random_id;
use std::sync::Arc;
use std::time::Duration;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::Mutex;
use tokio::time::{sleep, timeout};

const UNFREEZE_ATTEMPTS_MAX: usize = 3;
const UNFREEZE_TIMEOUT: Duration = Duration::from_secs(15);

pub struct WriteFreeze {
    url: String,
    credentials: Access,
    /// A random member ID for the alarm, which distinguishes it from the alarms of real members.
    alarm_member_id: u64,
    /// Whether the alarm may be active. The lock is held while the request to raise it is in
    /// flight.
    is_alarm_raised: Arc<Mutex<bool>>,
}

impl WriteFreeze {
    /// Prepares to freeze a cluster, and prints the command that undoes it, because killing this
    /// process would leave the alarm active.
    pub fn prepare_and_print_undo(url: &str, access: &Access) -> Self {
        let freeze = Self {
            url: url.to_owned(),
            credentials: access.clone(),
            alarm_member_id: random_id().unsigned_abs(),
            is_alarm_raised: Arc::default(),
        };
        eprintln!(
            "{url} will be frozen. To undo that, run: {}",
            freeze.undo_command()
        );
        freeze
    }

    fn undo_command(&self) -> String {
        format!(
            "{} alarm disarm",
            self.credentials.etcdctl_command_prefix(&self.url)
        )
    }

    fn alarm_request(&self, action: i32) -> AlarmRequest {
        AlarmRequest {
            action,
            member_id: self.alarm_member_id,
            alarm: alarm::CORRUPT,
        }
    }

    pub async fn raise_alarm(&self, client: &Client) -> Result<()> {
        let mut is_raised = Arc::clone(&self.is_alarm_raised).lock_owned().await;
        let client = client.clone();
        let request = self.alarm_request(action::ACTIVATE);
        // A signal must not cancel the call, or the request to disarm could overtake it.
        let call = tokio::spawn(async move {
            let before = std::mem::replace(&mut *is_raised, true);
            let result = client.call::<AlarmResponse>("Maintenance/Alarm", &request);
            let result = result.await;
            *is_raised = before || !result.as_ref().is_err_and(is_definite_refusal);
            result
        });
        let result = call.await.expect("a panic ends the process");
        result.map_err(|error| {
            let text = format!(
                "raising the CORRUPT alarm has failed: {}",
                format_error_with_login_hint(&error)
            );
            Error::new(error.code, text)
        })?;
        eprintln!("{} is frozen", self.url);
        Ok(())
    }

    /// Checks that the alarm that blocks writes is still active.
    pub async fn check_alarm_active(&self, client: &Client) -> Result<()> {
        let request = self.alarm_request(action::GET);
        let AlarmResponse { alarms, .. } = client.call("Maintenance/Alarm", &request).await?;
        let is_active = alarms
            .iter()
            .any(|one| one.member_id == self.alarm_member_id);
        Error::new(FAILED_PRECONDITION, "a client has disarmed the alarm").unless(is_active)
    }

    /// Runs `work`, which raises the CORRUPT alarm. On failure or a signal, disarms that alarm and
    /// leaves any others in place.
    pub async fn run_and_unfreeze_on_failure(
        &self,
        work: impl Future<Output = std::result::Result<(), String>>,
    ) -> std::result::Result<(), String> {
        let listen = |kind| signal(kind).map_err(|error| format!("cannot catch signals: {error}"));
        let mut interrupt = listen(SignalKind::interrupt())?;
        let mut terminate = listen(SignalKind::terminate())?;
        let mut hangup = listen(SignalKind::hangup())?;
        let result = tokio::select! {
            result = work => result,
            _ = interrupt.recv() => Err("stopped by SIGINT".to_owned()),
            _ = terminate.recv() => Err("stopped by SIGTERM".to_owned()),
            _ = hangup.recv() => Err("stopped by SIGHUP".to_owned()),
        };
        let Err(failure) = result else {
            return Ok(());
        };
        if !*self.is_alarm_raised.lock().await {
            return Err(format!("{failure}. {} was not frozen", self.url));
        }
        Err(match self.disarm_alarm().await {
            Ok(()) => format!("{failure}. This command no longer freezes {}", self.url),
            Err(error) => format!(
                "{failure}. {} may still be frozen ({error}). Run: {}",
                self.url,
                self.undo_command()
            ),
        })
    }

    /// Disarms the alarm, with retries. Uses a new connection, because a broken one may have caused
    /// the failure.
    async fn disarm_alarm(&self) -> std::result::Result<(), String> {
        let once = async || {
            let client = self.credentials.connect(&self.url).await?;
            let request = self.alarm_request(action::DEACTIVATE);
            let call = client.call::<AlarmResponse>("Maintenance/Alarm", &request);
            call.await
                .map(drop)
                .map_err(|error| format_error_with_login_hint(&error))
        };
        for _ in 1..UNFREEZE_ATTEMPTS_MAX {
            if let Ok(Ok(())) = timeout(UNFREEZE_TIMEOUT, once()).await {
                return Ok(());
            }
            sleep(Duration::from_secs(1)).await;
        }
        (timeout(UNFREEZE_TIMEOUT, once()).await).unwrap_or_else(|_| Err("no response".to_owned()))
    }
}

/// Returns whether `error` guarantees that the server did not apply the request.
fn is_definite_refusal(error: &Error) -> bool {
    [
        INVALID_ARGUMENT,
        PERMISSION_DENIED,
        FAILED_PRECONDITION,
        UNIMPLEMENTED,
    ]
    .contains(&error.code)
}
