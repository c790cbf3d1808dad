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
    args.options.set(&mut definition);
    definition.era = args.era;
    definition.calls = args.calls()?;
    definition.step_timeout = args.step_timeout.unwrap_or(definition.step_timeout);
    let default_total = args.call_read_only.then_some(TOTAL_WITH_CALLS);
    definition.total_timeout = args.timeout.or(default_total);
    let longest_call = Period::seconds(Plan::MAX_CALL_TIMEOUT.as_secs());
    let call_timeout = args.call_timeout.or(args.step_timeout);
    definition.call_timeout = call_timeout.map(|timeout| timeout.min(longest_call));
    definition.severities = args.severity.iter().copied().collect();
    definition.family = match (args.ipv4, args.ipv6) {
        (true, _) => AddressFamily::Ipv4,
        (_, true) => AddressFamily::Ipv6,
        (false, false) => AddressFamily::Any,
    };
    definition.http = match (args.http3, args.http1) {
        (true, _) => HttpVersions::Http3,
        (_, true) => HttpVersions::Http1,
        (false, false) => HttpVersions::Any,
    };
    args.expectations.add_to(&mut definition)?;
    args.network.add_to(&mut definition);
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
