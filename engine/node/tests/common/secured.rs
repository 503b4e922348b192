//! Voters with TLS and SASL listeners, plus a plaintext listener for the harness.
//!
//! They are always fixed voters that run `quorate format` and `quorate server`, because their users
//! and ACL rules start out in files.

use super::{Door, FailureDetection, QUORATE, TestResult, WAIT_TIMEOUT, run, scratch_dir, voters};
use quorate_security::ClientSecurity;
use quorate_testbed::{Voters, VotersBuilder};
use std::fs;
use std::path::PathBuf;
use std::process::Command;
use tempfile::TempDir;

/// The user name with which all clients authenticate.
pub const USER: &str = "alice";
pub const PASSWORD: &str = "alice's secret";

/// A client's authentication method.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AuthMethod {
    /// SASL over TLS, with the given mechanism.
    Login(&'static str),
    /// Mutual TLS with a client certificate.
    Certificate,
}

impl AuthMethod {
    /// Returns the name of the listener that accepts this authentication method.
    pub fn listener(self) -> &'static str {
        match self {
            Self::Login(_) => "SECURE",
            Self::Certificate => "MUTUAL",
        }
    }
}

/// A secured quorum, together with the certificates and settings files of its clients.
pub struct Secured {
    pub voters: Voters,
    dir: TempDir,
}

/// The security settings of every node. The harness connects as the anonymous super user.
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
    /// Starts `count` secured voters. [`USER`] may use the topic and describe the quorum.
    pub fn start(count: u16) -> TestResult<Self> {
        Self::of(voters(count))
    }

    /// Starts `count` secured voters that keep their users and ACL rules in the log.
    pub fn with_access_in_log(count: u16) -> TestResult<Self> {
        let secured = Self::of(voters(count).failure_detection(FailureDetection::Fixed))?;
        secured.switch();
        Ok(secured)
    }

    /// Adds the security settings to `voters` and starts them.
    pub fn of(voters: VotersBuilder) -> TestResult<Self> {
        let mut secured = Self::format(voters)?;
        secured.voters.start_all()?;
        Ok(secured)
    }

    /// Adds the security settings to `voters` and formats their directories, without starting them.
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
        run(certs, "", WAIT_TIMEOUT).expect_success();
        let mut add = Command::new(QUORATE);
        add.args(["user", "add", USER, "--file"])
            .arg(file("users.txt"));
        run(add, &format!("{PASSWORD}\n"), WAIT_TIMEOUT).expect_success();
        let stores = format!(
            "ssl.keystore.location={}\nssl.truststore.location={}",
            file("localhost.pem").display(),
            file("ca.pem").display()
        );
        let mut voters = voters
            .preformatted_static_voters()
            .setting(SETTINGS)
            .setting(stores)
            .format()?;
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

    /// Moves the users and ACL rules from their files into the log.
    pub fn switch(&self) {
        let mut switch = Command::new(QUORATE);
        switch.args([
            "security",
            "switch",
            "--bootstrap-server",
            &self.voters.bootstrap(),
        ]);
        run(switch, "", WAIT_TIMEOUT).expect_success();
    }

    /// Returns the path of a file in the directory that holds the certificates.
    pub fn file(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    /// Returns the bootstrap servers for clients with the given authentication method.
    pub fn bootstrap(&self, way: AuthMethod) -> String {
        let addresses = self
            .voters
            .ids()
            .map(|id| self.voters.listener(id, way.listener()));
        addresses.collect::<Vec<_>>().join(",")
    }

    /// Returns the mutual TLS listener of voter 1, with the client settings for it.
    pub fn door(&self) -> TestResult<Door> {
        Ok(Door {
            address: self.voters.listener(1, AuthMethod::Certificate.listener()),
            security: Some(self.security(AuthMethod::Certificate)?),
        })
    }

    /// Returns a client's security settings in Kafka's properties format.
    pub fn settings(&self, way: AuthMethod) -> String {
        let ca = self.file("ca.pem");
        let trust = format!(
            "ssl.truststore.type=PEM\nssl.truststore.location={}\n",
            ca.display()
        );
        trust
            + &match way {
                AuthMethod::Login(mechanism) => {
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
                AuthMethod::Certificate => format!(
                    "security.protocol=SSL\nssl.keystore.type=PEM\nssl.keystore.location={}\n",
                    self.file(&format!("{USER}.pem")).display()
                ),
            }
    }

    /// Writes [`Self::settings`] to a file and returns its path.
    pub fn settings_file(&self, way: AuthMethod) -> TestResult<PathBuf> {
        let path = self.file(&format!("{way:?}.properties").replace(['(', ')', '"'], "-"));
        fs::write(&path, self.settings(way))?;
        Ok(path)
    }

    /// Returns the security settings as environment variables for the clients in `tests/interop`.
    pub fn environment(&self, way: AuthMethod) -> TestResult<Vec<(&'static str, String)>> {
        let path = |name: &str| self.file(name).display().to_string();
        let settings = self.settings_file(way)?.display().to_string();
        let mut all = vec![
            ("QUORATE_CA", path("ca.pem")),
            ("QUORATE_SETTINGS", settings),
        ];
        match way {
            AuthMethod::Certificate => all.push(("QUORATE_CERT", path(&format!("{USER}.pem")))),
            AuthMethod::Login(_) => {
                all.push(("QUORATE_USER", USER.to_owned()));
                all.push(("QUORATE_PASSWORD", PASSWORD.to_owned()));
            }
        }
        Ok(all)
    }

    /// Returns the security settings for `quorate_client`.
    pub fn security(&self, way: AuthMethod) -> TestResult<ClientSecurity> {
        Ok(ClientSecurity::from_file(&self.settings_file(way)?)?)
    }

    /// Builds a `quorate` client command that uses the given authentication method.
    pub fn client(&self, way: AuthMethod, arguments: &[&str]) -> TestResult<Command> {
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
