//! Puts an archive into MinIO, and injects faults into its requests.

use super::Archive;
use crate::common::{CommandResult, Started, TestResult};
use quorate_testbed::Minio;
use std::fs;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::thread;

/// What the proxy does with a request.
pub(super) enum Fate {
    Forward,
    /// The store executes the request, but the connection breaks before the response.
    LoseResponse,
    /// The proxy responds itself, with this status and body.
    Respond(u16, &'static str),
}

pub(super) const DENIED: Fate = Fate::Respond(403, "<Error><Code>AccessDenied</Code></Error>");

impl Archive {
    pub(super) fn in_bucket(minio: &Minio, prefix: &str) -> Self {
        Self {
            dir: minio.url(prefix),
            environment: minio.environment(),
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
        (nodes, minio): (&Started, &Minio),
        flags: &[&str],
        mut fate: impl FnMut(usize, &str) -> Fate,
    ) -> TestResult<(CommandResult, usize)> {
        let listener = TcpListener::bind("127.0.0.1:0")?;
        let (address, is_over) = (listener.local_addr()?, AtomicBool::new(false));
        let endpoint = format!("http://{address}");
        thread::scope(|scope| {
            let command = scope.spawn(|| {
                let result = self.update_with(nodes, flags, &[("AWS_ENDPOINT_URL", &endpoint)]);
                is_over.store(true, SeqCst);
                TcpStream::connect(address).map(|_| result)
            });
            let mut count = 0;
            for stream in listener.incoming().take_while(|_| !is_over.load(SeqCst)) {
                let (mut stream, header, body) = read_request(stream?)?;
                let fate = fate(count, &header.to_lowercase());
                count += 1;
                let response = match fate {
                    Fate::Respond(status, body) => format!(
                        "HTTP/1.1 {status} X\r\netag: \"1\"\r\nconnection: close\r\n\
                         content-length: {}\r\n\r\n{body}",
                        body.len()
                    )
                    .into_bytes(),
                    Fate::Forward => forward(minio, &header, &body)?,
                    Fate::LoseResponse => forward(minio, &header, &body).map(|_| Vec::new())?,
                };
                // The command may keep a download open while it sends other requests.
                scope.spawn(move || stream.write_all(&response));
            }
            Ok((command.join().expect("no panic")?, count))
        })
    }

    fn prefix(&self) -> &str {
        self.dir.splitn(4, '/').last().expect("a prefix")
    }

    /// Returns the names of all objects of the archive, including the temporary ones, in order.
    pub(super) fn objects(&self, minio: &Minio) -> Vec<String> {
        let root = minio.object_dir(self.prefix());
        let (mut names, mut pending) = (Vec::new(), vec![PathBuf::new()]);
        while let Some(name) = pending.pop() {
            if root.join(&name).join("xl.meta").exists() {
                names.push(name.display().to_string());
            }
            let entries = fs::read_dir(root.join(&name)).into_iter().flatten();
            pending.extend(entries.flatten().map(|entry| name.join(entry.file_name())));
        }
        names.sort();
        names
    }

    /// Sends a request for one object with curl, as another S3 client would.
    pub(super) fn curl(&self, minio: &Minio, name: &str, flags: &[&str]) -> TestResult {
        let variables = std::collections::HashMap::<_, _>::from_iter(minio.environment());
        let path = self.dir.trim_start_matches("s3://");
        let (id, key) = (
            &variables["AWS_ACCESS_KEY_ID"],
            &variables["AWS_SECRET_ACCESS_KEY"],
        );
        let status = Command::new("curl")
            .args(["-fsS", "--noproxy", "*", "--user", &format!("{id}:{key}")])
            .args([
                "--aws-sigv4",
                &format!("aws:amz:{}:s3", variables["AWS_REGION"]),
            ])
            .args(["--header", "x-amz-content-sha256: UNSIGNED-PAYLOAD"])
            .args(flags)
            .arg(format!("http://{}/{path}/{name}", minio.address()))
            .status()?;
        assert!(status.success(), "{name}");
        Ok(())
    }

    /// Copies the bucket to a directory.
    pub(super) fn download(&self, minio: &Minio) -> TestResult<Self> {
        let copy = Self::new();
        for name in self.objects(minio) {
            let path = Path::new(&copy.dir).join(&name).display().to_string();
            self.curl(minio, &name, &["--create-dirs", "--output", &path])?;
        }
        Ok(copy)
    }
}

/// Returns the header of a request without its empty line, and the body.
fn read_request(stream: TcpStream) -> io::Result<(TcpStream, String, Vec<u8>)> {
    let (mut reader, mut header, mut size) = (BufReader::new(stream), String::new(), 0);
    let mut line = String::new();
    while reader.read_line(&mut line)? > 2 {
        if let Some(text) = line.to_lowercase().strip_prefix("content-length:") {
            size = text.trim().parse().map_err(io::Error::other)?;
        }
        header += &std::mem::take(&mut line);
    }
    let mut body = vec![0; size];
    reader.read_exact(&mut body)?;
    Ok((reader.into_inner(), header, body))
}

fn forward(minio: &Minio, header: &str, body: &[u8]) -> io::Result<Vec<u8>> {
    let mut stream = TcpStream::connect(minio.address())?;
    // MinIO may refuse a request and close the connection before it has read the body.
    let _ = stream.write_all(&[header.as_bytes(), b"connection: close\r\n\r\n", body].concat());
    let mut response = Vec::new();
    let _ = stream.read_to_end(&mut response);
    Ok(response)
}
