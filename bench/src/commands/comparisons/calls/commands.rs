//! The commands of `quorate`, each in a new process whose output goes to a file.

use super::cost::{Caller, Recorder, Reference, Server};
use super::store::{BINARY_KEY, ORDERED_PREFIX, SHUFFLED_PREFIX, Store, VOTER_ID, key, scattered};
use crate::measure::Outcome;
use crate::systems::processes::capture_stdout;
use crate::systems::quorate::Setup;
use crate::systems::scratch::scratch_dir;
use quorate_security::SecretFile;
use quorate_testbed::Process;
use rustix::process::{Pid, Signal, kill_process};
use std::fs::{self, File};
use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

const PLAIN_GET: &str = "quorate get";

/// Runs commands in a directory, so that their files need no paths.
struct Shell {
    program: PathBuf,
    dir: PathBuf,
}

impl Shell {
    fn command(&self, server: &Server, words: &str) -> Command {
        let mut command = Command::new(&self.program);
        command.args(words.split(' ')).current_dir(&self.dir);
        command.env_clear().env("TMPDIR", &self.dir);
        command.env("QUORATE_BOOTSTRAP_SERVER", &server.address);
        command
    }

    /// Runs `quorate` with `words`, and leaves its output in the file `output`.
    fn run(&self, server: &Server, words: &str) -> Outcome<()> {
        let output = File::create(self.dir.join("output"))?;
        capture_stdout(self.command(server, words).stdout(output)).map(drop)
    }

    /// Copies the output of the last command, and numbers its lines.
    fn copy_output(&self) -> Outcome<()> {
        let mut command = Command::new("cat");
        command.arg("-n").arg(self.dir.join("output"));
        capture_stdout(command.stdout(File::create(self.dir.join("copy"))?)).map(drop)
    }
}

pub(super) fn measure(recorder: &mut Recorder, store: &mut Store, setup: &Setup) -> Outcome<()> {
    let dir = scratch_dir(&setup.site.base_dir)?;
    let shell = Shell {
        program: std::path::absolute(store.quorum.program())?,
        dir: std::path::absolute(dir.path())?,
    };
    let server = store.server()?;
    measure_small_results(recorder, &shell, &server)?;
    measure_printing(recorder, &shell, &server, &store.quorum.log_dir(VOTER_ID))?;
    measure_login(recorder, &shell, setup)?;
    measure_backups(recorder, &shell, store, setup)
}

fn measure_small_results(recorder: &mut Recorder, shell: &Shell, server: &Server) -> Outcome<()> {
    let keys = recorder.keys;
    let some_key = |round| key(ORDERED_PREFIX, scattered(round, keys - 100));
    let mut record = |call, words: &dyn Fn(String) -> String| {
        let at = (Caller::ChildProcess, server);
        recorder.record(call, Reference::SmallStore, at, |round| {
            shell.run(server, &words(some_key(round)))
        })
    };
    record(PLAIN_GET, &|key| format!("get {key}"))?;
    record("quorate put", &|key| format!("put scratch {key}"))?;
    record("quorate list of 10 keys", &|key| {
        format!("list {}", &key[..key.len() - 1])
    })?;
    record("quorate list --limit 100", &|key| {
        format!("list {ORDERED_PREFIX} --limit 100 --after {key}")
    })?;
    record("quorate tail -n 10", &|_| "tail -n 10".to_owned())
}

fn measure_printing(
    recorder: &mut Recorder,
    shell: &Shell,
    server: &Server,
    log_dir: &Path,
) -> Outcome<()> {
    std::os::unix::fs::symlink(std::path::absolute(log_dir)?, shell.dir.join("DIR"))?;
    let at = (Caller::ChildProcess, server);
    for words in [
        &format!("list {SHUFFLED_PREFIX}"),
        &format!("list {SHUFFLED_PREFIX} --json"),
        &format!("get {BINARY_KEY} --json"),
        "tail",
        "tail --json",
        "log dump DIR --records",
    ] {
        let (call, copy) = (format!("quorate {words}"), format!("cat -n after {words}"));
        let reference = Reference::Client(copy.clone());
        recorder.record(&call, reference, at, |_| shell.run(server, words))?;
        recorder.record(&copy, Reference::None, at, |_| shell.copy_output())?;
    }
    Ok(())
}

/// Measures a `get` of a user who has a password. The size of the store does not matter for it.
fn measure_login(recorder: &mut Recorder, shell: &Shell, setup: &Setup) -> Outcome<()> {
    let secret = shell.dir.join("secret");
    fs::write(&secret, SecretFile::generate().to_text())?;
    let secured = Store::empty(&Setup {
        secret_file: Some(secret),
        ..setup.clone()
    })?;
    let server = &secured.server()?;
    shell.run(
        server,
        "user add app --keys app/ --save app --secret secret",
    )?;
    let login = "--command-config app/client.properties";
    shell.run(server, &format!("put app/key value {login}"))?;
    let call = "quorate get with TLS and a login";
    let reference = Reference::Client(PLAIN_GET.to_owned());
    recorder.record(call, reference, (Caller::ChildProcess, server), |_| {
        shell.run(server, &format!("get app/key {login}"))
    })
}

/// Serves the archive from a scratch quorum until it has answered one `get`.
fn get_from_archive(shell: &Shell, server: &Server) -> Outcome<()> {
    let mut command = shell.command(server, "archive open archive --json");
    let (output, input) = std::io::pipe()?;
    let mut scratch = Process::spawn(command.stdout(input).stderr(Stdio::null()))?;
    drop(command);
    let mut line = String::new();
    BufReader::new(output).read_line(&mut line)?;
    let opened: serde_json::Value = serde_json::from_str(&line)?;
    let address = opened["bootstrap_server"].as_str().ok_or("no address")?;
    let first_key = key(ORDERED_PREFIX, 0);
    shell.run(
        server,
        &format!("get {first_key} --bootstrap-server {address}"),
    )?;
    kill_process(Pid::from_child(&scratch), Signal::TERM)?;
    Ok(scratch.wait().map(drop)?)
}

fn measure_backups(
    recorder: &mut Recorder,
    shell: &Shell,
    store: &mut Store,
    setup: &Setup,
) -> Outcome<()> {
    let (server, target) = (&store.server()?, Store::empty(setup)?);
    let at = (Caller::ChildProcess, server);
    let prefix = key(ORDERED_PREFIX, recorder.keys / 2);
    let prefix = &prefix[..prefix.len() - 1];
    let words = format!("copy-keys {prefix} --from {} --dry-run", server.address);
    let call = "quorate copy-keys of 10 keys, as a dry run";
    recorder.record(call, Reference::SmallStore, at, |_| {
        shell.run(&target.server()?, &words)
    })?;

    shell.run(server, "archive update archive")?;
    shell.run(server, "snapshot save backup")?;
    let copy = "dd conv=fsync of the backup";
    recorder.record(copy, Reference::None, at, |_| {
        let mut command = Command::new("dd");
        command.args(["if=backup", "of=copy", "bs=1M", "conv=fsync"]);
        capture_stdout(command.current_dir(&shell.dir)).map(drop)
    })?;
    let call = "quorate archive open, until a get";
    recorder.record(call, Reference::Client(copy.to_owned()), at, |_| {
        get_from_archive(shell, server)
    })?;

    // The new voter counts as a client, because it is a child process that ends within the call.
    let idle = (Caller::ChildProcess, &target.server()?);
    let (quorum, backup) = (&mut store.quorum, shell.dir.join("backup"));
    quorum.kill(VOTER_ID)?;
    let get = format!("get {}", key(ORDERED_PREFIX, 0));
    let call = "quorate start --from, until a get";
    recorder.record(call, Reference::Client(copy.to_owned()), idle, |_| {
        quorum.start_from_backup(VOTER_ID, &backup)?;
        shell.run(server, &get)?;
        quorum.kill(VOTER_ID)
    })?;
    quorum.start_from_backup(VOTER_ID, &backup)?;
    quorum.wait_until_idle()?;
    let (restored, keys) = (&store.server()?, recorder.keys);
    let call = "quorate list --limit 100, after a restore";
    let at = (Caller::ChildProcess, restored);
    recorder.record(call, Reference::SmallStore, at, |round| {
        let after = key(ORDERED_PREFIX, scattered(round, keys - 100));
        let words = format!("list {ORDERED_PREFIX} --limit 100 --after {after}");
        shell.run(restored, &words)
    })
}
