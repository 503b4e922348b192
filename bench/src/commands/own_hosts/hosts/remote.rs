//! Installs an agent on one host, and sends requests to it.
//!
//! ssh passes its arguments through a shell, and prefixes such as `docker exec` do not. So the only
//! argument is `sh`. The script, the binaries and the requests all travel through standard input,
//! and each reader reports when it is ready, so that none consumes the input of the next.

use super::agent::{HostInfo, RESPONSE_PREFIX, Request};
use crate::measure::Outcome;
use quorate_testbed::{Process, poll_until};
use std::cell::Cell;
use std::io::{BufRead, BufReader, Write};
use std::net::{IpAddr, ToSocketAddrs};
use std::path::Path;
use std::process::{Command, Stdio};
use std::str::FromStr;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::time::Duration;
use std::{fs, thread};

const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(5);
/// The longest wait for a login, a copy or a profile.
const LONG_TIMEOUT: Duration = Duration::from_secs(300);
const TIMEOUT: Duration = Duration::from_secs(60);
const CLEANUP_TIMEOUT: Duration = Duration::from_secs(20);
const FREE_BYTES_MIN: u64 = 2 << 30;

/// A host and a directory on it, written as for scp.
#[derive(Clone, Debug)]
pub(super) struct Target {
    pub(super) host: String,
    pub(super) dir: String,
}

impl FromStr for Target {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        // An IPv6 address stands in brackets.
        let parts = match text.split_once(':') {
            Some((start, _)) if start.contains('[') => text.split_once("]:"),
            parts => parts,
        };
        match parts {
            Some((host, dir)) if !host.is_empty() && !host.starts_with('-') && !dir.is_empty() => {
                Ok(Self {
                    host: host.replace('[', ""),
                    dir: dir.to_owned(),
                })
            }
            _ => Err("write it like user@host:/var/tmp"),
        }
    }
}

pub(super) struct RemoteHost {
    shell: RemoteShell,
    pub(super) address: IpAddr,
    pub(super) info: HostInfo,
}

impl RemoteHost {
    pub(super) fn connect(
        target: &Target,
        prefix: &str,
        address: Option<IpAddr>,
        quorate: &Path,
    ) -> Outcome<Self> {
        let Target { host, dir } = target;
        let read = |path: &Path| {
            fs::read(path).map_err(|error| format!("cannot read {}: {error}", path.display()))
        };
        let binaries = [read(quorate)?, read(&std::env::current_exe()?)?];
        let shell = RemoteShell::open(host, prefix)?;
        shell.send(ShellInput::Bytes(
            install_script(dir, binaries.each_ref().map(Vec::len))?.into_bytes(),
        ));
        let expect = |advice: &str| {
            shell
                .receive(LONG_TIMEOUT)
                .map_err(|error| format!("{error}. {advice}"))
        };
        let scratch = expect(&format!(
            "Check that `{prefix}` reaches it and passes standard input on, and that {dir} is \
             writable"
        ))?;
        eprintln!("{host}: working in {scratch}");
        let advice = [
            "Check its free space, and that --via allocates no terminal",
            "Check that the mount has no noexec, and that the host can run these binaries. Those \
             of packaging/static need no library",
        ];
        for (binary, advice) in binaries.into_iter().zip(advice) {
            shell.send(ShellInput::Bytes(binary));
            expect(advice)?;
        }
        let info: HostInfo = serde_json::from_str(&shell.request(&Request::Describe)?)?;
        if info.free_bytes < FREE_BYTES_MIN {
            let free = info.free_bytes >> 20;
            return Err(
                format!("{host}: {dir} has {free} MiB free, but the run needs 2 GiB").into(),
            );
        }
        let resolve = || {
            Some(
                (host.rsplit('@').next()?, 0)
                    .to_socket_addrs()
                    .ok()?
                    .next()?
                    .ip(),
            )
        };
        let address = address.or(info.ssh_address).or_else(resolve);
        let address =
            address.ok_or_else(|| format!("the address of {host} is unknown. Give --addresses"))?;
        Ok(Self {
            shell,
            address,
            info,
        })
    }

    pub(super) fn request(&self, request: &Request) -> Outcome<String> {
        self.shell.request(request)
    }
}

/// Returns the script that installs and runs the agent. It is one compound command, so that the
/// shell has read all of it before the first binary arrives. It ignores signals, which would
/// otherwise interrupt the cleanup.
fn install_script(dir: &str, [quorate_bytes, bench_bytes]: [usize; 2]) -> Outcome<String> {
    let dir = match dir
        .strip_prefix('~')
        .filter(|rest| rest.is_empty() || rest.starts_with('/'))
    {
        Some(rest) => format!("\"$HOME\"{}", shlex::try_quote(rest)?),
        None => shlex::try_quote(dir)?.into_owned(),
    };
    // mktemp replaces these letters.
    let random = "X".repeat(6);
    Ok(format!(
        r#"{{
trap '' HUP INT PIPE TERM
cd -- {dir} || exit
scratch=$(mktemp -d "$PWD/quorate-bench.{random}") || exit
trap 'cd / && rm -rf "$scratch"' EXIT
cd "$scratch" || exit
receive() {{
  printf '%s%s\n' {RESPONSE_PREFIX} "$scratch"
  head -c "$2" > "$1" && [ "$(wc -c < "$1")" -eq "$2" ] && chmod +x "$1"
}}
receive quorate {quorate_bytes} && receive quorate-bench {bench_bytes} && ./quorate-bench host-agent
exit
}}
"#
    ))
}

enum ShellInput {
    Bytes(Vec<u8>),
    /// A request for the agent. Heartbeats begin after the first one.
    Request(String),
    End,
}

/// The process of the command prefix. Threads serve its pipes, so that every wait has a timeout.
struct RemoteShell {
    host: String,
    process: Process,
    input: Sender<ShellInput>,
    responses: Receiver<String>,
    has_timed_out: Cell<bool>,
}

impl RemoteShell {
    fn open(host: &str, prefix: &str) -> Outcome<Self> {
        let words = shlex::split(prefix).filter(|words| !words.is_empty());
        let words = words.ok_or("--via is empty, or has an open quote")?;
        let mut command = Command::new(&words[0]);
        command.args(words[1..].iter().map(|word| word.replace("{host}", host)));
        command
            .args((!prefix.contains("{host}")).then_some(host))
            .arg("sh");
        command
            .env_remove("SSH_CONNECTION")
            .stdin(Stdio::piped())
            .stdout(Stdio::piped());
        let mut process = Process::spawn(&mut command)?;
        let stdin = process.stdin.take().expect("the input is piped");
        let stdout = process.stdout.take().expect("the output is piped");
        let (input, queued) = channel();
        let (responded, responses) = channel();
        thread::spawn(move || write_requests(stdin, &queued));
        thread::spawn(move || {
            for line in BufReader::new(stdout).split(b'\n').map_while(Result::ok) {
                if let Some((_, response)) =
                    String::from_utf8_lossy(&line).split_once(RESPONSE_PREFIX)
                {
                    let _ = responded.send(response.to_owned());
                }
            }
        });
        Ok(Self {
            host: host.to_owned(),
            process,
            input,
            responses,
            has_timed_out: Cell::new(false),
        })
    }

    /// Queues input. If the connection has ended, the next `receive` reports that.
    fn send(&self, input: ShellInput) {
        let _ = self.input.send(input);
    }

    fn receive(&self, timeout: Duration) -> Result<String, String> {
        // After a timeout, the next response would belong to an earlier request.
        let response = if self.has_timed_out.get() {
            Err(RecvTimeoutError::Timeout)
        } else {
            self.responses.recv_timeout(timeout)
        };
        self.has_timed_out
            .set(response == Err(RecvTimeoutError::Timeout));
        response.map_err(|error| match error {
            RecvTimeoutError::Timeout => format!("{} does not respond", self.host),
            RecvTimeoutError::Disconnected => format!("the connection to {} has ended", self.host),
        })
    }

    fn request(&self, request: &Request) -> Outcome<String> {
        self.send(ShellInput::Request(serde_json::to_string(request)?));
        let timeout = if matches!(request, Request::Profile { .. }) {
            LONG_TIMEOUT
        } else {
            TIMEOUT
        };
        let response: Result<String, String> = serde_json::from_str(&self.receive(timeout)?)?;
        Ok(response.map_err(|error| format!("{}: {error}", self.host))?)
    }
}

fn write_requests(mut stdin: impl Write, queued: &Receiver<ShellInput>) -> std::io::Result<()> {
    let mut has_agent = false;
    loop {
        match queued.recv_timeout(HEARTBEAT_INTERVAL) {
            Ok(ShellInput::Bytes(bytes)) => stdin.write_all(&bytes)?,
            Ok(ShellInput::Request(line)) => {
                has_agent = true;
                stdin.write_all((line + "\n").as_bytes())?;
            }
            Err(RecvTimeoutError::Timeout) if has_agent => writeln!(stdin)?,
            Err(RecvTimeoutError::Timeout) => {}
            Ok(ShellInput::End) | Err(RecvTimeoutError::Disconnected) => return Ok(()),
        }
    }
}

impl Drop for RemoteShell {
    fn drop(&mut self) {
        self.send(ShellInput::End);
        if poll_until(CLEANUP_TIMEOUT, || self.process.has_exited().then_some(())).is_none() {
            eprintln!(
                "{} has not confirmed its cleanup. Check that its directory is gone",
                self.host
            );
        }
    }
}
