//! The one redirect that is followed.

use url::Url;

use super::TargetUrl;

impl TargetUrl {
    /// Where a request to this URL is sent once more after an answer with this status and `Location`: to the same URL
    /// with a slash more or less at the end of its path, and nowhere else.
    ///
    /// Many web frameworks redirect so. The clients of the official SDKs follow, and repeat their message for 307 and
    /// 308 alone (RFC 9110 §15.4.8 and §15.4.9).
    #[must_use]
    pub fn redirected(&self, status: u16, location: Option<&str>) -> Option<Url> {
        let location = location.filter(|_| matches!(status, 307 | 308))?;
        let own = self.as_url();
        let path = match own.path().strip_suffix('/') {
            Some(without) => without.to_owned(),
            None => format!("{}/", own.path()),
        };
        let mut other = own.clone();
        other.set_path(&path);
        (own.join(location).ok()? == other && other != *own).then_some(other)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_slash_may_differ() {
        let table = [
            ("https://h/mcp", "/mcp/", true),
            ("https://h/mcp", "https://h:443/mcp/", true),
            ("https://h/mcp/", "https://h/mcp", true),
            ("https://h/mcp?key=1", "/mcp/?key=1", true),
            ("https://h/mcp?key=1", "/mcp/", false),
            ("https://h/mcp", "http://h/mcp/", false),
            ("https://h/mcp", "https://other/mcp/", false),
            ("https://h/mcp", "https://u:p@h/mcp/", false),
            ("https://h/mcp", "/login", false),
            ("https://h/mcp", "/mcp", false),
            ("https://h/mcp", "/mcp//", false),
            ("https://h/", "/", false),
            ("https://h/mcp", "http://[", false),
        ];
        for (own, location, follows) in table {
            let own: TargetUrl = own.parse().unwrap();
            for (status, repeats) in [(307, true), (308, true), (301, false), (200, false)] {
                let followed = own.redirected(status, Some(location));
                assert_eq!(
                    followed.is_some(),
                    follows && repeats,
                    "{status} {location}"
                );
            }
        }
    }
}
