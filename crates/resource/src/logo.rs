//! The logo of a status page.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use model::monitor::FieldChange;

/// An image in a format that cannot contain a script.
#[derive(Debug, Clone)]
pub struct Logo {
    /// The type that the content shows, whatever type was declared.
    pub media_type: &'static str,
    /// The file.
    pub bytes: Vec<u8>,
}

impl Logo {
    /// The largest size. The encoded image must fit into a request together with its page.
    pub const MAX_BYTES: usize = 32 << 10;

    /// Checks the format and the size of a file.
    ///
    /// # Errors
    /// Returns the problem and its fix.
    pub fn new(bytes: Vec<u8>) -> Result<Self, &'static str> {
        // The signatures are those of the WHATWG MIME Sniffing standard, section 6.1.
        let media_type = if bytes.starts_with(b"\x89PNG\r\n\x1a\n") {
            "image/png"
        } else if bytes.starts_with(b"\xff\xd8\xff") {
            "image/jpeg"
        } else if bytes.starts_with(b"RIFF") && bytes.get(8..14) == Some(b"WEBPVP") {
            "image/webp"
        } else {
            return Err(
                "must be a PNG, JPEG or WebP image; export an SVG as PNG, because SVG can contain scripts",
            );
        };
        if bytes.len() > Self::MAX_BYTES {
            return Err("is larger than 32 KiB; scale it to a height of 80 pixels");
        }
        Ok(Self { media_type, bytes })
    }

    /// Decodes a `data:` URL.
    ///
    /// # Errors
    /// Returns the problem and its fix.
    pub fn from_url(url: &str) -> Result<Self, &'static str> {
        let encoded = url
            .strip_prefix("data:")
            .and_then(|it| it.split_once(";base64,"));
        let bytes =
            encoded.and_then(|(_, it)| STANDARD.decode(it.replace(char::is_whitespace, "")).ok());
        Self::new(bytes.ok_or("must contain the image itself; write `data:image/png;base64,` and then the output of `base64 logo.png`")?)
    }

    /// Returns the image as a `data:` URL.
    #[must_use]
    pub fn to_url(&self) -> String {
        format!(
            "data:{};base64,{}",
            self.media_type,
            STANDARD.encode(&self.bytes)
        )
    }
}

/// Keeps the encoded image out of a list of changes, which people read.
pub(crate) fn hide_logo(changes: &mut [FieldChange]) {
    let values = changes
        .iter_mut()
        .filter(|it| it.pointer == "/logo")
        .flat_map(|it| [&mut it.before, &mut it.after]);
    values
        .filter(|it| it.is_string())
        .for_each(|it| *it = "(image)".into());
}
