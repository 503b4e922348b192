//! The TLS and login flags that subcommands use to connect to a server.

use super::client::Client;
use crate::api::error::Error;
use crate::tls::Files;
use clap::Args;

#[derive(Args, Clone)]
pub struct Access {
    /// The CA certificate that verifies the servers, for https
    #[arg(long, value_name = "FILE")]
    cacert: Option<String>,
    /// The certificate of this client
    #[arg(long, value_name = "FILE", requires = "key")]
    cert: Option<String>,
    /// The private key of the client certificate
    #[arg(long, value_name = "FILE", requires = "cert")]
    key: Option<String>,
    /// Log in as a user with the role root. Default: $ETCDCTL_USER
    #[arg(long, value_name = "NAME:PASSWORD")]
    user: Option<String>,
}

/// Quotes `text` as a single shell argument, if necessary.
fn shell_quote(text: &str) -> String {
    let is_plain = |one: char| one.is_ascii_alphanumeric() || "/.:_-".contains(one);
    if text.chars().all(is_plain) {
        text.to_owned()
    } else {
        format!("'{}'", text.replace('\'', r"'\''"))
    }
}

impl Access {
    fn user(&self) -> Option<String> {
        let user = self.user.clone().or(std::env::var("ETCDCTL_USER").ok());
        user.filter(|user| !user.is_empty())
    }

    /// Connects to `url`, and logs in if a user is configured and the server has authentication
    /// enabled.
    pub async fn connect(&self, url: &str) -> Result<Client, String> {
        let [cert, key, authority] =
            [&self.cert, &self.key, &self.cacert].map(|path| path.clone().unwrap_or_default());
        let files = Files {
            cert,
            key,
            authority,
            ..Files::default()
        };
        let mut client = (Client::connect(url, &files).await)
            .map_err(|error| format!("cannot connect to {url}: {error}"))?;
        if let Some(user) = self.user()
            && let Err(error) = client.log_in_with_auto_renewal(&user).await
            && error != Error::NO_AUTH
        {
            return Err(format!("cannot log in at {url}: {error}"));
        }
        Ok(client)
    }

    /// Returns an `etcdctl` command prefix that connects to `url` with the same credentials. The
    /// password is omitted, so that etcdctl prompts for it.
    pub fn etcdctl_command_prefix(&self, url: &str) -> String {
        let name = self.user.as_ref().and_then(|user| user.split(':').next());
        let flags = [
            ("endpoints", Some(url)),
            ("cacert", self.cacert.as_deref()),
            ("cert", self.cert.as_deref()),
            ("key", self.key.as_deref()),
            ("user", name),
        ];
        let flags = (flags.into_iter())
            .filter_map(|(flag, value)| Some(format!(" --{flag} {}", shell_quote(value?))));
        format!("etcdctl{}", flags.collect::<String>())
    }
}

/// Formats a server error, adding a hint about `--user` if logging in would help.
pub fn format_error_with_login_hint(error: &Error) -> String {
    if [Error::NO_LOGIN, Error::DENIED].contains(error) {
        format!("{error}. Pass a user with the root role in --user")
    } else {
        error.to_string()
    }
}
