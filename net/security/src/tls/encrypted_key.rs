//! Decrypts a private key in PKCS #8.

use crate::SecurityError;
use cbc::cipher::block_padding::Pkcs7;
use cbc::cipher::{BlockDecryptMut, KeyIvInit};
use pkcs8::der::Decode;
use pkcs8::{EncryptedPrivateKeyInfo, PrivateKeyInfo};
use pkcs12::kdf::{Pkcs12KeyType, derive_key_utf8};
use pkcs12::pbe_params::{self, Pkcs12PbeParams};
use rustls::pki_types::{PrivateKeyDer, PrivatePkcs8KeyDer};
use sha1::Sha1;

/// The maximum key derivation iteration count, which bounds the delay at startup.
const KDF_ITERATIONS_MAX: i32 = 10_000_000;

/// The hint shown for a key in an unsupported format.
pub(crate) const CONVERT_KEY_HINT: &str =
    "Convert it: openssl pkcs8 -topk8 -v2 aes256 -in OLD -out NEW";

pub(crate) fn decrypt(
    der: &[u8],
    password: Option<&str>,
) -> Result<PrivateKeyDer<'static>, SecurityError> {
    let Some(password) = password else {
        return Err(SecurityError::new(
            "the private key is encrypted. Set ssl.key.password",
        ));
    };
    let key = match (
        EncryptedPrivateKeyInfo::try_from(der),
        parse_pbe_sha1_3des_key(der),
    ) {
        (Ok(key), _) if key.encryption_algorithm.pbes2().is_some() => key
            .decrypt(password)
            .ok()
            .map(|key| key.as_bytes().to_vec()),
        (_, Some((parameters, data))) => decrypt_pbe_sha1_3des(&parameters, &data, password),
        _ => {
            let text = format!(
                "the private key is encrypted with an unsupported scheme. {CONVERT_KEY_HINT}"
            );
            return Err(SecurityError::new(text));
        }
    };
    // A wrong password may leave a right padding by chance.
    let key = key.filter(|key| PrivateKeyInfo::try_from(&key[..]).is_ok());
    key.map(|key| PrivatePkcs8KeyDer::from(key).into())
        .ok_or_else(|| {
            SecurityError::new("the private key cannot be decrypted. Check ssl.key.password")
        })
}

/// Parses a private key encrypted with PBE-SHA1-3DES into its encryption parameters and ciphertext.
/// Kafka needs keys in this format before Java 19.
fn parse_pbe_sha1_3des_key(der: &[u8]) -> Option<(Pkcs12PbeParams, Vec<u8>)> {
    let key = pbe_params::EncryptedPrivateKeyInfo::from_der(der).ok()?;
    let algorithm = key.encryption_algorithm;
    let parameters: Pkcs12PbeParams = algorithm.parameters?.decode_as().ok()?;
    let is_known = algorithm.oid == pkcs12::PKCS_12_PBE_WITH_SHAAND3_KEY_TRIPLE_DES_CBC
        && (1..=KDF_ITERATIONS_MAX).contains(&parameters.iterations);
    is_known.then(|| (parameters, key.encrypted_data.into_bytes()))
}

fn decrypt_pbe_sha1_3des(
    parameters: &Pkcs12PbeParams,
    data: &[u8],
    password: &str,
) -> Option<Vec<u8>> {
    let salt = parameters.salt.as_bytes();
    let rounds = parameters.iterations;
    let derive = |kind, length| derive_key_utf8::<Sha1>(password, salt, kind, rounds, length).ok();
    let key = derive(Pkcs12KeyType::EncryptionKey, 24)?;
    let cipher =
        cbc::Decryptor::<des::TdesEde3>::new_from_slices(&key, &derive(Pkcs12KeyType::Iv, 8)?);
    let mut buffer = data.to_vec();
    Some(
        cipher
            .ok()?
            .decrypt_padded_mut::<Pkcs7>(&mut buffer)
            .ok()?
            .to_vec(),
    )
}
