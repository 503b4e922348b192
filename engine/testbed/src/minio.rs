//! Runs MinIO on loopback, as the S3 store of a test. `.ci/install` provides the program.

use crate::cluster::process::Process;
use crate::http;
use crate::machine::PortBlock;
use crate::wait::{WAIT_TIMEOUT, poll_until};
use std::error::Error;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use tempfile::TempDir;

const BUCKET: &str = "backups";
const KEY_ID: &str = "quorate-test";
const SECRET_KEY: &str = "secret-of-the-test";
const REGION: &str = "eu-test-1";

/// A server with one empty bucket. Dropping it ends the server, and deletes its data.
pub struct Minio {
    _process: Process,
    ports: PortBlock,
    dir: TempDir,
}

impl Minio {
    /// Starts the server, and waits until it serves requests.
    ///
    /// # Errors
    /// Fails if the program is missing, or does not become ready.
    pub fn start() -> Result<Self, Box<dyn Error>> {
        let (ports, dir) = (PortBlock::acquire()?, tempfile::tempdir()?);
        fs::create_dir_all(dir.path().join("data").join(BUCKET))?;
        let mut command = Command::new("minio");
        command
            .args(["server", "data", "--quiet", "--certs-dir=certs"])
            .arg(format!("--address=127.0.0.1:{}", ports.base()))
            .envs([("MINIO_UPDATE", "off"), ("MINIO_BROWSER", "off")])
            .envs([
                ("MINIO_ROOT_USER", KEY_ID),
                ("MINIO_ROOT_PASSWORD", SECRET_KEY),
            ])
            .envs([("MINIO_SITE_REGION", REGION), ("MINIO_CI_CD", "on")])
            .env("HOME", dir.path())
            .current_dir(dir.path())
            .stdout(Stdio::null());
        let minio = Self {
            _process: Process::spawn(&mut command)?,
            ports,
            dir,
        };
        poll_until(WAIT_TIMEOUT, || {
            let health = http::get(&minio.address(), "/minio/health/cluster").ok()?;
            (health.status == 200).then_some(())
        })
        .ok_or("MinIO has not become ready")?;
        Ok(minio)
    }

    /// Returns the host and the port of the server.
    #[must_use]
    pub fn address(&self) -> String {
        format!("127.0.0.1:{}", self.ports.base())
    }

    /// Returns the URL of `prefix` in the bucket.
    #[must_use]
    pub fn url(&self, prefix: &str) -> String {
        format!("s3://{BUCKET}/{prefix}")
    }

    /// Returns the variables with which a command uses this server, and never a cloud's.
    #[must_use]
    pub fn environment(&self) -> Vec<(&'static str, String)> {
        let endpoint = format!("http://{}", self.address());
        let variables = [
            ("AWS_ENDPOINT_URL", &*endpoint),
            ("AWS_ENDPOINT_URL_S3", ""),
            ("AWS_METADATA_ENDPOINT", "http://127.0.0.1:1"),
            ("AWS_WEB_IDENTITY_TOKEN_FILE", ""),
            ("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI", ""),
            ("AWS_CONTAINER_CREDENTIALS_FULL_URI", ""),
            ("AWS_ACCESS_KEY_ID", KEY_ID),
            ("AWS_SECRET_ACCESS_KEY", SECRET_KEY),
            ("AWS_SESSION_TOKEN", ""),
            ("AWS_REGION", REGION),
            ("NO_PROXY", "127.0.0.1"),
        ];
        (variables.map(|(name, value)| (name, value.to_owned()))).into()
    }

    /// Returns the directory in which the server has a subdirectory for the object `key`.
    #[must_use]
    pub fn object_dir(&self, key: impl AsRef<Path>) -> PathBuf {
        self.dir.path().join("data").join(BUCKET).join(key)
    }

    /// Returns the number of multipart uploads that are neither completed nor aborted.
    #[must_use]
    pub fn open_upload_count(&self) -> usize {
        let keys = fs::read_dir(self.dir.path().join("data/.minio.sys/multipart"));
        let keys = keys.into_iter().flatten().flatten();
        let uploads = keys.flat_map(|key| fs::read_dir(key.path())).flatten();
        uploads.count()
    }
}
