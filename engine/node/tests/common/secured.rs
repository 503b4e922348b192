//! Voters with encrypted listeners beside a plain one, which the harness uses.

use super::{Door, QUORATE, TestResult, run, s, scratch_dir, voters};
use quorate_security::ClientSecurity;
use quorate_testbed::{Voters, VotersBuilder};
use std::fs;
use std::path::PathBuf;
use std::process::Command;
use tempfile::TempDir;

/// The user of all clients, and its password.
pub const USER: &str = "alice";
pub const PASSWORD: &str = "alice's secret";

/// How a client gets in.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Way {
    /// By a login with this mechanism, over TLS.
    Login(&'static str),
    /// By a certificate.
    Certificate,
}

impl Way {
    /// The listener for it.
    pub fn listener(self) -> &'static str {
        match self {
            Self::Login(_) => "SECURE",
            Self::Certificate => "MUTUAL",
        }
    }
}

/// The voters, and the files of their clients.
pub struct Secured {
    pub voters: Voters,
    dir: TempDir,
}

/// What all nodes have. The harness comes without a name.
const SETTINGS: &str = "\
listener.security.protocol.map=CLIENT:PLAINTEXT,CONTROLLER:SSL,SECURE:SASL_SSL,MUTUAL:SSL
listener.name.controller.ssl.client.auth=required
listener.name.mutual.ssl.client.auth=required
ssl.principal.mapping.rules=RULE:^CN=([^,]*).*$/$1/
sasl.enabled.mechanisms=SCRAM-SHA-256,SCRAM-SHA-512,PLAIN
authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
super.users=User:localhost;User:ANONYMOUS
";

impl Secured {
    /// Starts so many voters. The user may use the topic and describe the quorum.
    pub fn start(count: u16) -> TestResult<Self> {
        Self::of(voters(count))
    }

    /// Starts these.
    pub fn of(voters: VotersBuilder) -> TestResult<Self> {
        let mut secured = Self::format(voters)?;
        secured.voters.start_all()?;
        Ok(secured)
    }

    /// Sets these up, and starts none.
    pub fn format(voters: VotersBuilder) -> TestResult<Self> {
        let dir = scratch_dir();
        let file = |name: &str| dir.path().join(name);
        let mut certs = Command::new(QUORATE);
        certs.args([
            "certs",
            "--node",
            "localhost,127.0.0.1",
            "--client",
            USER,
            "--dir",
        ]);
        certs.arg(dir.path());
        run(certs, "", s(20)).expect_success();
        let mut add = Command::new(QUORATE);
        add.args(["user", "add", USER, "--file"])
            .arg(file("users.txt"));
        run(add, &format!("{PASSWORD}\n"), s(20)).expect_success();
        let stores = format!(
            "ssl.keystore.location={}\nssl.truststore.location={}",
            file("localhost.pem").display(),
            file("ca.pem").display()
        );
        let mut voters = voters.setting(SETTINGS).setting(stores).format()?;
        for id in voters.ids().collect::<Vec<_>>() {
            let listener = |name| format!("{name}://{}", voters.listener(id, name));
            let free = |name, number| format!("{name}://127.0.0.1:{}", voters.free_port(number));
            let listeners = [
                listener("CLIENT"),
                listener("CONTROLLER"),
                free("SECURE", id as u16),
                free("MUTUAL", id as u16 + 3),
            ];
            voters.set(id, &format!("listeners={}", listeners.join(",")))?;
            fs::copy(file("users.txt"), voters.data_dir(id).join("users.txt"))?;
            let rules = format!("allow ALL topic * User:{USER}\nallow DESCRIBE cluster * {USER}\n");
            fs::write(voters.data_dir(id).join("acls.txt"), rules)?;
        }
        Ok(Self { voters, dir })
    }

    /// Moves the users and rules into the log.
    pub fn switch(&self) {
        let mut switch = Command::new(QUORATE);
        switch.args([
            "security",
            "switch",
            "--bootstrap-server",
            &self.voters.bootstrap(),
        ]);
        run(switch, "", s(60)).expect_success();
    }

    /// A file that `quorate certs` made, or one beside it.
    pub fn file(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    /// Where clients that come this way find the voters.
    pub fn bootstrap(&self, way: Way) -> String {
        let addresses = self
            .voters
            .ids()
            .map(|id| self.voters.listener(id, way.listener()));
        addresses.collect::<Vec<_>>().join(",")
    }

    /// The listener of the first voter for clients with a certificate.
    pub fn door(&self) -> TestResult<Door> {
        Ok(Door {
            address: self.voters.listener(1, Way::Certificate.listener()),
            security: Some(self.security(Way::Certificate)?),
        })
    }

    /// The settings of a client, as Kafka's clients take them.
    pub fn settings(&self, way: Way) -> String {
        let ca = self.file("ca.pem");
        let trust = format!(
            "ssl.truststore.type=PEM\nssl.truststore.location={}\n",
            ca.display()
        );
        trust
            + &match way {
                Way::Login(mechanism) => {
                    let module = match mechanism {
                        "PLAIN" => "plain.PlainLoginModule",
                        _ => "scram.ScramLoginModule",
                    };
                    let login = format!("username=\"{USER}\" password=\"{PASSWORD}\"");
                    format!(
                        "security.protocol=SASL_SSL\nsasl.mechanism={mechanism}\n\
                         sasl.jaas.config=org.apache.kafka.common.security.{module} required \
                         {login};\n"
                    )
                }
                Way::Certificate => format!(
                    "security.protocol=SSL\nssl.keystore.type=PEM\nssl.keystore.location={}\n",
                    self.file(&format!("{USER}.pem")).display()
                ),
            }
    }

    /// A file with these settings.
    pub fn settings_file(&self, way: Way) -> TestResult<PathBuf> {
        let path = self.file(&format!("{way:?}.properties").replace(['(', ')', '"'], "-"));
        fs::write(&path, self.settings(way))?;
        Ok(path)
    }

    /// The same for the programs of `tests/interop`.
    pub fn environment(&self, way: Way) -> TestResult<Vec<(&'static str, String)>> {
        let path = |name: &str| self.file(name).display().to_string();
        let settings = self.settings_file(way)?.display().to_string();
        let mut all = vec![
            ("QUORATE_CA", path("ca.pem")),
            ("QUORATE_SETTINGS", settings),
        ];
        match way {
            Way::Certificate => all.push(("QUORATE_CERT", path(&format!("{USER}.pem")))),
            Way::Login(_) => {
                all.push(("QUORATE_USER", USER.to_owned()));
                all.push(("QUORATE_PASSWORD", PASSWORD.to_owned()));
            }
        }
        Ok(all)
    }

    /// The same for the client library.
    pub fn security(&self, way: Way) -> TestResult<ClientSecurity> {
        Ok(ClientSecurity::from_file(&self.settings_file(way)?)?)
    }

    /// A command of a client that comes this way.
    pub fn client(&self, way: Way, arguments: &[&str]) -> TestResult<Command> {
        let mut command = Command::new(QUORATE);
        command
            .args(arguments)
            .args(["--bootstrap-server", &self.bootstrap(way)]);
        command
            .arg("--command-config")
            .arg(self.settings_file(way)?);
        Ok(command)
    }
}
