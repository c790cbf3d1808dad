//! Parses and validates the parameters of a `/probe` request.

use std::time::Duration;

use http::{HeaderMap, StatusCode};
use model::TargetUrl;
use probe::HostHeader;

use crate::exporter::Exporter;
use crate::module::{DEFAULT_MODULE, Module};

/// The header in which Prometheus sends its scrape timeout.
const SCRAPE_TIMEOUT_HEADER: &str = "x-prometheus-scrape-timeout-seconds";
/// The part of the scrape timeout reserved for sending the response, as in `blackbox_exporter`.
const TIMEOUT_OFFSET: Duration = Duration::from_millis(500);
/// Longer scrape timeouts are capped at this value, which no module needs to exceed.
const MAX_SCRAPE_TIMEOUT: Duration = Duration::from_secs(600);

/// A validated `/probe` request.
pub(super) struct ProbeRequest {
    pub(super) target: TargetUrl,
    /// The module's name, followed by the `hostname` parameter if there is one.
    pub(super) variant: String,
    pub(super) module: Module,
    pub(super) is_debug: bool,
    /// Time available for the probe, if the scraper sent its timeout.
    pub(super) time_limit: Option<Duration>,
}

impl ProbeRequest {
    /// Returns the cache key. It includes the module, because network overrides and headers can
    /// make the same URL reach different servers.
    pub(super) fn endpoint(&self) -> String {
        format!("{} {}", self.variant, self.target)
    }
}

pub(super) fn read(
    exporter: &Exporter,
    query: Vec<(String, String)>,
    headers: &HeaderMap,
) -> Result<ProbeRequest, (StatusCode, String)> {
    let bad = |message: String| (StatusCode::BAD_REQUEST, message);
    let (mut target, mut module, mut hostname, mut debug) = (None, None, None, None);
    for (name, value) in query {
        let parameter = match name.as_str() {
            "target" => &mut target,
            "module" => &mut module,
            "hostname" => &mut hostname,
            "debug" => &mut debug,
            _ => {
                let excerpt = model::text::line(&name, 40);
                let known = "is not a valid parameter; use target, module, hostname and debug";
                return Err(bad(format!(
                    "`{excerpt}` {known} (percent-encode the target)"
                )));
            }
        };
        if parameter.replace(value).is_some() {
            return Err(bad(format!("{name}: is given more than once")));
        }
    }
    let target = target.filter(|target| !target.is_empty());
    let hint = "target: is missing; use /probe?target=https://mcp.example.com/mcp";
    let target = target.ok_or_else(|| bad(hint.to_owned()))?;
    let url = parse_target(&target).map_err(bad)?;
    let name = module.filter(|module| !module.is_empty());
    let name = name.as_deref().unwrap_or(DEFAULT_MODULE);
    let settings = exporter.settings();
    let modules = &settings.http.modules;
    let module = modules.get(name).ok_or_else(|| {
        let (excerpt, known) = (model::text::line(name, 64), modules.names().join(", "));
        bad(format!(
            "module: `{excerpt}` is not configured on this agent; available modules: {known}; \
             use one of them, or define it under `modules` in the settings file"
        ))
    })?;
    if !module.allows(&url) {
        let message = format!(
            "module: `{name}` cannot be used for this target; its origin is not in the module's \
             targets"
        );
        return Err((StatusCode::FORBIDDEN, message));
    }
    let (mut variant, mut module) = (name.to_owned(), module.clone());
    if let Some(hostname) = hostname.filter(|hostname| !hostname.is_empty()) {
        set_hostname(&mut module, &url, &hostname)?;
        variant = format!("{variant} {hostname}");
    }
    Ok(ProbeRequest {
        target: url,
        variant,
        module,
        is_debug: debug.as_deref() == Some("true"),
        time_limit: time_limit(headers).map_err(|message| bad(message.to_owned()))?,
    })
}

/// Parses a target. Without a scheme it uses `http://`, as in `blackbox_exporter`.
fn parse_target(target: &str) -> Result<TargetUrl, String> {
    let before_path = target.split(['/', '?', '#']).next().unwrap_or_default();
    let url = if before_path.ends_with(':') {
        target.parse::<TargetUrl>()
    } else {
        format!("http://{target}").parse()
    };
    url.map_err(|error| format!("target: {}", error.to_string().trim_start_matches("url: ")))
}

/// Applies the `hostname` parameter. As in `blackbox_exporter`, it sets the `Host` header, and the
/// TLS server name unless the module has one.
fn set_hostname(
    module: &mut Module,
    target: &TargetUrl,
    hostname: &str,
) -> Result<(), (StatusCode, String)> {
    let bad = |problem: String| (StatusCode::BAD_REQUEST, format!("hostname: {problem}"));
    let header = hostname.parse::<HostHeader>();
    let header = header.map_err(|error| bad(error.to_string()))?;
    let scheme = target.as_url().scheme();
    let site = format!("{scheme}://{hostname}").parse::<TargetUrl>();
    let site = site.map_err(|_| bad("invalid host; use a value such as mcp.example.com".into()))?;
    let name = site.as_url().host_str().unwrap_or_default();
    let sni = name.trim_matches(['[', ']']).parse::<dial::Sni>();
    let sni = sni.map_err(|error| bad(error.to_string()))?;
    match &module.template.network.host {
        Some(own) if *own != header => {
            let problem = "differs from the module's host_header; remove one of them";
            return Err(bad(problem.to_owned()));
        }
        // One address can serve many sites, so the name also decides who receives the headers.
        None if !module.allows(&site) => {
            let origin = site.origin();
            let message = format!("hostname: {origin} is not in the module's targets");
            return Err((StatusCode::FORBIDDEN, message));
        }
        Some(_) | None => {}
    }
    let network = &mut module.template.network;
    network.host = Some(header);
    network.sni.get_or_insert(sni);
    Ok(())
}

/// Returns the time available for the probe: the scrape timeout minus [`TIMEOUT_OFFSET`], but at
/// least half of the scrape timeout.
fn time_limit(headers: &HeaderMap) -> Result<Option<Duration>, &'static str> {
    let Some(value) = headers.get(SCRAPE_TIMEOUT_HEADER) else {
        return Ok(None);
    };
    let hint = "X-Prometheus-Scrape-Timeout-Seconds: must be a positive number of seconds";
    let seconds = value.to_str().ok().and_then(|text| text.parse().ok());
    let scrape_timeout = seconds.and_then(|seconds| Duration::try_from_secs_f64(seconds).ok());
    let scrape_timeout = scrape_timeout
        .filter(|scrape_timeout| !scrape_timeout.is_zero())
        .ok_or(hint)?;
    let scrape_timeout = scrape_timeout.min(MAX_SCRAPE_TIMEOUT);
    Ok(Some(
        scrape_timeout
            .saturating_sub(TIMEOUT_OFFSET)
            .max(scrape_timeout / 2),
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse_limit(header: &str) -> Result<Option<Duration>, &'static str> {
        let mut headers = HeaderMap::new();
        headers.insert(SCRAPE_TIMEOUT_HEADER, header.parse().unwrap());
        time_limit(&headers)
    }

    #[test]
    fn half_a_second_of_the_scrape_timeout_is_reserved() {
        let ms = Duration::from_millis;
        assert_eq!(parse_limit("10.000000"), Ok(Some(ms(9500))));
        assert_eq!(parse_limit("1"), Ok(Some(ms(500))));
        assert_eq!(parse_limit("0.4"), Ok(Some(ms(200))));
        assert_eq!(parse_limit("1e9"), Ok(Some(ms(599_500))));
        for bad in ["", "0", "-1", "NaN", "inf", "ten"] {
            assert!(parse_limit(bad).is_err(), "{bad}");
        }
        assert_eq!(time_limit(&HeaderMap::new()), Ok(None));
    }

    /// `blackbox_exporter` also assumes `http://`.
    #[test]
    fn a_target_without_a_scheme_uses_http() {
        for (target, url) in [
            ("mcp.example.com", "http://mcp.example.com/"),
            ("localhost:8080/mcp", "http://localhost:8080/mcp"),
            ("[::1]:8080", "http://[::1]:8080/"),
            ("a.example/?to=https://b", "http://a.example/?to=https://b"),
            ("HTTPS://a.example/", "https://a.example/"),
        ] {
            assert_eq!(parse_target(target).unwrap().as_url().as_str(), url);
        }
    }
}
