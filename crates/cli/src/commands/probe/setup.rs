//! Converts the command line to a monitor's definition and a dialer.

use dial::{Dialer, DialerOptions, TlsOptions};
use mcp::Plan;
use model::monitor::{AddressFamily, HttpVersions, TOTAL_WITH_CALLS};
use model::{MonitorDefinition, Period, TargetUrl};

use super::{Args, Error};

/// Returns the options as a monitor's definition. It lacks the headers and certificates, which this
/// host reads from its files and environment.
pub(super) fn definition(args: &Args, target: TargetUrl) -> Result<MonitorDefinition, Error> {
    let mut definition = MonitorDefinition::new(target);
    definition.options = args.options.options();
    let spec = definition.spec_mut();
    spec.era = args.era;
    spec.calls = args.calls()?;
    spec.step_timeout = args.step_timeout.unwrap_or(spec.step_timeout);
    let default_total = args.call_read_only.then_some(TOTAL_WITH_CALLS);
    spec.total_timeout = args.timeout.or(default_total);
    let longest_call = Period::seconds(Plan::MAX_CALL_TIMEOUT.as_secs());
    let call_timeout = args.call_timeout.or(args.step_timeout);
    spec.call_timeout = call_timeout.map(|timeout| timeout.min(longest_call));
    spec.severities = args.severity.iter().copied().collect();
    spec.family = match (args.ipv4, args.ipv6) {
        (true, _) => AddressFamily::Ipv4,
        (_, true) => AddressFamily::Ipv6,
        (false, false) => AddressFamily::Any,
    };
    spec.http = match (args.http3, args.http1) {
        (true, _) => HttpVersions::Http3,
        (_, true) => HttpVersions::Http1,
        (false, false) => HttpVersions::Any,
    };
    args.expectations.add_to(spec)?;
    args.network.add_to(spec);
    Ok(definition)
}

/// Returns the dialer with this host's settings.
pub(super) fn dialer(args: &Args) -> Result<Dialer, Error> {
    Ok(Dialer::new(DialerOptions {
        name_servers: args.resolver.clone(),
        tls: TlsOptions {
            extra_roots: args.ca_file.clone(),
            client: args.credential.identity(),
        },
        ..DialerOptions::default()
    })?)
}
