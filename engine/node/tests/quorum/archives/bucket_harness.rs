//! Puts an archive into a bucket, and injects faults into its requests.

use super::Archive;
use crate::common::{CommandResult, Started, TestResult};
use quorate_testbed::{Fate, S3Endpoint, S3Proxy};

impl Archive {
    pub(super) fn in_bucket(store: &S3Endpoint, prefix: &str) -> Self {
        Self {
            dir: store.url(prefix),
            environment: store.environment(),
            ..Self::new()
        }
    }

    /// Runs `update` once, with some variables changed.
    pub(super) fn update_with(
        &self,
        nodes: &Started,
        flags: &[&str],
        variables: &[(&'static str, &str)],
    ) -> CommandResult {
        let mut changed = Self::new();
        let variables = variables
            .iter()
            .map(|(name, text)| (*name, (*text).to_owned()));
        changed.environment = self.environment.iter().cloned().chain(variables).collect();
        let server = format!("--bootstrap-server={}", nodes.client(1));
        changed.run(&[&["archive", "update", &self.dir, &server], flags].concat())
    }

    /// Runs `update` through a proxy, and returns its number of requests too. `fate` gets the
    /// index of each request and its header in lower case.
    pub(super) fn update_through(
        &self,
        (nodes, store): (&Started, &S3Endpoint),
        flags: &[&str],
        mut fate: impl FnMut(usize, &str) -> Fate,
    ) -> TestResult<(CommandResult, usize)> {
        let mut count = 0;
        let counted_fate = |head: &str| {
            count += 1;
            fate(count - 1, head)
        };
        let result = S3Proxy::run(store, counted_fate, |proxy| {
            let endpoint = format!("http://{}", proxy.address());
            self.update_with(nodes, flags, &[("AWS_ENDPOINT_URL", &endpoint)])
        })?;
        Ok((result, count))
    }

    /// Returns the names of all objects of the archive, including the temporary ones, in order.
    pub(super) fn objects(&self, store: &S3Endpoint) -> Vec<String> {
        let prefix = self.dir.splitn(4, '/').last().expect("a prefix");
        store.objects(prefix).expect("a listing")
    }
}
