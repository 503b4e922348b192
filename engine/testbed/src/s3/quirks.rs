//! Imitates the stores and links that no test can run, as their manuals and bug reports describe
//! them. An archive must work with any combination of these quirks.

use super::S3Endpoint;
use super::proxy::{Fate, S3Proxy};
use fastrand::Rng;
use std::collections::HashSet;
use std::io;
use std::ops::Deref;
use std::sync::Arc;
use std::thread;

/// One way in which a store or its link differs from `MinIO` on loopback.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Quirk {
    /// `If-Match` fails if its entity tag has quotes, as in Ceph and `DigitalOcean` Spaces.
    BareTags,
    /// Each write needs a checksum, as in a bucket of Amazon's with Object Lock.
    ObjectLock,
    /// A copy fails with the status 200 and no error in the body, as at Amazon.
    EmptyCopies,
    /// Some writes get Amazon's `RequestTimeout`, with the status 400.
    RequestTimeouts,
    /// Some conditional writes get Amazon's `ConditionalRequestConflict`.
    Conflicts,
    /// Each download breaks after one MiB, and some break within their first bytes.
    BrokenDownloads,
    /// The store executes some requests, but their responses are lost.
    LostResponses,
}

impl Quirk {
    /// All quirks.
    pub const ALL: [Self; 7] = [
        Self::BareTags,
        Self::ObjectLock,
        Self::EmptyCopies,
        Self::RequestTimeouts,
        Self::Conflicts,
        Self::LostResponses,
        Self::BrokenDownloads,
    ];

    /// Returns the fate of the request with the header `head`, if the quirk affects it. A passing
    /// fault affects only a request that `is_unlucky`.
    fn fate(self, head: &str, is_unlucky: bool) -> Option<Fate> {
        let (is_put, is_copy) = (head.starts_with("put"), head.contains("x-amz-copy-source"));
        Some(match self {
            Self::BareTags if head.contains("\nif-match: \"") => {
                Fate::Respond(412, "<Error><Code>PreconditionFailed</Code></Error>")
            }
            Self::ObjectLock if is_put && !is_copy && !head.contains("\nx-amz-checksum-") => {
                let text = "<Error><Code>InvalidRequest</Code><Message>A write with Object Lock \
                    requires Content-MD5 or x-amz-checksum-</Message></Error>";
                Fate::Respond(400, text)
            }
            Self::EmptyCopies if is_copy => Fate::Respond(200, "<?xml version=\"1.0\"?>\n"),
            Self::RequestTimeouts if is_put && is_unlucky => {
                Fate::Respond(400, "<Error><Code>RequestTimeout</Code></Error>")
            }
            Self::Conflicts if head.contains("\nif-") && is_unlucky => Fate::Respond(
                409,
                "<Error><Code>ConditionalRequestConflict</Code></Error>",
            ),
            Self::BrokenDownloads if head.starts_with("get") => {
                Fate::BreakAfter(if is_unlucky { 100 } else { 1 << 20 })
            }
            Self::LostResponses if is_unlucky => Fate::LoseResponse,
            _ => return None,
        })
    }
}

/// A proxy that plays quirks until it is dropped.
pub struct QuirkyStore(Arc<S3Proxy>);

impl QuirkyStore {
    /// Starts a proxy for `store`. `seed` chooses the requests that get passing faults.
    ///
    /// # Errors
    /// Fails if the proxy cannot listen.
    pub fn start(store: &S3Endpoint, quirks: &[Quirk], seed: u64) -> io::Result<Self> {
        let proxy = Arc::new(S3Proxy::bind(*store)?);
        let (served, mut quirks) = (Arc::clone(&proxy), quirks.to_vec());
        let (mut rng, mut unlucky) = (Rng::with_seed(seed), HashSet::<String>::new());
        let fate = move |head: &str| {
            // The retry of a request gets through, so that no test fails by chance.
            let line = head.lines().next().unwrap_or_default();
            let is_unlucky = !unlucky.remove(line) && rng.u8(..12) == 0;
            unlucky.extend(is_unlucky.then(|| line.to_owned()));
            // A store's lasting rules come before any passing fault.
            rng.shuffle(&mut quirks);
            let lasting = (quirks
                .iter()
                .filter(|quirk| **quirk != Quirk::BrokenDownloads))
            .find_map(|quirk| quirk.fate(head, false));
            let passing = || quirks.iter().find_map(|quirk| quirk.fate(head, is_unlucky));
            lasting.or_else(passing).unwrap_or(Fate::Forward)
        };
        thread::spawn(move || served.serve(fate));
        Ok(Self(proxy))
    }
}

impl Deref for QuirkyStore {
    type Target = S3Endpoint;

    fn deref(&self) -> &S3Endpoint {
        &self.0
    }
}

impl Drop for QuirkyStore {
    fn drop(&mut self) {
        self.0.stop();
    }
}
