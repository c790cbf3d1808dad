//! The least that a probe can cost: a connection, a verified handshake and one request, with
//! nothing but rustls and hyper.

use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;

use anyhow::ensure;
use bytes::Bytes;
use http::{Request, header};
use http_body_util::{BodyExt as _, Full};
use hyper_util::rt::TokioIo;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;

use crate::fixture;

pub(super) struct BareClient {
    tls: TlsConnector,
    body: Bytes,
}

impl BareClient {
    pub(super) fn new(ca_file: &Path) -> anyhow::Result<Self> {
        let mut roots = rustls::RootCertStore::empty();
        roots.add(CertificateDer::from_pem_file(ca_file)?)?;
        let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
        let config = rustls::ClientConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()?
            .with_root_certificates(roots);
        let mut config = config.with_no_client_auth();
        config.resumption = rustls::client::Resumption::disabled();
        Ok(Self {
            tls: Arc::new(config).into(),
            body: fixture::discover_request().to_string().into(),
        })
    }

    pub(super) async fn probe(&self, address: SocketAddr, is_tls: bool) -> anyhow::Result<()> {
        let stream = TcpStream::connect(address).await?;
        stream.set_nodelay(true)?;
        if is_tls {
            let stream = self.tls.connect(address.ip().into(), stream).await?;
            self.exchange(stream).await
        } else {
            self.exchange(stream).await
        }
    }

    async fn exchange(&self, stream: impl AsyncRead + AsyncWrite + Unpin) -> anyhow::Result<()> {
        let io = TokioIo::new(stream);
        let (mut sender, connection) = hyper::client::conn::http1::handshake(io).await?;
        let request = Request::post("/one")
            .header(header::HOST, "127.0.0.1")
            .header(header::CONTENT_TYPE, "application/json")
            .body(Full::new(self.body.clone()))?;
        // Dropping the sender at the end of this block closes the connection.
        let exchange = async move {
            let response = sender.send_request(request).await?;
            ensure!(response.status().is_success(), "{}", response.status());
            response.collect().await?;
            Ok(())
        };
        tokio::join!(exchange, connection).0
    }
}
