//! Parses `--auth-token`, and signs and verifies JWTs.

use crate::api::error::{Error, Result, UNKNOWN};
use crate::state::rights::Caller;
use jsonwebtoken::{Algorithm, AlgorithmFamily, DecodingKey, EncodingKey, Header, Validation};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, SubjectPublicKeyInfoDer};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::time::Duration;
use x509_parser::prelude::{FromDer, SubjectPublicKeyInfo};

const JWT_TTL: Duration = Duration::from_mins(5);

pub enum TokenProvider {
    /// Random tokens that expire after being unused for the given duration.
    Simple(Duration),
    Signed(Box<JwtSigner>),
}

pub struct JwtSigner {
    /// The JWT signing key, or `None` if tokens are signed externally and only verified here.
    private_key: Option<EncodingKey>,
    public_key: DecodingKey,
    validation: Validation,
    ttl: Duration,
}

#[derive(Serialize, Deserialize)]
struct Claims {
    username: String,
    /// The auth revision at which the token was issued. Any JSON number is accepted, because some
    /// issuers write integers as floats.
    revision: serde_json::Number,
    exp: Option<serde_json::Number>,
}

impl TokenProvider {
    /// Parses the value of `--auth-token`, such as `simple` or
    /// `jwt,priv-key=FILE,sign-method=RS256,ttl=10m`.
    pub fn parse(text: &str, simple_ttl: Duration) -> std::result::Result<Self, String> {
        let (kind, rest) = text.split_once(',').unwrap_or((text, ""));
        let mut options = BTreeMap::new();
        for option in rest.split_terminator(',') {
            let (name, value) = option
                .split_once('=')
                .ok_or("each option must have the form NAME=VALUE")?;
            if options.insert(name.trim(), value.trim()).is_some() {
                return Err(format!("{name} is given twice"));
            }
        }
        match kind {
            "" | "simple" => Ok(Self::Simple(simple_ttl)),
            "jwt" => Ok(Self::Signed(JwtSigner::from_options(options)?.into())),
            _ => Err("use simple, or jwt with its options".to_owned()),
        }
    }
}

impl JwtSigner {
    fn from_options(mut options: BTreeMap<&str, &str>) -> std::result::Result<Self, String> {
        let mut take = |name| options.remove(name).filter(|value| !value.is_empty());
        let algorithm: Algorithm = (take("sign-method").and_then(|name| name.parse().ok())).ok_or(
            "set sign-method to HS256, HS384, HS512, RS256, RS384, RS512, PS256, PS384, PS512, \
             ES256, ES384 or EdDSA",
        )?;
        let ttl = take("ttl").map(humantime::parse_duration).transpose();
        let ttl = ttl.map_err(|error| format!("ttl: {error}"))?;
        let (private_key, public_key) =
            load_jwt_keys(algorithm, take("priv-key"), take("pub-key"))?;
        if let Some(name) = options.keys().next() {
            tracing::warn!("--auth-token has no option {name}");
        }
        let mut validation = Validation::new(algorithm);
        validation.required_spec_claims.clear();
        (validation.leeway, validation.validate_nbf) = (0, true);
        // As in etcd, a token is already expired during the second given in `exp`.
        validation.reject_tokens_expiring_in_less_than = 1;
        validation.validate_aud = false;
        let mut signer = Self {
            private_key,
            public_key,
            validation,
            ttl: JWT_TTL,
        };
        if signer.private_key.is_some() {
            let token = signer.sign("probe", 1).map_err(|error| error.to_string())?;
            (signer.verify(&token)).ok_or("pub-key does not belong to priv-key")?;
        }
        signer.ttl = ttl.unwrap_or(JWT_TTL);
        Ok(signer)
    }

    pub fn sign(&self, name: &str, revision: u64) -> Result<String> {
        let only_verifies = "auth: token signing attempted with verify-only key";
        let key = (self.private_key.as_ref()).ok_or(Error::new(UNKNOWN, only_verifies))?;
        let end = jsonwebtoken::get_current_timestamp().saturating_add(self.ttl.as_secs());
        let claims = Claims {
            username: name.to_owned(),
            revision: revision.into(),
            exp: Some(end.into()),
        };
        jsonwebtoken::encode(&Header::new(self.validation.algorithms[0]), &claims, key).map_err(
            |error| {
                Error::new(
                    UNKNOWN,
                    format!("priv-key does not fit sign-method: {error}"),
                )
            },
        )
    }

    /// Verifies a JWT and returns its user, or `None` if the token is invalid or expired.
    pub fn verify(&self, token: &str) -> Option<Caller> {
        let data =
            jsonwebtoken::decode::<Claims>(token, &self.public_key, &self.validation).ok()?;
        let revision = data.claims.revision.as_f64()? as u64;
        (revision > 0).then(|| Caller {
            name: data.claims.username.into(),
            login_revision: revision,
            is_member: false,
        })
    }
}

fn load_jwt_keys(
    algorithm: Algorithm,
    private: Option<&str>,
    public: Option<&str>,
) -> std::result::Result<(Option<EncodingKey>, DecodingKey), String> {
    let family = algorithm.family();
    if family == AlgorithmFamily::Hmac {
        let path = private.ok_or("this sign-method needs priv-key")?;
        let secret = std::fs::read(path).map_err(|error| format!("cannot read {path}: {error}"))?;
        let unusable = |error| format!("cannot use {path}: {error}");
        let private = EncodingKey::from_secret(&secret).map_err(unusable)?;
        let public = DecodingKey::from_secret(&secret).map_err(unusable)?;
        return Ok((Some(private), public));
    }
    let private = private
        .map(|path| load_private_key(path, family))
        .transpose()?;
    let bits = match (public, &private) {
        (Some(path), _) => load_public_key(path)?,
        (None, Some((_, bits))) => bits.clone(),
        (None, None) => return Err("jwt needs priv-key or pub-key".to_owned()),
    };
    let public = match family {
        AlgorithmFamily::Rsa => DecodingKey::from_rsa_der(&bits),
        AlgorithmFamily::Ec => DecodingKey::from_ec_der(&bits),
        _ => DecodingKey::from_ed_der(&bits),
    };
    Ok((private.map(|(key, _)| key), public))
}

/// Loads a PEM private key. Returns the signing key and the raw bytes of its public key.
fn load_private_key(
    path: &str,
    family: AlgorithmFamily,
) -> std::result::Result<(EncodingKey, Vec<u8>), String> {
    use aws_lc_rs::encoding::AsDer;
    use aws_lc_rs::signature::{
        ECDSA_P256_SHA256_FIXED_SIGNING, ECDSA_P384_SHA384_FIXED_SIGNING, EcdsaKeyPair,
        Ed25519KeyPair, KeyPair, RsaKeyPair,
    };
    let der = PrivateKeyDer::from_pem_slice(crate::tls::read_pem(path)?.as_bytes())
        .map_err(|_| format!("{path} has no unencrypted private key in PEM format"))?;
    let der = der.secret_der();
    let both = || match family {
        AlgorithmFamily::Rsa => {
            let pair = (RsaKeyPair::from_der(der).or_else(|_| RsaKeyPair::from_pkcs8(der))).ok()?;
            let wrapped = pair.as_der().ok()?;
            let inner = pkcs8::PrivateKeyInfo::try_from(wrapped.as_ref()).ok()?;
            let key = EncodingKey::from_rsa_der(inner.private_key);
            Some((key, pair.public_key().as_ref().to_vec()))
        }
        AlgorithmFamily::Ec => {
            let curves = [
                &ECDSA_P256_SHA256_FIXED_SIGNING,
                &ECDSA_P384_SHA384_FIXED_SIGNING,
            ];
            let parse = |curve| EcdsaKeyPair::from_private_key_der(curve, der).ok();
            let pair = curves.into_iter().find_map(parse)?;
            let key = EncodingKey::from_ec_der(pair.to_pkcs8v1().ok()?.as_ref());
            Some((key, pair.public_key().as_ref().to_vec()))
        }
        _ => {
            let pair = Ed25519KeyPair::from_pkcs8(der).ok()?;
            Some((
                EncodingKey::from_ed_der(der),
                pair.public_key().as_ref().to_vec(),
            ))
        }
    };
    both().ok_or_else(|| format!("the key in {path} does not fit sign-method, or is too short"))
}

/// Loads the raw bytes of a public key from a PEM file that contains the key or a certificate.
fn load_public_key(path: &str) -> std::result::Result<Vec<u8>, String> {
    let pem = crate::tls::read_pem(path)?.into_bytes();
    let bits = |info: &SubjectPublicKeyInfo<'_>| info.subject_public_key.data.to_vec();
    let of_key = || {
        let der = SubjectPublicKeyInfoDer::from_pem_slice(&pem).ok()?;
        Some(bits(&SubjectPublicKeyInfo::from_der(&der).ok()?.1))
    };
    let of_certificate = || {
        let der = CertificateDer::from_pem_slice(&pem).ok()?;
        Some(bits(
            x509_parser::parse_x509_certificate(&der)
                .ok()?
                .1
                .public_key(),
        ))
    };
    let of_rsa = || {
        let (_, block) = x509_parser::pem::parse_x509_pem(&pem).ok()?;
        (block.label == "RSA PUBLIC KEY").then_some(block.contents)
    };
    (of_key().or_else(of_certificate).or_else(of_rsa))
        .ok_or_else(|| format!("{path} has no public key and no certificate in PEM format"))
}
