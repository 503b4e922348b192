//! Copies the users and roles of a running cluster. They are read from a backup, because no other
//! API exposes the password hashes.

use super::client::Client;
use crate::api::error::{Error, FAILED_PRECONDITION, INTERNAL, Result, UNIMPLEMENTED};
use crate::api::messages::{AuthStatusResponse, Empty, RolesResponse, SnapshotResponse};
use crate::state::auth::Auth;
use crate::state::backup;
use std::fs::File;
use std::io::{self, Seek, Write};

/// Returns whether the source has any user or role. Lists them instead of calling AuthStatus, which
/// etcd 3.4 lacks.
pub async fn has_users_or_roles(source: &Client) -> Result<bool> {
    for method in ["Auth/UserList", "Auth/RoleList"] {
        // Both responses have the same fields.
        let list = source.call::<RolesResponse>(method, &Empty {}).await?;
        if !list.roles.is_empty() {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Downloads a backup into `scratch` and extracts the users and roles. Returns `None` if the source
/// has none.
pub async fn download_users_and_roles(source: &Client, mut scratch: &File) -> Result<Option<Auth>> {
    if !has_users_or_roles(source).await? {
        return Ok(None);
    }
    eprintln!("downloading a snapshot, for the users and roles");
    let failed =
        |error: io::Error| Error::new(INTERNAL, format!("cannot use its snapshot: {error}"));
    source.renew_token().await?;
    let mut stream = source.open("Maintenance/Snapshot").await?;
    stream.send(&Empty {}, true);
    scratch.rewind().map_err(failed)?;
    while let Some(SnapshotResponse { blob, .. }) = stream.next().await? {
        scratch.write_all(&blob).map_err(failed)?;
    }
    let auth = backup::read_auth(scratch).map_err(failed)?;
    scratch.set_len(0).map_err(failed)?;
    Ok(Some(auth))
}

/// Checks that the source's users and roles have not changed since [`download_users_and_roles`]
/// returned `copied`.
pub async fn check_unchanged(source: &Client, copied: Option<&Auth>, scratch: &File) -> Result<()> {
    // AuthEnable does not raise the revision.
    let marks = |auth: &Auth| (auth.is_enabled, auth.revision);
    let is_same = match copied.map(marks) {
        None => !has_users_or_roles(source).await?,
        Some(before) => match source
            .call::<AuthStatusResponse>("Auth/AuthStatus", &Empty {})
            .await
        {
            Ok(now) => (now.enabled, now.auth_revision) == before,
            Err(error) if error.code == UNIMPLEMENTED => {
                download_users_and_roles(source, scratch)
                    .await?
                    .as_ref()
                    .map(marks)
                    == Some(before)
            }
            Err(error) => return Err(error),
        },
    };
    let changed = "its users or roles have changed during the import. Run the import again";
    Error::new(FAILED_PRECONDITION, changed).unless(is_same)
}
