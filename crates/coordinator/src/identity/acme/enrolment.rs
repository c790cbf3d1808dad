//! Stores the account key, the certificates and the requested pauses of one CA.

use std::io::Write as _;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};

use anyhow::Context as _;
use rustls::pki_types::PrivatePkcs8KeyDer;
use rustls::pki_types::pem::PemObject as _;
use url::Url;

use super::resolver::Issued;

/// The names to certify, their CA, and the files for that CA.
#[derive(Debug, Clone)]
pub(crate) struct Enrolment {
    pub(super) domains: Vec<String>,
    pub(super) directory: Url,
    folder: PathBuf,
}

impl Enrolment {
    pub(crate) fn new(domains: Vec<String>, directory: Url, data_dir: &Path) -> Self {
        // Each CA has its own folder, so that a staging certificate is not reused in production.
        let ca = &directory[url::Position::BeforeHost..url::Position::AfterPath];
        let folder = data_dir.join("acme").join(ca.replace(['/', ':'], "-"));
        Self {
            domains,
            directory,
            folder,
        }
    }

    /// Returns the file with a name's key and chain. One file replaces both atomically.
    pub(crate) fn certificate_file(&self, domain: &str) -> PathBuf {
        self.folder
            .join("names")
            .join(domain)
            .join("certificate.pem")
    }

    /// Returns the newest stored certificate that covers `domain`.
    pub(super) fn load_certificate(&self, domain: &str) -> Option<Issued> {
        let load = |file: &PathBuf| {
            let pem = input::file::pem(file).map_err(anyhow::Error::from);
            let issued = pem.and_then(|pem| Issued::parse(&pem));
            if let Err(error) = &issued
                && file.exists()
            {
                tracing::warn!(%domain, %error, file = %file.display(), "cannot use the stored HTTPS certificate; ignoring the file");
            }
            issued.ok()
        };
        // Release 0.5.0 stores one certificate for all names. It stays in place for a downgrade.
        let files = [
            self.folder.join("certificate.pem"),
            self.certificate_file(domain),
        ];
        files
            .iter()
            .filter_map(load)
            .filter(|issued| issued.covers(domain))
            .max_by_key(|issued| issued.validity.start)
    }

    pub(super) async fn save_certificate(&self, domain: &str, pem: &str) -> anyhow::Result<()> {
        Self::save(self.certificate_file(domain), pem.to_owned()).await
    }

    /// Returns the file with the Unix time at which the last `Retry-After` for a name ends.
    pub(super) fn pause_file(&self, domain: &str) -> PathBuf {
        self.certificate_file(domain).with_file_name("retry-after")
    }

    pub(super) fn load_pause(&self, domain: &str) -> Option<i64> {
        let text = input::file::text(self.pause_file(domain), 64).ok()?;
        text.trim().parse().ok()
    }

    pub(super) async fn save_pause(&self, domain: &str, until: i64) -> anyhow::Result<()> {
        Self::save(self.pause_file(domain), format!("{until}\n")).await
    }

    /// Returns the account's key, after creating and storing one if necessary.
    pub(super) async fn account_key(&self) -> anyhow::Result<PrivatePkcs8KeyDer<'static>> {
        let file = self.folder.join("account.pem");
        if !file.exists() {
            Self::save(
                file.clone(),
                // instant-acme loads no other type of account key.
                rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)?.serialize_pem(),
            )
            .await?;
        }
        PrivatePkcs8KeyDer::from_pem_file(&file).with_context(|| {
            format!(
                "cannot read {}; delete it to create a new account",
                file.display()
            )
        })
    }

    async fn save(file: PathBuf, text: String) -> anyhow::Result<()> {
        let context = format!("cannot write {}", file.display());
        let write = move || {
            if let Some(folder) = file.parent() {
                std::fs::create_dir_all(folder)?;
            }
            let new = file.with_extension("new");
            let mut output = std::fs::File::options()
                .write(true)
                .create(true)
                .truncate(true)
                .mode(0o600)
                .open(&new)?;
            output.write_all(text.as_bytes())?;
            output.sync_all()?;
            std::fs::rename(new, file)
        };
        tokio::task::spawn_blocking(write).await?.context(context)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn loads_the_newer_of_a_names_certificate_and_that_of_0_5() {
        let data = tempfile::tempdir().unwrap();
        let enrolment = Enrolment::new(
            Vec::new(),
            "https://ca.test/dir".parse().unwrap(),
            data.path(),
        );
        let issued_on = |day| {
            let key = rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
            let mut params = rcgen::CertificateParams::new(["a.test".to_owned()]).unwrap();
            params.not_before = rcgen::date_time_ymd(1970, 1, day);
            key.serialize_pem() + &params.self_signed(&key).unwrap().pem()
        };
        let former = data.path().join("acme/ca.test-dir/certificate.pem");
        Enrolment::save(former, issued_on(2)).await.unwrap();
        for (own, day) in [
            (issued_on(1), 2),
            (issued_on(3), 3),
            ("corrupt".to_owned(), 2),
        ] {
            enrolment.save_certificate("a.test", &own).await.unwrap();
            let loaded = enrolment.load_certificate("a.test").unwrap();
            assert_eq!(loaded.validity.start, (day - 1) * 86_400);
        }
        assert!(enrolment.load_certificate("added.test").is_none());
    }
}
