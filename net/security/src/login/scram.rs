//! SCRAM (RFC 5802, RFC 7677): mutual authentication that never sends the password.
//!
//! ```text
//! client -> server   user name, client nonce
//! server -> client   combined nonce, salt, iteration count
//! client -> server   proof derived from the salted password
//! server -> client   server signature
//! ```
//!
//! The server stores only a [`Credential`]. Unknown users get a stable decoy credential, so the
//! exchange does not reveal which users exist.

use crate::SecurityError;
use aws_lc_rs::{constant_time, digest, hmac, pbkdf2};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use std::fmt;
use std::num::NonZeroU32;

/// The default and minimum PBKDF2 iteration count, as in Kafka.
pub const ITERATIONS: u32 = 4096;

/// The maximum PBKDF2 iteration count. Higher counts would keep a client hashing for seconds.
const PBKDF2_ITERATIONS_MAX: u32 = 1_000_000;

const SALT_BYTES: usize = 20;
const NONCE_BYTES: usize = 24;

/// The hash function of a SCRAM mechanism.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Hash {
    /// SCRAM-SHA-256
    Sha256,
    /// SCRAM-SHA-512
    Sha512,
}

impl Hash {
    /// All supported hash functions.
    pub const ALL: [Self; 2] = [Self::Sha256, Self::Sha512];

    /// Returns the name of the SCRAM mechanism that uses this hash.
    #[must_use]
    pub fn mechanism(self) -> &'static str {
        match self {
            Self::Sha256 => "SCRAM-SHA-256",
            Self::Sha512 => "SCRAM-SHA-512",
        }
    }

    /// Returns the mechanism's code in the Kafka protocol.
    #[must_use]
    pub fn code(self) -> i8 {
        match self {
            Self::Sha256 => 1,
            Self::Sha512 => 2,
        }
    }

    fn hmac(self, key: &[u8], message: &[u8]) -> Vec<u8> {
        let algorithm = match self {
            Self::Sha256 => hmac::HMAC_SHA256,
            Self::Sha512 => hmac::HMAC_SHA512,
        };
        let tag = hmac::sign(&hmac::Key::new(algorithm, key), message);
        tag.as_ref().to_vec()
    }

    fn digest(self, message: &[u8]) -> Vec<u8> {
        let algorithm = match self {
            Self::Sha256 => &digest::SHA256,
            Self::Sha512 => &digest::SHA512,
        };
        digest::digest(algorithm, message).as_ref().to_vec()
    }

    /// Derives the salted password with PBKDF2.
    #[must_use]
    pub fn salted(self, password: &str, salt: &[u8], iterations: u32) -> Vec<u8> {
        let (algorithm, length) = match self {
            Self::Sha256 => (pbkdf2::PBKDF2_HMAC_SHA256, 32),
            Self::Sha512 => (pbkdf2::PBKDF2_HMAC_SHA512, 64),
        };
        let iterations = NonZeroU32::new(iterations).unwrap_or(NonZeroU32::MIN);
        let mut salted = vec![0; length];
        pbkdf2::derive(
            algorithm,
            iterations,
            salt,
            password.as_bytes(),
            &mut salted,
        );
        salted
    }
}

/// Returns `N` random bytes from the operating system.
#[must_use]
pub fn random<const N: usize>() -> [u8; N] {
    let mut bytes = [0; N];
    getrandom::fill(&mut bytes).expect("the system has random numbers");
    bytes
}

/// The SCRAM verifier that a server stores for a password. It is not sufficient to log in.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Credential {
    salt: Vec<u8>,
    stored_key: Vec<u8>,
    server_key: Vec<u8>,
    iterations: u32,
}

impl fmt::Debug for Credential {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Credential(hidden)")
    }
}

/// Formats the credential in Kafka's storage format.
impl fmt::Display for Credential {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "salt={},stored_key={},server_key={},iterations={}",
            STANDARD.encode(&self.salt),
            STANDARD.encode(&self.stored_key),
            STANDARD.encode(&self.server_key),
            self.iterations
        )
    }
}

impl Credential {
    /// Derives a credential from a password, with a random salt.
    #[must_use]
    pub fn of_password(hash: Hash, password: &str) -> Self {
        let salt = random::<SALT_BYTES>();
        let salted = hash.salted(password, &salt, ITERATIONS);
        Self::of_salted(hash, &salted, &salt, ITERATIONS)
    }

    /// Derives a credential from an already salted password.
    #[must_use]
    pub fn of_salted(hash: Hash, salted: &[u8], salt: &[u8], iterations: u32) -> Self {
        Self {
            salt: salt.to_vec(),
            stored_key: hash.digest(&hash.hmac(salted, b"Client Key")),
            server_key: hash.hmac(salted, b"Server Key"),
            iterations,
        }
    }

    /// Creates a decoy credential for an unknown user, to prevent user enumeration. It has the salt
    /// length and iteration count of `model`, and is identical on all nodes that share `secret`.
    pub(crate) fn decoy_for_unknown_user(secret: &[u8], name: &str, model: Option<&Self>) -> Self {
        let (model_salt, iterations) = match model {
            Some(model) => (&model.salt[..], model.iterations),
            None => (&[0; SALT_BYTES][..], ITERATIONS),
        };
        let mut salt = Hash::Sha512.hmac(secret, &[model_salt, name.as_bytes()].concat());
        salt.truncate(model_salt.len());
        Self {
            salt,
            stored_key: Vec::new(),
            server_key: Vec::new(),
            iterations,
        }
    }

    /// Creates a credential for a random password, with the same salt length and iteration count as
    /// `self`.
    pub(crate) fn random_decoy(&self, hash: Hash) -> Self {
        let salt = random::<64>();
        let salt = &salt[..self.salt.len().min(salt.len())];
        Self::of_salted(hash, &random::<32>(), salt, self.iterations)
    }

    /// Derives a secret and a pseudorandom number for `name`. All nodes with this credential get
    /// the same result.
    pub(crate) fn derive_decoy_seed(&self, name: &str) -> (Vec<u8>, usize) {
        let secret = Hash::Sha256.hmac(&self.stored_key, name.as_bytes());
        let number = u32::from_be_bytes(*secret.first_chunk().expect("it has 32 bytes"));
        (secret, number as usize)
    }

    /// Parses the [`fmt::Display`] format, with the fields in any order.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let part = |name: &str| {
            let mut parts = text.split(',');
            parts.find_map(|part| part.trim().strip_prefix(name)?.strip_prefix('='))
        };
        let bytes = |name| STANDARD.decode(part(name)?).ok();
        let iterations = part("iterations")?.parse().ok()?;
        Some(Self {
            salt: bytes("salt")?,
            stored_key: bytes("stored_key")?,
            server_key: bytes("server_key")?,
            iterations,
        })
        .filter(|one| (1..=PBKDF2_ITERATIONS_MAX).contains(&one.iterations))
    }

    /// Returns the salt, which is random and therefore also identifies the credential.
    pub(crate) fn salt(&self) -> &[u8] {
        &self.salt
    }

    /// Returns the PBKDF2 iteration count.
    #[must_use]
    pub fn iterations(&self) -> u32 {
        self.iterations
    }

    /// Returns whether `password` matches this credential.
    #[must_use]
    pub fn fits(&self, hash: Hash, password: &str) -> bool {
        let salted = hash.salted(password, &self.salt, self.iterations);
        let own = Self::of_salted(hash, &salted, &self.salt, self.iterations);
        constant_time_eq(&own.stored_key, &self.stored_key)
    }
}

fn constant_time_eq(a: &[u8], b: &[u8]) -> bool {
    constant_time::verify_slices_are_equal(a, b).is_ok()
}

fn malformed_message_error() -> SecurityError {
    SecurityError::new("a SASL message is not valid")
}

/// Returns the value of the attribute `name` in a SCRAM message.
fn attribute_value(message: &str, name: char) -> Result<&str, SecurityError> {
    let mut fields = message.split(',');
    let found = fields.find_map(|field| field.strip_prefix(name)?.strip_prefix('='));
    found.ok_or_else(malformed_message_error)
}

fn decode_base64_attribute(message: &str, name: char) -> Result<Vec<u8>, SecurityError> {
    STANDARD
        .decode(attribute_value(message, name)?)
        .map_err(|_| malformed_message_error())
}

/// Decodes a SCRAM message. The reserved attribute `m` must fail the login (RFC 5802, section 5.1).
fn decode_message(message: &[u8]) -> Result<&str, SecurityError> {
    let text = std::str::from_utf8(message).map_err(|_| malformed_message_error())?;
    if text.split(',').any(|field| field.starts_with("m=")) {
        return Err(SecurityError::new(
            "the other side requires a SCRAM extension (m=), and none is supported",
        ));
    }
    Ok(text)
}

fn random_nonce() -> String {
    STANDARD.encode(random::<NONCE_BYTES>())
}

fn xor(a: &[u8], b: &[u8]) -> Vec<u8> {
    a.iter().zip(b).map(|(a, b)| a ^ b).collect()
}

/// The server's SCRAM state after the client-first message.
pub(crate) struct ServerExchange {
    hash: Hash,
    pub(crate) user: String,
    credential: Credential,
    client_nonce: String,
    nonce: String,
    /// The base64-encoded GS2 header, such as `n,,`.
    gs2_header_base64: String,
    /// The client-first-bare and server-first messages, which start the signed `AuthMessage`.
    auth_message_prefix: String,
}

impl ServerExchange {
    /// Processes the client-first message and returns the server-first message.
    pub(crate) fn begin(
        hash: Hash,
        first: &[u8],
        find: impl FnOnce(&str) -> Credential,
    ) -> Result<(Self, Vec<u8>), SecurityError> {
        let first = decode_message(first)?;
        let mut parts = first.splitn(3, ',');
        let flag = parts.next();
        let authzid = parts.next();
        let bare = parts.next();
        let (Some("n" | "y"), Some(authzid), Some(bare)) = (flag, authzid, bare) else {
            return Err(malformed_message_error());
        };
        let user = unescape_user_name(attribute_value(bare, 'n')?)?;
        let other = authzid
            .strip_prefix("a=")
            .map(unescape_user_name)
            .transpose()?;
        if other.is_some_and(|other| other != user) {
            return Err(SecurityError::new("a user cannot log in as another user"));
        }
        let client_nonce = attribute_value(bare, 'r')?.to_owned();
        let nonce = format!("{client_nonce}{}", random_nonce());
        let credential = find(&user);
        let salt = STANDARD.encode(&credential.salt);
        let response = format!("r={nonce},s={salt},i={}", credential.iterations);
        let gs2_header_base64 = STANDARD.encode(&first[..first.len() - bare.len()]);
        let exchange = Self {
            hash,
            user,
            credential,
            client_nonce,
            nonce,
            gs2_header_base64,
            auth_message_prefix: format!("{bare},{response}"),
        };
        Ok((exchange, response.into_bytes()))
    }

    /// Verifies the client-final message. Returns the server-final message, or `None` for a wrong
    /// password.
    pub(crate) fn finish(&self, last: &[u8]) -> Result<Option<Vec<u8>>, SecurityError> {
        let last = decode_message(last)?;
        let (bare, _) = last
            .rsplit_once(",p=")
            .ok_or_else(malformed_message_error)?;
        // librdkafka before 2.6.1 sends its own nonce once more. The proof covers ours either way.
        let before_nonce = attribute_value(last, 'r')?.strip_suffix(&self.nonce);
        let has_nonce =
            before_nonce.is_some_and(|text| text.is_empty() || text == self.client_nonce);
        if !has_nonce || attribute_value(last, 'c')? != self.gs2_header_base64 {
            return Err(malformed_message_error());
        }
        let proof = decode_base64_attribute(last, 'p')?;
        let message = format!("{},{bare}", self.auth_message_prefix);
        let signature = self
            .hash
            .hmac(&self.credential.stored_key, message.as_bytes());
        let client_key = xor(&proof, &signature);
        let fits = constant_time_eq(&self.hash.digest(&client_key), &self.credential.stored_key);
        let signed = self
            .hash
            .hmac(&self.credential.server_key, message.as_bytes());
        let response = format!("v={}", STANDARD.encode(signed)).into_bytes();
        Ok(fits.then_some(response))
    }
}

/// The password hashing parameters sent by the server.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct HashParams {
    hash: Hash,
    salt: Vec<u8>,
    iterations: u32,
}

impl HashParams {
    pub(crate) fn salted_password(&self, password: &str) -> Vec<u8> {
        self.hash.salted(password, &self.salt, self.iterations)
    }
}

/// The client's state in a SCRAM exchange.
pub(crate) struct ClientExchange {
    hash: Hash,
    client_first_bare: String,
    nonce: String,
    /// The expected server signature.
    expected_server_signature: Vec<u8>,
}

impl ClientExchange {
    pub(crate) fn new(hash: Hash, user: &str) -> Self {
        let nonce = random_nonce();
        let user = user.replace('=', "=3D").replace(',', "=2C");
        Self {
            hash,
            client_first_bare: format!("n={user},r={nonce}"),
            nonce,
            expected_server_signature: Vec::new(),
        }
    }

    pub(crate) fn client_first_message(&self) -> Vec<u8> {
        format!("n,,{}", self.client_first_bare).into_bytes()
    }

    /// Builds the client-final message from the server-first message. `salted` hashes the password.
    pub(crate) fn client_final_message(
        &mut self,
        first: &[u8],
        salted: impl FnOnce(HashParams) -> Result<Vec<u8>, SecurityError>,
    ) -> Result<Vec<u8>, SecurityError> {
        let first = decode_message(first)?;
        let iterations: u32 = attribute_value(first, 'i')?
            .parse()
            .map_err(|_| malformed_message_error())?;
        let nonce = attribute_value(first, 'r')?;
        if !nonce.starts_with(&self.nonce) || iterations > PBKDF2_ITERATIONS_MAX {
            return Err(malformed_message_error());
        }
        if iterations < ITERATIONS {
            return Err(SecurityError::new(format!(
                "the server asks for {iterations} SCRAM iterations, but at least {ITERATIONS} are \
                 required to protect the password"
            )));
        }
        let salted = salted(HashParams {
            hash: self.hash,
            salt: decode_base64_attribute(first, 's')?,
            iterations,
        })?;
        let bare = format!("c=biws,r={nonce}");
        let message = format!("{},{first},{bare}", self.client_first_bare);
        let client_key = self.hash.hmac(&salted, b"Client Key");
        let stored_key = self.hash.digest(&client_key);
        let signature = self.hash.hmac(&stored_key, message.as_bytes());
        let server_key = self.hash.hmac(&salted, b"Server Key");
        self.expected_server_signature = self.hash.hmac(&server_key, message.as_bytes());
        let proof = STANDARD.encode(xor(&client_key, &signature));
        Ok(format!("{bare},p={proof}").into_bytes())
    }

    /// Verifies the server signature in the server-final message.
    pub(crate) fn verify_server_signature(&self, last: &[u8]) -> Result<(), SecurityError> {
        if constant_time_eq(
            &decode_base64_attribute(decode_message(last)?, 'v')?,
            &self.expected_server_signature,
        ) {
            Ok(())
        } else {
            Err(SecurityError::new("the server does not know the password"))
        }
    }
}

/// Decodes the SCRAM escapes `=2C` and `=3D` in a user name.
fn unescape_user_name(name: &str) -> Result<String, SecurityError> {
    let parts: Vec<String> = name.split("=3D").map(|it| it.replace("=2C", ",")).collect();
    if parts.iter().any(|part| part.contains('=')) {
        Err(malformed_message_error())
    } else {
        Ok(parts.join("="))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn equals_sign_in_a_user_name_must_be_escaped() {
        assert_eq!(unescape_user_name("a=3D2C=2Cb").as_deref(), Ok("a=2C,b"));
        assert_eq!(unescape_user_name("a\0b").as_deref(), Ok("a\0b"));
        assert!(unescape_user_name("a=b").is_err());
    }

    /// Checks the test vector from RFC 7677.
    #[test]
    fn exchange_matches_the_rfc_test_vector() {
        let mut client = ClientExchange::new(Hash::Sha256, "user");
        client.nonce = "rOprNGfwEbeRWgbNEkqO".to_owned();
        client.client_first_bare = format!("n=user,r={}", client.nonce);
        let first = "r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,\
                     s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096";
        let last = client
            .client_final_message(first.as_bytes(), |way| Ok(way.salted_password("pencil")))
            .unwrap();
        let expected = "c=biws,r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,\
                        p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=";
        assert_eq!(String::from_utf8(last).unwrap(), expected);
        client
            .verify_server_signature(b"v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=")
            .unwrap();
    }

    fn log_in(hash: Hash, user: &str, password: &str) -> Result<bool, SecurityError> {
        let known = Credential::of_password(hash, "secret");
        let mut client = ClientExchange::new(hash, user);
        let find = |name: &str| match name {
            "a=b,c" => known,
            _ => Credential::decoy_for_unknown_user(b"key", name, Some(&known)),
        };
        let (server, first) = ServerExchange::begin(hash, &client.client_first_message(), find)?;
        assert_eq!(server.user, user);
        let last = server.finish(
            &client.client_final_message(&first, |way| Ok(way.salted_password(password)))?,
        )?;
        last.map_or(Ok(false), |last| {
            client.verify_server_signature(&last).map(|()| true)
        })
    }

    #[test]
    fn only_the_right_password_of_a_known_user_logs_in() {
        for hash in Hash::ALL {
            assert_eq!(log_in(hash, "a=b,c", "secret"), Ok(true));
            assert_eq!(log_in(hash, "a=b,c", "Secret"), Ok(false));
            assert_eq!(log_in(hash, "nobody", "secret"), Ok(false));
        }
    }

    #[test]
    fn final_nonce_may_be_prefixed_only_with_the_clients_own_nonce() {
        for (before, is_taken) in [("own", true), ("other", false)] {
            let mut client = ClientExchange::new(Hash::Sha256, "a");
            (client.nonce, client.client_first_bare) = ("own".to_owned(), "n=a,r=own".to_owned());
            let find = |_: &str| Credential::of_password(Hash::Sha256, "secret");
            let (server, _) =
                ServerExchange::begin(Hash::Sha256, &client.client_first_message(), find).unwrap();
            let last = format!("c=biws,r={before}{},p=AA==", server.nonce);
            assert_eq!(server.finish(last.as_bytes()).is_ok(), is_taken);
        }
    }

    #[test]
    fn a_mandatory_extension_fails_the_login_and_an_optional_one_does_not() {
        let begin = |first: &str| {
            let find = |_: &str| Credential::of_password(Hash::Sha256, "secret");
            ServerExchange::begin(Hash::Sha256, first.as_bytes(), find)
        };
        assert!(begin("n,,m=x,n=a,r=own").is_err());
        assert!(begin("n,,n=a,r=own,more=x").is_ok());
    }

    #[test]
    fn stored_credential_format_matches_kafka() {
        let own = Credential::of_password(Hash::Sha512, "secret");
        let read = Credential::parse(&own.to_string()).unwrap();
        assert_eq!(read, own);
        assert!(read.fits(Hash::Sha512, "secret") && !read.fits(Hash::Sha512, "other"));
        assert_eq!(format!("{own:?}"), "Credential(hidden)");
        assert_eq!(Credential::parse("salt=AA==,iterations=1"), None);
    }
}
