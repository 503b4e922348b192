//! Creates a certificate authority (CA) and issues certificates for nodes and clients.
//!
//! `ca.pem` is the CA certificate that nodes and clients trust, and `ca-key.pem` is its signing
//! key. Each issued file holds a certificate, the CA certificate and the private key, which is
//! Kafka's PEM key store format.

use crate::dev::DevError;
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa,
    Issuer, KeyPair, KeyUsagePurpose, date_time_ymd,
};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use std::fs::{self, File};
use std::io::{self, Write};
use std::net::IpAddr;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

const CA_FILE: &str = "ca.pem";
const CA_KEY_FILE: &str = "ca-key.pem";
const CA_NAME: &str = "Quorate CA";
const CA_VALIDITY_DAYS: u64 = 3650;
const SECONDS_PER_DAY: u64 = 86_400;

/// A certificate authority whose files are stored in one directory.
pub struct Authority {
    dir: PathBuf,
    pem: String,
    issuer: Issuer<'static, KeyPair>,
    now_unix_secs: u64,
}

fn generation_error(path: &Path) -> impl Fn(rcgen::Error) -> DevError {
    let path = path.to_owned();
    move |error| DevError::io("make a certificate in", &path)(io::Error::other(error))
}

fn refusal_error(path: &Path, why: &str) -> DevError {
    DevError::io("make a certificate in", path)(io::Error::other(why))
}

/// Returns whether `pem` contains a certificate with Quorate's CA name and the public key of `key`.
/// A trust store holds two certificates during a CA rotation.
fn has_ca_certificate_for_key(pem: &str, key: &KeyPair) -> bool {
    let mut certificates = CertificateDer::pem_slice_iter(pem.as_bytes()).flatten();
    certificates.any(|der| {
        let has = |part: &[u8]| der.windows(part.len()).any(|window| window == part);
        has(CA_NAME.as_bytes()) && has(key.public_key_raw())
    })
}

/// Returns the parameters of a certificate that expires in `days` days. It is backdated by one day
/// to tolerate clock skew.
fn certificate_params(name: &str, now_s: u64, days: u64) -> CertificateParams {
    let mut parameters = CertificateParams::default();
    parameters.distinguished_name = DistinguishedName::new();
    parameters.distinguished_name.push(DnType::CommonName, name);
    let yesterday =
        date_time_ymd(1970, 1, 1) + Duration::from_secs(now_s.saturating_sub(SECONDS_PER_DAY));
    parameters.not_before = yesterday;
    parameters.not_after = yesterday + Duration::from_secs((days + 1) * SECONDS_PER_DAY);
    parameters
}

impl Authority {
    /// Opens the CA in `dir`, creating it if it does not exist.
    ///
    /// # Errors
    /// Fails if the CA's files cannot be read or written, or if its key is missing or does not
    /// match its certificate.
    pub fn open(dir: &Path, now_s: u64) -> Result<Self, DevError> {
        let mut authority = certificate_params(CA_NAME, now_s, CA_VALIDITY_DAYS);
        authority.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        authority.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        let path = dir.join(CA_FILE);
        let key_path = dir.join(CA_KEY_FILE);
        let (pem, key) = if key_path.exists() {
            let read = |path: &Path| fs::read_to_string(path).map_err(DevError::io("read", path));
            let key = KeyPair::from_pem(&read(&key_path)?).map_err(generation_error(dir))?;
            let pem = read(&path)?;
            if !has_ca_certificate_for_key(&pem, &key) {
                let why = "ca.pem and ca-key.pem are not the pair that `quorate certs` made. Put \
                           that pair there, or use an empty directory for a new CA";
                return Err(refusal_error(dir, why));
            }
            (pem, key)
        } else if path.exists() {
            let why = "found ca.pem without ca-key.pem. Run the command where the CA was created, \
                       or use an empty directory for a new CA";
            return Err(refusal_error(dir, why));
        } else {
            fs::create_dir_all(dir).map_err(DevError::io("create the directory", dir))?;
            let key = KeyPair::generate().map_err(generation_error(dir))?;
            let pem = authority
                .self_signed(&key)
                .map_err(generation_error(dir))?
                .pem();
            write_new_file(&path, &pem, 0o644)?;
            write_new_file(&key_path, &key.serialize_pem(), 0o600)?;
            (pem, key)
        };
        Ok(Self {
            dir: dir.to_owned(),
            pem,
            issuer: Issuer::new(authority, key),
            now_unix_secs: now_s,
        })
    }

    /// Returns the path of the CA certificate, `ca.pem`.
    #[must_use]
    pub fn path(&self) -> PathBuf {
        self.dir.join(CA_FILE)
    }

    /// Issues a certificate as `<name>.pem` and returns its path. It is a node certificate for
    /// `hosts`, or a client certificate if `hosts` is empty.
    ///
    /// # Errors
    /// Fails if the file already exists or cannot be written, or if `name` or a host is invalid.
    pub fn issue(&self, name: &str, hosts: &[String], days: u64) -> Result<PathBuf, DevError> {
        let path = self.dir.join(format!("{name}.pem"));
        if name.contains('/') {
            let why = format!("{name:?} also names the file, so it must not contain a slash");
            return Err(refusal_error(&self.dir, &why));
        }
        let has_port = |host: &&String| host.contains(':') && host.parse::<IpAddr>().is_err();
        if let Some(host) = hosts.iter().find(has_port) {
            let why =
                format!("{host:?} is not a host name or IP address. Give the host without a port");
            return Err(refusal_error(&self.dir, &why));
        }
        let mut certificate = certificate_params(name, self.now_unix_secs, days);
        let names = CertificateParams::new(hosts).map_err(generation_error(&path))?;
        certificate.subject_alt_names = names.subject_alt_names;
        certificate.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        certificate.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
        if !hosts.is_empty() {
            // A node is both a TLS client and a TLS server, because nodes connect to each other.
            certificate
                .extended_key_usages
                .push(ExtendedKeyUsagePurpose::ServerAuth);
        }
        certificate.use_authority_key_identifier_extension = true;
        let key = KeyPair::generate().map_err(generation_error(&path))?;
        let signed = certificate
            .signed_by(&key, &self.issuer)
            .map_err(generation_error(&path))?;
        let text = [&signed.pem(), &self.pem, &key.serialize_pem()]
            .map(String::as_str)
            .concat();
        write_new_file(&path, &text, 0o600)?;
        Ok(path)
    }
}

/// Creates and fsyncs a file, failing if it already exists.
fn write_new_file(path: &Path, text: &str, mode: u32) -> Result<(), DevError> {
    let mut options = File::options();
    let file = options.write(true).create_new(true).mode(mode).open(path);
    let written = file.and_then(|mut file| {
        file.write_all(text.as_bytes())?;
        file.sync_all()
    });
    written.map_err(DevError::io("write the new file", path))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn second_run_reuses_the_ca_and_overwrites_nothing() {
        let dir = tempfile::tempdir().unwrap();
        let now_s = 1_800_000_000;
        let first = Authority::open(dir.path(), now_s).unwrap();
        first
            .issue("node-1", &["localhost".to_owned()], 10)
            .unwrap();
        let again = Authority::open(dir.path(), now_s).unwrap();
        assert_eq!(again.pem, first.pem);
        again.issue("node-2", &["::1".to_owned()], 10).unwrap();
        let fault = again.issue("node-1", &[], 10).unwrap_err().to_string();
        assert!(fault.contains("node-1.pem"), "{fault}");
        assert!(again.issue("node-3", &["a:9093".to_owned()], 10).is_err());
        assert!(again.issue("./node-4", &[], 10).is_err());
    }

    #[test]
    fn ca_without_a_matching_key_issues_no_certificate() {
        let [first, second] = [(); 2].map(|()| tempfile::tempdir().unwrap());
        let fault = || Authority::open(second.path(), 0).err().unwrap().to_string();
        let foreign = Authority::open(first.path(), 0).unwrap().path();
        let own = Authority::open(second.path(), 0).unwrap().path();
        fs::copy(foreign, own).unwrap();
        assert!(fault().contains("not the pair"), "{}", fault());
        fs::remove_file(second.path().join(CA_KEY_FILE)).unwrap();
        assert!(fault().contains("without ca-key.pem"), "{}", fault());
    }
}
