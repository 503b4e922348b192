//! Creates the client of a bucket from the `AWS_*` variables of the environment.
//!
//! The library ignores a setting that lacks its companion, and then stores unencrypted files or
//! logs in as somebody else. Such settings are completed or refused here.

use super::refusal::{describe, explain};
use super::retry::retry;
use super::transport::{Connector, READ_TIMEOUT};
use object_store::aws::{AmazonS3, AmazonS3Builder, AmazonS3ConfigKey};
use object_store::{Certificate, ClientOptions, RetryConfig};
use std::collections::BTreeMap;
use std::fs;

const ENCRYPTION: &str = "AWS_SERVER_SIDE_ENCRYPTION";

const SET_KEYS: &str =
    "Set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY. The files in ~/.aws are not read";

/// The `AWS_*` variables that are not empty.
struct Variables(BTreeMap<String, String>);

impl Variables {
    fn new(mut all: BTreeMap<String, String>) -> Self {
        all.retain(|name, value| {
            // A secret from a file often ends with a line break.
            *value = value.trim().to_owned();
            name.starts_with("AWS_") && !value.is_empty()
        });
        Self(all)
    }

    fn get(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(String::as_str)
    }

    fn has(&self, name: &str) -> bool {
        self.0.contains_key(name)
    }

    /// Makes sure that a key for encryption is used.
    fn complete_encryption(&mut self) -> Result<(), String> {
        if self.has("AWS_SSE_KMS_KEY_ID") && !self.has(ENCRYPTION) {
            self.0.insert(ENCRYPTION.to_owned(), "aws:kms".to_owned());
        }
        // This kind is not assumed, because it cannot read the files that were written without it.
        if self.has("AWS_SSE_CUSTOMER_KEY_BASE64") && self.get(ENCRYPTION) != Some("sse-c") {
            return Err(format!(
                "AWS_SSE_CUSTOMER_KEY_BASE64 encrypts nothing without {ENCRYPTION}=sse-c. Set \
                 that for a new archive, or remove the key"
            ));
        }
        Ok(())
    }

    /// Returns the variable that the library takes its credentials from, in its order, or `None`
    /// for the role of the machine.
    fn credential_source(&self) -> Result<Option<&'static str>, String> {
        let sources = [
            ("AWS_ACCESS_KEY_ID", Some("AWS_SECRET_ACCESS_KEY")),
            ("AWS_SECRET_ACCESS_KEY", Some("AWS_ACCESS_KEY_ID")),
            ("AWS_WEB_IDENTITY_TOKEN_FILE", Some("AWS_ROLE_ARN")),
            ("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI", None),
            (
                "AWS_CONTAINER_CREDENTIALS_FULL_URI",
                Some("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE"),
            ),
        ];
        let is_disabled = self.get("AWS_EC2_METADATA_DISABLED");
        match sources.into_iter().find(|(name, _)| self.has(name)) {
            Some((name, Some(companion))) if !self.has(companion) => {
                Err(format!("{name} needs {companion}. Set both or neither"))
            }
            Some((name, _)) => Ok(Some(name)),
            None if is_disabled.is_some_and(|value| value.eq_ignore_ascii_case("true")) => {
                Err(format!(
                    "there are no credentials, and AWS_EC2_METADATA_DISABLED rules out the role \
                     of the machine. {SET_KEYS}"
                ))
            }
            None => Ok(None),
        }
    }

    fn builder(&self) -> Result<AmazonS3Builder, String> {
        let no_retries = RetryConfig {
            max_retries: 0,
            ..RetryConfig::default()
        };
        let mut builder = AmazonS3Builder::new()
            .with_retry(no_retries)
            .with_http_connector(Connector)
            .with_client_options(self.client_options()?);
        // A later name wins, so AWS_REGION overrides AWS_DEFAULT_REGION.
        for (name, value) in &self.0 {
            let Ok(key) = name.to_ascii_lowercase().parse() else {
                continue;
            };
            if value.contains(char::is_control) {
                return Err(format!("{name} has more than one line. Correct it"));
            }
            if matches!(
                key,
                AmazonS3ConfigKey::Endpoint | AmazonS3ConfigKey::S3Endpoint
            ) {
                let is_plain = value.starts_with("http://");
                if !is_plain && !value.starts_with("https://") || value.contains(['@', ' ']) {
                    return Err(format!("{name} must look like https://HOST:PORT"));
                }
                if is_plain {
                    builder = builder.with_allow_http(true);
                }
            }
            builder = builder.with_config(key, value);
        }
        Ok(builder)
    }

    /// Returns options that trust `AWS_CA_BUNDLE`, and the system's CAs or else Mozilla's.
    fn client_options(&self) -> Result<ClientOptions, String> {
        let options = ClientOptions::new().with_timeout_disabled();
        let mut options = options.with_read_timeout(READ_TIMEOUT);
        let mut roots = Vec::new();
        if let Some(path) = self.get("AWS_CA_BUNDLE") {
            let pem = fs::read(path);
            let pem = pem.map_err(|error| format!("cannot read AWS_CA_BUNDLE, {path}: {error}"))?;
            roots = Certificate::from_pem_bundle(&pem).unwrap_or_default();
            if roots.is_empty() {
                return Err(format!("AWS_CA_BUNDLE, {path}, has no PEM certificate"));
            }
        }
        if rustls_native_certs::load_native_certs().certs.is_empty() {
            let built_in = webpki_root_certs::TLS_SERVER_ROOT_CERTS.iter();
            roots.extend(built_in.flat_map(|root| Certificate::from_der(root)));
            options = options.with_no_system_certificates(true);
        }
        let add = ClientOptions::with_root_certificate;
        Ok(roots.into_iter().fold(options, add))
    }
}

/// Returns a client that has credentials and a builder of more such clients, or a message for the
/// user.
pub(super) fn connect(
    bucket: &str,
    variables: BTreeMap<String, String>,
) -> Result<(AmazonS3Builder, AmazonS3), String> {
    let mut variables = Variables::new(variables);
    variables.complete_encryption()?;
    let source = variables.credential_source()?;
    let builder = variables.builder()?.with_bucket_name(bucket);
    let s3 = builder.clone().build();
    let s3 = s3.map_err(|error| format!("{}. Check the AWS_* variables", explain(&error)))?;
    if let Err(error) = retry(|| s3.credentials().get_credential()) {
        let cause = describe(&error);
        return Err(match source {
            Some(name) => format!("the role that {name} stands for gives no credentials: {cause}"),
            None => format!(
                "there are no credentials, and the machine has no role ({cause}). {SET_KEYS}"
            ),
        });
    }
    Ok((builder.with_credentials(s3.credentials().clone()), s3))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Parses assignments. These tests build no client, so they send no request.
    fn variables(text: &str) -> Variables {
        let pairs = text.split(' ').filter_map(|word| word.split_once('='));
        let pairs = pairs.map(|(name, value)| (format!("AWS_{name}"), value.to_owned()));
        Variables::new(pairs.collect())
    }

    #[test]
    fn role_of_the_machine_is_used_only_if_nothing_else_was_meant() {
        let source = |text| variables(text).credential_source();
        assert_eq!(
            source("ACCESS_KEY_ID= EC2_METADATA_DISABLED=false"),
            Ok(None)
        );
        let keys = "ACCESS_KEY_ID=a SECRET_ACCESS_KEY=b CONTAINER_CREDENTIALS_FULL_URI=c";
        assert_eq!(source(keys), Ok(Some("AWS_ACCESS_KEY_ID")));
        for (text, named) in [
            ("CONTAINER_CREDENTIALS_FULL_URI=a", "TOKEN_FILE"),
            ("WEB_IDENTITY_TOKEN_FILE=a", "AWS_ROLE_ARN"),
            ("SECRET_ACCESS_KEY=a", "AWS_ACCESS_KEY_ID"),
            ("EC2_METADATA_DISABLED=True", "no credentials"),
        ] {
            assert!(source(text).unwrap_err().contains(named), "{text}");
        }
    }

    #[test]
    fn key_for_encryption_is_used_or_refused() {
        let kind = |text| {
            let mut variables = variables(text);
            variables.complete_encryption().ok()?;
            Some(variables.get(ENCRYPTION).unwrap_or_default().to_owned())
        };
        assert_eq!(kind("").unwrap(), "");
        assert_eq!(kind("SSE_KMS_KEY_ID=a").unwrap(), "aws:kms");
        let chosen = kind("SSE_KMS_KEY_ID=a SERVER_SIDE_ENCRYPTION=aws:kms:dsse");
        assert_eq!(chosen.unwrap(), "aws:kms:dsse");
        assert_eq!(kind("SSE_CUSTOMER_KEY_BASE64=a"), None);
        assert!(kind("SSE_CUSTOMER_KEY_BASE64=a SERVER_SIDE_ENCRYPTION=sse-c").is_some());
    }
}
