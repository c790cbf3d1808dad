//! A cookie store for the single host that a probe contacts (RFC 6265 §5).
//!
//! Unlike in a browser, a cookie set over `https` is never sent over `http`, nor the reverse. Cookie
//! values may be credentials, so they stay within their origin.
//!
//! Cookie libraries read the system clock, which this crate must not do.

use std::fmt;
use std::time::{Duration, UNIX_EPOCH};

use http::HeaderValue;
use http::header::SET_COOKIE;
use url::Url;

use crate::exchange::Head;

/// Maximum number of stored cookies.
const MAX_COOKIES: usize = 16;
/// Maximum total size of the stored cookies. Servers commonly reject longer headers.
const MAX_BYTES: usize = 8 << 10;

/// The cookies that the target has set.
#[derive(Debug, Default)]
pub(crate) struct Jar(Vec<Cookie>);

struct Cookie {
    name: String,
    value: String,
    path: String,
    /// Whether the cookie was set over `https`.
    is_https: bool,
    is_expired: bool,
}

/// Omits the value, which may be a credential.
impl fmt::Debug for Cookie {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.name)
    }
}

impl Jar {
    /// Stores the cookies of a response from `url`. A cookie that is already stored is only changed
    /// if `replaces` is set. `wall` is the time since the Unix epoch.
    pub(crate) fn store(&mut self, url: &Url, head: &Head, replaces: bool, wall: Option<Duration>) {
        let lines = head.headers.get_all(SET_COOKIE).iter();
        let lines = lines.filter_map(|line| line.to_str().ok());
        for cookie in lines.filter_map(|line| Cookie::parse(line, url, wall)) {
            let is_same = |old: &Cookie| {
                old.name == cookie.name
                    && old.path == cookie.path
                    && old.is_https == cookie.is_https
            };
            if !replaces && self.0.iter().any(is_same) {
                continue;
            }
            self.0.retain(|old| !is_same(old));
            let size = self.0.iter().map(Cookie::size).sum::<usize>() + cookie.size();
            if !cookie.is_expired && self.0.len() < MAX_COOKIES && size <= MAX_BYTES {
                self.0.push(cookie);
            }
        }
    }

    /// Returns the `Cookie` header for a request to `url`, or `None` if no cookie applies.
    pub(crate) fn header(&self, url: &Url) -> Option<HeaderValue> {
        let cookies = self.0.iter().filter(|cookie| cookie.applies_to(url));
        let pairs: Vec<_> = cookies
            .map(|cookie| format!("{}={}", cookie.name, cookie.value))
            .collect();
        let mut header = model::header::value(&pairs.join("; ")).ok()?;
        header.set_sensitive(true);
        (!pairs.is_empty()).then_some(header)
    }

    /// Returns the names of the cookies that apply to `url`.
    pub(crate) fn names(&self, url: &Url) -> Vec<&str> {
        let cookies = self.0.iter().filter(|cookie| cookie.applies_to(url));
        cookies.map(|cookie| cookie.name.as_str()).collect()
    }
}

impl Cookie {
    /// Parses a `Set-Cookie` value. Returns `None` if it is invalid or meant for another origin.
    fn parse(line: &str, url: &Url, wall: Option<Duration>) -> Option<Self> {
        let mut parts = line.split(';');
        let (name, value) = parts.next()?.split_once('=')?;
        let (folder, _) = url.path().rsplit_once('/')?;
        let mut cookie = Self {
            name: Some(name.trim()).filter(|it| !it.is_empty())?.to_owned(),
            value: value.trim().to_owned(),
            path: if folder.is_empty() { "/" } else { folder }.to_owned(),
            is_https: url.scheme() == "https",
            is_expired: false,
        };
        let mut max_age = None;
        for part in parts {
            let (key, value) = part.split_once('=').unwrap_or((part, ""));
            let value = value.trim();
            match key.trim().to_ascii_lowercase().as_str() {
                "path" if value.starts_with('/') => value.clone_into(&mut cookie.path),
                "domain" if !value.is_empty() && !is_in_domain(url, value) => return None,
                "secure" if !cookie.is_https => return None,
                "max-age" => max_age = value.parse::<i64>().ok(),
                "expires" => cookie.is_expired = is_past(value, wall),
                _ => {}
            }
        }
        // `Max-Age` takes precedence over `Expires`.
        cookie.is_expired = max_age.map_or(cookie.is_expired, |seconds| seconds <= 0);
        Some(cookie)
    }

    const fn size(&self) -> usize {
        self.name.len() + self.value.len() + self.path.len()
    }

    fn applies_to(&self, url: &Url) -> bool {
        let rest = url.path().strip_prefix(&self.path);
        let is_below = |rest: &str| rest.is_empty() || rest.starts_with('/');
        let matches_path = rest.is_some_and(|rest| self.path.ends_with('/') || is_below(rest));
        matches_path && self.is_https == (url.scheme() == "https")
    }
}

fn is_in_domain(url: &Url, domain: &str) -> bool {
    let domain = domain.trim_start_matches('.').to_ascii_lowercase();
    let host = url.host_str().unwrap_or_default();
    let subdomain = host.strip_suffix(&domain);
    subdomain.is_some_and(|subdomain| subdomain.is_empty() || subdomain.ends_with('.'))
}

/// Returns `true` if a cookie's date is valid and not after `wall`. Many servers write such dates
/// with hyphens.
fn is_past(date: &str, wall: Option<Duration>) -> bool {
    let parse = httpdate::parse_http_date;
    let date = parse(date).or_else(|_| parse(&date.replace('-', " ")));
    let since_epoch = date.ok().and_then(|at| at.duration_since(UNIX_EPOCH).ok());
    since_epoch.is_some_and(|at| at <= wall.unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use http::{HeaderMap, StatusCode};

    use super::*;

    /// Returns the header for `http://api.h.example/v1/mcp` after it has set these cookies.
    fn returned(lines: &[&str], replaces: bool) -> String {
        let url: Url = "http://api.h.example/v1/mcp".parse().unwrap();
        let lines = lines.iter().map(|line| (SET_COOKIE, line.parse().unwrap()));
        let head = Head {
            status: StatusCode::OK,
            headers: HeaderMap::from_iter(lines),
        };
        let mut jar = Jar::default();
        let in_2023 = Duration::from_secs(1_700_000_000);
        jar.store(&url, &head, replaces, Some(in_2023));
        let header = jar.header(&url);
        header.map_or_else(String::new, |header| header.to_str().unwrap().to_owned())
    }

    #[test]
    fn returns_only_cookies_that_apply() {
        let table = [
            ("a=1", true),
            ("a=1; Path=/; HttpOnly; SameSite=Lax", true),
            ("a=1; path=/v1/mcp", true),
            ("a=1; Path=/v", false),
            ("a=1; Path=/other", false),
            ("a=1; Domain=.H.example", true),
            ("a=1; Domain=pi.h.example", false),
            ("a=1; Secure", false),
            ("a=1; Max-Age=0", false),
            ("a=1; Expires=Wed, 21-Oct-2015 07:28:00 GMT", false),
            (
                "a=1; Max-Age=9; Expires=Wed, 21 Oct 2015 07:28:00 GMT",
                true,
            ),
            ("a=1; Expires=Tue, 01 Jan 2030 00:00:00 GMT", true),
            ("=1", false),
            ("a", false),
        ];
        for (line, applies) in table {
            let expected = if applies { "a=1" } else { "" };
            assert_eq!(returned(&[line], true), expected, "{line}");
        }
    }

    #[test]
    fn replaces_and_deletes_cookies_only_if_allowed() {
        let lines = ["a=1", "b=2", "a=3", "b=; Max-Age=0"];
        assert_eq!(returned(&lines, true), "a=3");
        assert_eq!(returned(&lines, false), "a=1; b=2");
    }

    #[test]
    fn cookies_stay_with_the_scheme_that_set_them() {
        let plain: Url = "http://h.example/mcp".parse().unwrap();
        let secure: Url = "https://h.example/mcp".parse().unwrap();
        let mut jar = Jar::default();
        for (url, line) in [(&plain, "a=1"), (&secure, "a=2"), (&secure, "b=3; Secure")] {
            let mut headers = HeaderMap::new();
            headers.insert(SET_COOKIE, HeaderValue::from_static(line));
            let status = StatusCode::OK;
            jar.store(url, &Head { status, headers }, true, None);
        }
        assert_eq!(jar.header(&plain).unwrap(), "a=1");
        assert_eq!(jar.header(&secure).unwrap(), "a=2; b=3");
    }

    #[test]
    fn limits_the_number_and_size_of_cookies() {
        let many: Vec<_> = (0..50).map(|n| format!("c{n}=1")).collect();
        let many: Vec<_> = many.iter().map(String::as_str).collect();
        assert_eq!(returned(&many, true).split("; ").count(), MAX_COOKIES);
        let large = format!("large={}", "x".repeat(MAX_BYTES));
        assert_eq!(returned(&[&large, "a=1"], true), "a=1");
    }
}
