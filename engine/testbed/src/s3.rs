//! Runs S3 stores on loopback for the tests of archives. `.ci/install` provides the programs.

mod proxy;
mod quirks;

pub use proxy::{Fate, S3Proxy};
pub use quirks::{Quirk, QuirkyStore};

use crate::cluster::process::Process;
use crate::http;
use crate::machine::PortBlock;
use crate::wait::{WAIT_TIMEOUT, poll_until};
use std::error::Error;
use std::fs;
use std::ops::Deref;
use std::process::{Command, Stdio};
use tempfile::TempDir;

const BUCKET: &str = "backups";
const KEY_ID: &str = "quorate-test";
const SECRET_KEY: &str = "secret-of-the-test";
const REGION: &str = "eu-test-1";

/// The port on loopback at which a store or a proxy serves the bucket.
#[derive(Clone, Copy, Debug)]
pub struct S3Endpoint(u16);

impl S3Endpoint {
    /// Returns the host and the port.
    #[must_use]
    pub fn address(&self) -> String {
        format!("127.0.0.1:{}", self.0)
    }

    /// Returns the URL of `prefix` in the bucket.
    #[must_use]
    pub fn url(&self, prefix: &str) -> String {
        format!("s3://{BUCKET}/{prefix}")
    }

    /// Returns the variables with which a command uses this endpoint, and never a cloud's.
    #[must_use]
    pub fn environment(&self) -> Vec<(&'static str, String)> {
        let endpoint = format!("http://{}", self.address());
        let variables = [
            ("AWS_ENDPOINT_URL", &*endpoint),
            ("AWS_ENDPOINT_URL_S3", ""),
            ("AWS_EC2_METADATA_DISABLED", "true"),
            ("AWS_METADATA_ENDPOINT", &*endpoint),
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

    /// Sends a request with curl, as another S3 client would, and returns the body of the response.
    /// `path` follows the name of the bucket. Any query must be sorted and encoded.
    ///
    /// # Errors
    /// Fails unless the store reports success.
    pub fn request(&self, method: &str, path: &str, body: &str) -> Result<String, Box<dyn Error>> {
        let output = Command::new("curl")
            .args(["--disable", "-fsS", "--path-as-is", "--noproxy", "*"])
            .args(["--user", &format!("{KEY_ID}:{SECRET_KEY}")])
            .args(["--aws-sigv4", &format!("aws:amz:{REGION}:s3")])
            .args(["--header", "x-amz-content-sha256: UNSIGNED-PAYLOAD"])
            .args(["--request", method])
            .args(
                (method == "PUT")
                    .then_some(["--data-raw", body])
                    .iter()
                    .flatten(),
            )
            .arg(format!("http://{}/{BUCKET}{path}", self.address()))
            .output()?;
        match output.status.success() {
            true => Ok(String::from_utf8_lossy(&output.stdout).into_owned()),
            false => Err(format!("{method} {path}: {output:?}").into()),
        }
    }

    /// Returns the names of the first 1,000 objects under `prefix`, in order and without it.
    ///
    /// # Errors
    /// Fails if the store does.
    pub fn objects(&self, prefix: &str) -> Result<Vec<String>, Box<dyn Error>> {
        let query = format!("?list-type=2&prefix={}%2F", prefix.replace('/', "%2F"));
        let (listing, start) = (self.request("GET", &query, "")?, format!("<Key>{prefix}/"));
        let entries = listing.split(&start).skip(1);
        let mut names = Vec::from_iter(entries.filter_map(|rest| rest.split('<').next()));
        names.sort_unstable();
        Ok(names.into_iter().map(str::to_owned).collect())
    }
}

/// A server of `MinIO` with one empty bucket. Dropping it ends the server, and deletes its data.
pub struct Minio {
    _process: Process,
    _ports: PortBlock,
    dir: TempDir,
    endpoint: S3Endpoint,
}

impl Minio {
    /// Starts the server, and waits until it serves requests.
    ///
    /// # Errors
    /// Fails if the program is missing, or does not become ready.
    pub fn start() -> Result<Self, Box<dyn Error>> {
        let (ports, dir) = (PortBlock::acquire()?, tempfile::tempdir()?);
        let endpoint = S3Endpoint(ports.base());
        fs::create_dir_all(dir.path().join("data").join(BUCKET))?;
        let mut command = Command::new("minio");
        command
            .args(["server", "data", "--quiet", "--certs-dir=certs"])
            .arg(format!("--address={}", endpoint.address()))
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
            _ports: ports,
            dir,
            endpoint,
        };
        poll_until(WAIT_TIMEOUT, || {
            let health = http::get(&minio.address(), "/minio/health/cluster").ok()?;
            (health.status == 200).then_some(())
        })
        .ok_or("MinIO has not become ready")?;
        Ok(minio)
    }

    /// Works like [`Self::start`], but the bucket keeps the old versions of its objects.
    ///
    /// # Errors
    /// Fails like that function.
    pub fn start_versioned() -> Result<Self, Box<dyn Error>> {
        let minio = Self::start()?;
        let enabled = "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>";
        let enable = || minio.request("PUT", "?versioning=", enabled).ok();
        poll_until(WAIT_TIMEOUT, enable).ok_or("MinIO does not enable versioning")?;
        Ok(minio)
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

impl Deref for Minio {
    type Target = S3Endpoint;

    fn deref(&self) -> &S3Endpoint {
        &self.endpoint
    }
}

/// The services of `SeaweedFS`. Each one has two ports, beginning with the first of the block.
const SEAWEED_SERVICES: [(&str, u16); 4] = [("s3", 0), ("master", 2), ("volume", 4), ("filer", 6)];

/// A server of `SeaweedFS` with one bucket. Dropping it ends the server, and deletes its data.
pub struct SeaweedFs {
    _process: Process,
    _ports: PortBlock,
    _dir: TempDir,
    endpoint: S3Endpoint,
}

impl SeaweedFs {
    /// Starts the server, and waits until it stores objects.
    ///
    /// # Errors
    /// Fails if the program is missing, or does not become ready.
    pub fn start() -> Result<Self, Box<dyn Error>> {
        let (ports, dir) = (PortBlock::acquire()?, tempfile::tempdir()?);
        let keys = format!(r#"{{"accessKey": "{KEY_ID}", "secretKey": "{SECRET_KEY}"}}"#);
        let login = format!(r#"{{"name": "test", "credentials": [{keys}], "actions": ["Admin"]}}"#);
        let logins = format!(r#"{{"identities": [{login}]}}"#);
        fs::write(dir.path().join("s3.json"), logins)?;
        let mut command = Command::new("weed");
        command
            .args(["server", "-dir=.", "-ip=127.0.0.1", "-ip.bind=127.0.0.1"])
            .args(["-master.telemetry=false", "-master.peers=none"])
            .args(["-master.volumeSizeLimitMB=256", "-volume.max=100"])
            .args(["-volume.minFreeSpace=0", "-filer.localSocket=filer.sock"])
            .args(["-s3", "-s3.config=s3.json", "-s3.localSocket=s3.sock"])
            .args(["-s3.iam=false", "-s3.port.iceberg=0"])
            .env("HOME", dir.path())
            .current_dir(dir.path())
            .stdout(Stdio::null())
            .stderr(Stdio::null());
        for (service, offset) in SEAWEED_SERVICES {
            let port = ports.base() + offset;
            command.arg(format!("-{service}.port={port}"));
            command.arg(format!("-{service}.port.grpc={}", port + 1));
        }
        let store = Self {
            _process: Process::spawn(&mut command)?,
            endpoint: S3Endpoint(ports.base()),
            _ports: ports,
            _dir: dir,
        };
        for (path, body) in [("", ""), ("/ready", "yes")] {
            poll_until(WAIT_TIMEOUT, || store.request("PUT", path, body).ok())
                .ok_or("SeaweedFS has not become ready")?;
        }
        Ok(store)
    }
}

impl Deref for SeaweedFs {
    type Target = S3Endpoint;

    fn deref(&self) -> &S3Endpoint {
        &self.endpoint
    }
}

impl Drop for SeaweedFs {
    fn drop(&mut self) {
        // No flag moves these sockets into the server's directory.
        for (service, offset) in SEAWEED_SERVICES {
            let port = self.endpoint.0 + offset + 1;
            let _ = fs::remove_file(format!("/tmp/seaweedfs-{service}-grpc-{port}.sock"));
        }
    }
}
