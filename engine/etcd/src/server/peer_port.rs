//! How a member's own peer port is protected, and whether it must start closed to tools.

use crate::url::Url;
use parking_lot::Mutex;
use quorate_engine::internal::is_loopback_host;
use std::path::{Path, PathBuf};
use std::{fs, io};

/// An empty file which says that authentication was on. A member that restarts learns that from its
/// log only once it has a leader, and must not serve tools until then.
const MARKER_FILE_NAME: &str = "quorate-members-only";

/// How a member's own peer port is protected.
pub struct PeerPort {
    /// The URL on which the port listens, if it accepts peers without a certificate.
    pub unauthenticated_url: Option<Url>,
    /// Whether the operator has declared the network as trusted.
    is_insecure: bool,
    /// Whether other machines can reach the port without a certificate, and without that opt-out.
    pub is_exposed: bool,
    marker: PathBuf,
    /// Whether the port admits only members at the moment.
    pub(super) is_closed: Mutex<bool>,
}

pub(super) fn is_loopback(url: &Url) -> bool {
    is_loopback_host(url.host.trim_matches(['[', ']']))
}

impl PeerPort {
    pub fn new(unauthenticated_url: Option<Url>, is_insecure: bool, engine_dir: &Path) -> Self {
        let is_reachable = |url: &Url| !is_loopback(url);
        let marker = engine_dir.join(MARKER_FILE_NAME);
        Self {
            is_closed: Mutex::new(marker.exists()),
            is_exposed: !is_insecure && unauthenticated_url.as_ref().is_some_and(is_reachable),
            unauthenticated_url,
            is_insecure,
            marker,
        }
    }

    pub(super) fn needs_guard(&self) -> bool {
        self.unauthenticated_url.is_some() && !self.is_insecure
    }

    /// Returns whether the port must admit only members from the start on.
    pub fn starts_closed(&self) -> bool {
        self.needs_guard() && *self.is_closed.lock()
    }

    pub(super) fn record(&self, is_closed: bool) {
        let written = if is_closed {
            fs::write(&self.marker, "")
        } else {
            fs::remove_file(&self.marker)
        };
        // On a full disk, the port is open only from a restart until the log is applied.
        if let Err(error) = written
            && error.kind() != io::ErrorKind::NotFound
        {
            tracing::warn!(%error, "cannot update {}", self.marker.display());
        }
    }
}
