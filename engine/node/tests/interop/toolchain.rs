//! Installs the pinned versions of the clients with their package managers.
//!
//! The clients go to `$QUORATE_INTEROP_CACHE`, or by default to `~/.cache/quorate-interop`, and are
//! only reinstalled when their pins change. If a required tool is missing, the failure names it.

use crate::common::{CommandResult, WAIT_TIMEOUT, run, s};
use std::env;
use std::ffi::OsStr;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Mutex;
use std::time::Duration;

/// The time limit for an installation command, which downloads and compiles beside running tests.
const INSTALL_LIMIT: Duration = s(900);
/// JVM options that save memory and CPU time on a small machine.
const SMALL_JVM: &[&str] = &[
    "-Xmx256m",
    "-XX:+UseSerialGC",
    "-XX:TieredStopAtLevel=1",
    "-Xshare:auto",
    // Verifying the classes takes a fifth of a start. Turning that off would print a warning.
    "-XX:-PrintWarnings",
    "-XX:+UnlockDiagnosticVMOptions",
    "-XX:-BytecodeVerificationRemote",
];
/// The Maven plugin that copies a project's dependencies.
const MAVEN_COPY: &str =
    "org.apache.maven.plugins:maven-dependency-plugin:3.11.0:copy-dependencies";

/// A set of clients or tools that one package manager installs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Toolchain {
    /// kcat, from its Debian package.
    Kcat,
    /// The Python clients, which pip installs into a virtual environment.
    Python,
    /// Quix Streams, in its own virtual environment because it needs another confluent-kafka
    /// version.
    Quix,
    /// schemathesis, which tests a server against its OpenAPI document.
    Schemathesis,
    /// The Java client, from Maven.
    Java,
    /// The Go clients, built from Go modules.
    Go,
    /// The Go program of `docs/recipes.md`.
    GoRecipe,
    /// Porcupine, a Go program that checks histories for linearizability.
    Porcupine,
    /// kafkajs, from npm.
    Node,
    /// Kafka's own servers and tools, from Maven.
    Kafka,
}

/// A toolchain whose clients are installed.
pub struct Ready {
    toolchain: Toolchain,
    cache: PathBuf,
}

impl Toolchain {
    /// Returns the name of the toolchain's directory.
    fn name(self) -> &'static str {
        match self {
            Self::Kcat => "kcat",
            Self::Python => "python",
            Self::Quix => "quix",
            Self::Schemathesis => "schemathesis",
            Self::Java => "java",
            Self::Go => "go",
            Self::GoRecipe => "go-recipe",
            Self::Porcupine => "porcupine",
            Self::Node => "node",
            Self::Kafka => "kafka",
        }
    }

    /// Returns the directory with the toolchain's programs and version pins.
    fn sources(self) -> PathBuf {
        let package = Path::new(env!("CARGO_MANIFEST_DIR"));
        match self {
            Self::GoRecipe => package.join("../../docs/recipes/go"),
            _ => package.join("tests/interop").join(self.name()),
        }
    }

    /// Returns the files whose contents determine whether the cache is up to date.
    fn pins(self) -> &'static [&'static str] {
        match self {
            Self::Kcat => &[],
            Self::Python | Self::Quix | Self::Schemathesis => &["requirements.txt"],
            Self::Java | Self::Kafka => &["pom.xml"],
            Self::Go => &[
                "go.mod",
                "go.sum",
                "driver/driver.go",
                "franz-go/main.go",
                "kafka-go/main.go",
                "sarama/main.go",
            ],
            Self::GoRecipe => &["go.mod", "counter.go"],
            Self::Porcupine => &["go.mod", "go.sum", "main.go"],
            Self::Node => &["package.json"],
        }
    }

    /// Installs the clients, unless the cache is up to date.
    ///
    /// # Panics
    /// Panics if a required tool is missing or fails.
    pub fn prepare(self) -> Ready {
        let sources = self.sources();
        let root = cache_root();
        fs::create_dir_all(&root).unwrap_or_else(|error| panic!("{}: {error}", root.display()));
        let cache = root.join(self.name());
        // The lock keeps concurrent tests from installing into the same directory.
        let lock = File::create(cache.with_extension("lock")).expect("a lock file");
        lock.lock().expect("a lock on a file");

        self.check_tools_once();
        let stamp = cache.join("stamp");
        let pins: String = self
            .pins()
            .iter()
            .map(|name| read(&sources.join(name)))
            .collect();
        let ready = Ready {
            toolchain: self,
            cache,
        };
        if fs::read_to_string(&stamp).is_ok_and(|stamp| stamp == pins) {
            return ready;
        }
        let _ = fs::remove_dir_all(&ready.cache); // outdated or incomplete
        fs::create_dir_all(&ready.cache).expect("a directory in the cache");
        ready.install(&sources);
        fs::write(stamp, pins).expect("a stamp in the cache");
        ready
    }

    /// Checks the required tools once per process, because a check can start several JVMs.
    fn check_tools_once(self) {
        static CHECKED: Mutex<Vec<Toolchain>> = Mutex::new(Vec::new());
        let checked = || CHECKED.lock().expect("no panic");
        if !checked().contains(&self) {
            self.check_tools();
            checked().push(self);
        }
    }

    fn check_tools(self) {
        match self {
            Self::Kcat => require_kcat(),
            Self::Python | Self::Quix | Self::Schemathesis => {
                require("python3", &["--version"], "Python 3.14 with venv")
            }
            Self::Java | Self::Kafka => {
                require("mvn", &["--version"], "Maven");
                require_java();
            }
            Self::Go | Self::GoRecipe | Self::Porcupine => {
                require("go", &["version"], "Go 1.27 or later")
            }
            Self::Node => {
                require("node", &["--version"], "Node.js");
                require("npm", &["--version"], "npm");
            }
        }
    }
}

impl Ready {
    /// Builds the command for `program`, which is one of the toolchain's programs or a Kafka class.
    pub fn command(&self, program: &str) -> Command {
        let path = self.toolchain.sources().join(program);
        match self.toolchain {
            Toolchain::Kcat => Command::new(path),
            Toolchain::Python | Toolchain::Quix | Toolchain::Schemathesis => {
                // Without -B, Python writes bytecode files into the source tree.
                let python = with(Command::new(self.cache.join("venv/bin/python")), &["-B"]);
                with(python, &[path])
            }
            Toolchain::Java => {
                let mut java = with(Command::new("java"), SMALL_JVM);
                java.arg("-cp").arg(self.cache.join("lib/*"));
                with(java, &[path])
            }
            Toolchain::Go | Toolchain::GoRecipe | Toolchain::Porcupine => {
                Command::new(self.cache.join(program))
            }
            Toolchain::Node => {
                let mut node = Command::new("node");
                node.env("NODE_PATH", self.cache.join("node_modules"));
                with(node, &[path])
            }
            Toolchain::Kafka => {
                let logging = self.toolchain.sources().join("log4j2.yaml");
                let mut java = with(Command::new("java"), SMALL_JVM);
                java.arg(format!("-Dlog4j2.configurationFile={}", logging.display()));
                java.arg("-cp").arg(self.cache.join("lib/*"));
                if program.ends_with(".java") {
                    with(java, &[path])
                } else {
                    with(java, &[program])
                }
            }
        }
    }

    /// Compiles one of the toolchain's Java files into the directory `to`.
    pub fn compile(&self, file: &str, to: &Path) {
        let mut javac = with(Command::new("javac"), &["-proc:none", "-cp"]);
        javac.arg(self.cache.join("lib/*")).arg("-d").arg(to);
        install(with(javac, &[self.toolchain.sources().join(file)]));
    }

    fn install(&self, sources: &Path) {
        match self.toolchain {
            Toolchain::Kcat => {}
            Toolchain::Python | Toolchain::Quix | Toolchain::Schemathesis => {
                self.install_python(sources)
            }
            Toolchain::Java | Toolchain::Kafka => {
                let mut mvn = Command::new("mvn");
                mvn.args(["-q", "-B", MAVEN_COPY, "-f"])
                    .arg(sources.join("pom.xml"));
                mvn.arg(format!(
                    "-DoutputDirectory={}",
                    self.cache.join("lib").display()
                ));
                install(mvn);
            }
            Toolchain::Go | Toolchain::GoRecipe | Toolchain::Porcupine => {
                let mut go = Command::new("go");
                go.env("GOTOOLCHAIN", "local")
                    .env("GOFLAGS", "-mod=readonly");
                go.arg("build").arg("-o").arg(&self.cache).arg("./...");
                go.current_dir(sources);
                install(go);
            }
            Toolchain::Node => {
                fs::copy(
                    sources.join("package.json"),
                    self.cache.join("package.json"),
                )
                .expect("a copy in the cache");
                let mut npm = Command::new("npm");
                npm.args(["install", "--no-package-lock", "--no-audit", "--no-fund"]);
                npm.arg("--ignore-scripts").current_dir(&self.cache);
                install(npm);
            }
        }
    }

    fn install_python(&self, sources: &Path) {
        let venv = self.cache.join("venv");
        install(with(
            Command::new("python3"),
            &["-m".as_ref(), "venv".as_ref(), venv.as_os_str()],
        ));
        let mut pip = Command::new(venv.join("bin/pip"));
        pip.args([
            "install",
            "--quiet",
            "--disable-pip-version-check",
            "--only-binary=:all:",
        ]);
        pip.arg("-r").arg(sources.join("requirements.txt"));
        install(pip);
    }
}

/// Returns each client's pinned version, under the name that `docs/clients.md` uses. The version of
/// librdkafka comes from its Rust crate.
pub fn pinned_versions() -> Vec<(&'static str, String)> {
    let find = |file: PathBuf, before: &str, after: char| {
        let text = read(&file);
        let rest = text.split_once(before).map(|(_, rest)| rest);
        let version = rest.and_then(|rest| rest.split(after).next());
        let none = || panic!("{before:?} is not in {}", file.display());
        version.unwrap_or_else(none).trim().to_owned()
    };
    let lock = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../Cargo.lock");
    let crate_version = find(lock, "name = \"rdkafka-sys\"\nversion = \"", '"');
    let (_, librdkafka) = crate_version.split_once('+').expect("librdkafka's version");
    let python = |before| {
        find(
            Toolchain::Python.sources().join("requirements.txt"),
            before,
            '\n',
        )
    };
    let java = Toolchain::Java;
    let go = Toolchain::Go;
    let node = Toolchain::Node;
    let module = |before| find(go.sources().join("go.mod"), before, '\n');
    let jar = "<artifactId>kafka-clients</artifactId>\n      <version>";
    vec![
        ("librdkafka", librdkafka.to_owned()),
        ("confluent-kafka", python("confluent-kafka==")),
        ("kafka-python", python("kafka-python==")),
        ("aiokafka", python("aiokafka==")),
        ("Java", find(java.sources().join("pom.xml"), jar, '<')),
        ("franz-go", module("twmb/franz-go v")),
        ("kafka-go", module("segmentio/kafka-go v")),
        ("sarama", module("IBM/sarama v")),
        (
            "kafkajs",
            find(node.sources().join("package.json"), "\"kafkajs\": \"", '"'),
        ),
    ]
}

fn cache_root() -> PathBuf {
    if let Some(root) = env::var_os("QUORATE_INTEROP_CACHE") {
        return root.into();
    }
    let home = env::var_os("HOME").expect("HOME or QUORATE_INTEROP_CACHE");
    PathBuf::from(home).join(".cache/quorate-interop")
}

fn read(path: &Path) -> String {
    fs::read_to_string(path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

/// Appends `arguments` to `command` and returns it.
pub fn with<A: AsRef<OsStr>>(mut command: Command, arguments: &[A]) -> Command {
    command.args(arguments);
    command
}

fn try_run(tool: &str, arguments: &[&str]) -> Option<CommandResult> {
    Command::new(tool).args(arguments).output().ok()?; // no such program
    Some(run(with(Command::new(tool), arguments), "", WAIT_TIMEOUT))
}

fn require(tool: &str, arguments: &[&str], name: &str) {
    let found = try_run(tool, arguments).is_some_and(|finished| finished.status.success());
    assert!(found, "these tests need {name}: `{tool}` is not here");
}

/// Asserts that JDK 25 or later is installed. A JRE is not enough, since programs run from source.
fn require_java() {
    let finished = try_run("javac", &["-version"]);
    let version = finished.map(|finished| finished.stdout + &finished.stderr);
    let major = version.as_deref().and_then(|version| {
        version
            .trim()
            .strip_prefix("javac ")?
            .split('.')
            .next()?
            .parse::<u32>()
            .ok()
    });
    assert!(
        major.is_some_and(|major| major >= 25),
        "these tests need a JDK of 25 or later; javac says {version:?}"
    );
}

/// Installs kcat with apt-get if it is missing. Panics if that is not possible.
fn require_kcat() {
    if try_run("kcat", &["-V"]).is_some() {
        return;
    }
    let may_install = rustix::process::geteuid().is_root() && try_run("apt-get", &["-v"]).is_some();
    assert!(
        may_install,
        "these tests need kcat: install it (apt-get install kcat, as root)"
    );
    let apt_get = |arguments: &[&str]| {
        let mut command = with(
            Command::new("apt-get"),
            &["-q", "-o", "DPkg::Lock::Timeout=120"],
        );
        command
            .env("DEBIAN_FRONTEND", "noninteractive")
            .args(arguments);
        run(command, "", INSTALL_LIMIT)
    };
    let package = ["install", "-y", "--no-install-recommends", "kcat"];
    if !apt_get(&package).status.success() {
        apt_get(&["update"]).expect_success();
        apt_get(&package).expect_success();
    }
}

fn install(command: Command) {
    let what = format!("{command:?}");
    let finished = run(command, "", INSTALL_LIMIT);
    assert!(
        finished.status.success(),
        "{what} failed; a client is missing:\n{}{}",
        finished.stdout,
        finished.stderr
    );
}
