//! The static files that pages load.

/// A static file. It contains no data, so it is served without a session.
#[derive(Debug, Clone, Copy)]
pub struct Asset {
    /// Path of the file. Pages append a `v` parameter that changes with the content, so a response
    /// to such a request can be cached indefinitely.
    pub path: &'static str,
    /// Value of the `Content-Type` header.
    pub content_type: &'static str,
    /// Content of the file.
    pub body: &'static str,
}

/// The stylesheet, the script and the icon.
pub const ASSETS: [Asset; 3] = [
    Asset {
        path: "/ui/assets/ui.css",
        content_type: "text/css; charset=utf-8",
        body: include_str!("../assets/ui.css"),
    },
    Asset {
        path: "/ui/assets/ui.js",
        content_type: "text/javascript; charset=utf-8",
        body: include_str!("../assets/ui.js"),
    },
    Asset {
        path: "/ui/assets/favicon.svg",
        content_type: "image/svg+xml",
        body: include_str!("../assets/favicon.svg"),
    },
];

/// The FNV-1a hash of all assets.
pub(crate) const VERSION: u32 = {
    let (mut hash, mut asset) = (0x811c_9dc5_u32, 0);
    while asset < ASSETS.len() {
        let (bytes, mut at) = (ASSETS[asset].body.as_bytes(), 0);
        while at < bytes.len() {
            hash = (hash ^ bytes[at] as u32).wrapping_mul(0x0100_0193);
            at += 1;
        }
        asset += 1;
    }
    hash
};
