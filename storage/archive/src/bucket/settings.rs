//! Creates the client of a bucket from the `AWS_*` variables of the environment.

use super::refusal::explain;
use object_store::aws::{AmazonS3, AmazonS3Builder, AmazonS3ConfigKey};
use object_store::{BackoffConfig, Certificate, ClientOptions, RetryConfig};
use std::time::Duration;
use std::{env, fs};

/// How long a request may wait for its response, or for the next bytes of that. A whole download
/// has no limit, because files can have any size.
const READ_TIMEOUT: Duration = Duration::from_secs(120);
const RETRIES_MAX: usize = 6;
/// A retry reuses the signature of its request, which is valid for 15 minutes.
const RETRY_TIMEOUT: Duration = Duration::from_secs(300);
const FIRST_BACKOFF: Duration = Duration::from_millis(250);

const NO_CREDENTIALS: &str = "there are no credentials, and the machine has no role. Set \
    AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY. The files in ~/.aws are not read";

/// Returns a variable without the line break that a secret from a file often ends with. An empty
/// variable counts as unset.
fn variable(name: &str) -> Option<String> {
    let value = env::var(name).ok()?.trim().to_owned();
    (!value.is_empty()).then_some(value)
}

/// Returns a client that has credentials, or a message for the user.
pub(super) async fn connect(bucket: &str) -> Result<AmazonS3, String> {
    let retry = RetryConfig {
        backoff: BackoffConfig {
            init_backoff: FIRST_BACKOFF,
            ..BackoffConfig::default()
        },
        max_retries: RETRIES_MAX,
        retry_timeout: RETRY_TIMEOUT,
    };
    let builder = AmazonS3Builder::new().with_retry(retry);
    let mut builder = builder.with_client_options(client_options()?);
    let mut names = Vec::from_iter(env::vars_os().flat_map(|(name, _)| name.into_string()));
    // A later name wins, so AWS_REGION overrides AWS_DEFAULT_REGION.
    names.sort_unstable();
    for name in names.iter().filter(|name| name.starts_with("AWS_")) {
        let (Ok(key), Some(value)) = (name.to_ascii_lowercase().parse(), variable(name)) else {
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
    let s3 = builder.with_bucket_name(bucket).build();
    let s3 = s3.map_err(|error| format!("{}. Check the AWS_* variables", explain(&error)))?;
    match s3.credentials().get_credential().await {
        Ok(_) => Ok(s3),
        Err(error) if variable("AWS_ROLE_ARN").is_some() => Err(format!(
            "the role in AWS_ROLE_ARN gives no credentials: {}",
            explain(&error)
        )),
        Err(_) => Err(NO_CREDENTIALS.to_owned()),
    }
}

/// Returns options that trust `AWS_CA_BUNDLE`, and the system's CAs or else Mozilla's.
fn client_options() -> Result<ClientOptions, String> {
    let options = ClientOptions::new().with_timeout_disabled();
    let mut options = options.with_read_timeout(READ_TIMEOUT);
    let mut roots = Vec::new();
    if let Some(path) = variable("AWS_CA_BUNDLE") {
        let pem = fs::read(&path);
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
