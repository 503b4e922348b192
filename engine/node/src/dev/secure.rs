//! Generates the certificates, user and client settings for `quorate dev --secure`.

use super::DevError;
use super::certs::Authority;
use quorate_security::{Change, ClientSecurity, Credential, Hash, UserChange, change_file, random};
use std::fs;
use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

/// The name of the generated super user.
const SUPER_USER_NAME: &str = "dev";
/// The common name of the certificate that all voters share.
const NODE_CERT_NAME: &str = "node";
/// The validity period of the voters' certificate, in days.
const CERT_VALIDITY_DAYS: u64 = 825;

/// Returns the certificate directory of the quorum in `dir`.
pub(super) fn certs_dir(dir: &Path) -> PathBuf {
    dir.join("certs")
}

/// Returns the path of the quorum's `client.properties`.
pub(super) fn client_config_path(dir: &Path) -> PathBuf {
    certs_dir(dir).join("client.properties")
}

/// Loads the client security settings of the quorum in `dir`, defaulting to plaintext.
pub(super) fn load_client_security(dir: &Path) -> Result<ClientSecurity, DevError> {
    let path = client_config_path(dir);
    if path.exists() {
        ClientSecurity::from_file(&path)
            .map_err(|error| DevError::io("use", path)(std::io::Error::other(error)))
    } else {
        Ok(ClientSecurity::default())
    }
}

/// Returns the security settings to append to each voter's configuration.
pub(super) fn security_properties(dir: &Path) -> String {
    let certs = certs_dir(dir).display().to_string().replace('\\', "\\\\");
    format!(
        "listener.security.protocol.map=CLIENT:SASL_SSL,CONTROLLER:SSL\n\
         listener.name.controller.ssl.client.auth=required\n\
         ssl.keystore.location={certs}/{NODE_CERT_NAME}.pem\n\
         ssl.truststore.location={certs}/ca.pem\n\
         ssl.principal.mapping.rules=RULE:^CN=([^,]*).*$/$1/\n\
         authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer\n\
         super.users=User:{NODE_CERT_NAME};User:{SUPER_USER_NAME}\n"
    )
}

/// Returns the settings with which a voter logs in on behalf of its HTTP callers, or `None` if the
/// client settings no longer have a login.
pub(super) fn node_login_properties(dir: &Path) -> Option<String> {
    let text = fs::read_to_string(client_config_path(dir)).ok()?;
    let login = text
        .lines()
        .find(|it| it.starts_with("sasl.jaas.config="))?;
    Some(format!(
        "sasl.mechanism.controller.protocol=SCRAM-SHA-256\n\
         listener.name.client.scram-sha-256.{login}\n"
    ))
}

/// Creates the certificates, the user and the client settings of a new quorum.
pub(super) fn create_security_files(dir: &Path, now_s: u64) -> Result<(), DevError> {
    let certs = certs_dir(dir);
    let authority = Authority::open(&certs, now_s)?;
    let hosts = ["localhost", "127.0.0.1", "::1"].map(str::to_owned);
    authority.issue(NODE_CERT_NAME, &hosts, CERT_VALIDITY_DAYS)?;
    let password = data_encoding::HEXLOWER.encode(&random::<16>());
    let hash = Hash::Sha256;
    let credential = Credential::of_password(hash, &password);
    let user = UserChange::Set(SUPER_USER_NAME.to_owned(), hash, credential);
    let users = certs.join("users.txt");
    let failed = |path: &Path| {
        let path = path.to_owned();
        move |error| DevError::io("write", path)(std::io::Error::other(error))
    };
    change_file(&users, &Change::Users(vec![user])).map_err(failed(&users))?;
    let ca = authority.path();
    let path = client_config_path(dir);
    let text = format!(
        "security.protocol=SASL_SSL\n\
         ssl.truststore.type=PEM\n\
         ssl.truststore.location={}\n\
         sasl.mechanism=SCRAM-SHA-256\n\
         sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required \
         username=\"{SUPER_USER_NAME}\" password=\"{password}\";\n",
        ca.display().to_string().replace('\\', "\\\\")
    );
    let mut options = fs::File::options();
    options.write(true).create(true).truncate(true).mode(0o600);
    let written = (options.open(&path)).and_then(|mut file| file.write_all(text.as_bytes()));
    written.map_err(DevError::io("write", &path))
}

/// Copies the initial users file into a voter's directory.
pub(super) fn install_users(dir: &Path, voter_dir: &Path) -> Result<(), DevError> {
    let users = voter_dir.join("users.txt");
    fs::copy(certs_dir(dir).join("users.txt"), &users)
        .map(drop)
        .map_err(DevError::io("write", users))
}
