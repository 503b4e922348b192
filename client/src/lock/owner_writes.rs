//! The writes with which an owner keeps and releases its lock. Each is conditional on the previous
//! heartbeat, so none replaces an application's data.

use super::keys::{Heartbeat, LockKeys};
use crate::entries::{Condition, Write};
use crate::key_error::KeyError;
use quorate_types::Offset;

impl LockKeys {
    /// Writes `heartbeat` if the lock still has `token`, and returns its offset. `previous` is the
    /// offset of the owner's last heartbeat, if that is known.
    pub(super) async fn write_heartbeat(
        &self,
        heartbeat: &Heartbeat<'_>,
        token: Offset,
        previous: Option<Offset>,
    ) -> Result<Offset, KeyError> {
        let write = heartbeat.to_write(&self.heartbeat_key);
        let fenced = write.only_if(self.fencing_condition(token));
        self.replace_heartbeat(previous, None, fenced).await
    }

    /// Returns a future that releases the lock, and for which a shutdown waits.
    pub(super) fn release_task(&self, token: Offset) -> impl Future<Output = ()> + use<> {
        let (keys, duty) = (self.clone(), self.new_cleanup_duty());
        async move { duty.finish(keys.release(token).await) }
    }

    pub(super) async fn release(&self, token: Offset) -> Result<(), KeyError> {
        let lock = self.delete_owner_write(token);
        let heartbeat = Write::delete(&self.heartbeat_key);
        match self.replace_heartbeat(None, Some(&lock), heartbeat).await {
            Ok(_) | Err(KeyError::ConditionFailed(_)) => Ok(()),
            Err(KeyError::LockConflict { .. }) => self.revoke_token(token).await,
            Err(error) => Err(error),
        }
    }

    /// Deletes the owner with `token` but not the heartbeat, so that no renewal and no fenced write
    /// with that token succeeds any more.
    pub(super) async fn revoke_token(&self, token: Offset) -> Result<(), KeyError> {
        match self.write(&[self.delete_owner_write(token)]).await {
            Ok(_) | Err(KeyError::ConditionFailed(_)) => Ok(()),
            Err(error) => Err(error),
        }
    }

    fn delete_owner_write(&self, token: Offset) -> Write {
        Write::delete(&self.lock_key).only_if(Condition::Offset(token))
    }

    /// Stores `lock_write` and `heartbeat_write` together, unless the heartbeat's key has other
    /// data. `previous` saves a read if the key still has the heartbeat at that offset.
    pub(super) async fn replace_heartbeat(
        &self,
        mut previous: Option<Offset>,
        lock_write: Option<&Write>,
        heartbeat_write: Write,
    ) -> Result<Offset, KeyError> {
        loop {
            let unchanged = match previous.take() {
                Some(offset) => Condition::Offset(offset),
                None => self.unchanged_heartbeat(&self.heartbeat_key).await?,
            };
            let mut writes = Vec::from_iter(lock_write.cloned());
            writes.push(heartbeat_write.clone().only_if(unchanged));
            match self.write(&writes).await {
                Err(KeyError::ConditionFailed(failed))
                    if failed.key.as_ref() == Some(&self.heartbeat_key) => {}
                result => return result,
            }
        }
    }
}
