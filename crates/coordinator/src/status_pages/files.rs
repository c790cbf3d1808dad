//! The rendered files of a status page.

use std::collections::BTreeMap;
use std::io::Write as _;

use bytes::Bytes;
use flate2::Compression;
use flate2::write::GzEncoder;
use resource::Logo;
use status_page::{Page, feed, fingerprint, html, summary_json};
use tokio::time::Instant;

/// Smaller files fit into one packet without compression.
const MIN_GZIP_BYTES: usize = 1400;

const HTML: &str = "text/html; charset=utf-8";
const JSON: &str = "application/json";
const SVG: &str = "image/svg+xml";

/// A response body that is ready to send.
#[derive(Debug, Clone)]
pub(crate) struct File {
    pub(crate) content_type: &'static str,
    /// A weak entity tag, which is valid for both encodings.
    pub(crate) etag: String,
    pub(crate) body: Bytes,
    pub(crate) gzip: Option<Bytes>,
}

impl File {
    fn new(content_type: &'static str, body: impl Into<Bytes>) -> Self {
        let body: Bytes = body.into();
        let compress = || {
            let mut encoder = GzEncoder::new(Vec::new(), Compression::default());
            encoder.write_all(&body).ok()?;
            encoder.finish().ok().map(Bytes::from)
        };
        Self {
            content_type,
            etag: format!("W/\"{}\"", fingerprint(&body)),
            gzip: (body.len() >= MIN_GZIP_BYTES).then(compress).flatten(),
            body,
        }
    }
}

/// Everything that is served for one page.
#[derive(Debug)]
pub(crate) struct Files {
    /// The data that the files show.
    pub(crate) page: Page,
    pub(crate) built_at: Instant,
    /// The HTML for `/status/{name}`, whose relative links must repeat the name.
    pub(crate) html: File,
    /// The files by their path below the page. The empty path is the HTML.
    below: BTreeMap<String, File>,
}

impl Files {
    pub(super) fn render(
        page: Page,
        logo: Option<Logo>,
        built_at: Instant,
    ) -> Result<Self, status_page::Error> {
        let files = [
            ("", HTML, html(&page, "")?),
            (
                "feed.atom",
                "application/atom+xml; charset=utf-8",
                feed(&page)?,
            ),
            ("api/v2/summary.json", JSON, summary_json(&page)),
            ("api/v2/status.json", JSON, status_page::status_json(&page)),
            (
                "badge.svg",
                SVG,
                status_page::badge(&page.title, page.state())?,
            ),
            ("icon.svg", SVG, status_page::icon(page.state())),
            (
                "style.css",
                "text/css; charset=utf-8",
                status_page::STYLESHEET.to_owned(),
            ),
            (
                "refresh.js",
                "text/javascript; charset=utf-8",
                status_page::SCRIPT.to_owned(),
            ),
        ];
        let files = files
            .map(|(path, content_type, body)| (path.to_owned(), File::new(content_type, body)));
        let mut below = BTreeMap::from(files);
        below.extend(logo.map(|it| ("logo".to_owned(), File::new(it.media_type, it.bytes))));
        for component in &page.components {
            let badge = File::new(SVG, status_page::badge(&component.name, component.state)?);
            below
                .entry(format!("badge/{}.svg", component.name))
                .or_insert_with(|| badge.clone());
            below.insert(format!("badge/{}.svg", component.id), badge);
        }
        Ok(Self {
            html: File::new(HTML, html(&page, &format!("./{}/", page.name))?),
            page,
            built_at,
            below,
        })
    }

    /// Returns the file at a decoded path below the page.
    pub(crate) fn below(&self, path: &str) -> Option<&File> {
        self.below.get(path)
    }
}
