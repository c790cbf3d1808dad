//! `parallax incident create`: opens a manual incident, or declares an outage that has ended.

use api_types::incidents::{Incident, IncidentSeverity, NewIncident};
use api_types::time_zone;
use clap::{ArgGroup, Args};
use jiff::tz::TimeZone;
use model::Period;
use serde_json::json;

use super::{Client, OptionalNote, PATH};
use crate::api::{Error, Request};
use crate::commands::correction;

#[derive(Debug, Args)]
#[command(group(ArgGroup::new("end").args(["duration", "until"]).requires("past")))]
pub(super) struct Create {
    /// Names of the affected monitors, by which the incident is routed
    monitors: Vec<String>,
    /// One line that describes the problem
    #[arg(long, required_unless_present = "past")]
    title: Option<String>,
    /// Severity: warning or critical
    #[arg(long, default_value = "critical")]
    severity: IncidentSeverity,
    #[command(flatten)]
    note: OptionalNote,
    /// Correct the past: declare an outage that has ended, at most 400 days ago. It counts as
    /// downtime, but opens no incident and sends no alert
    #[arg(long, requires_all = ["monitors", "from", "end", "reason"])]
    past: bool,
    /// Start of the past outage, such as 2026-12-24T22:00Z
    #[arg(long, visible_alias = "start", value_name = "WHEN", requires = "past")]
    from: Option<String>,
    /// Its duration, such as 30m (at most 24h)
    #[arg(long = "for", value_name = "TIME")]
    duration: Option<Period>,
    /// Its end, as a date (00:00) or a timestamp
    #[arg(long, value_name = "WHEN")]
    until: Option<String>,
    /// Zone of the times that have no offset, such as Europe/Berlin. A date is otherwise in UTC
    #[arg(long, value_name = "ZONE", value_parser = time_zone, requires = "past")]
    time_zone: Option<TimeZone>,
    /// Why the past is corrected. Reports show it
    #[arg(long, value_name = "TEXT", requires = "past")]
    reason: Option<String>,
    #[command(flatten)]
    client: Client,
}

pub(super) async fn run(args: Create) -> Result<(), Error> {
    if args.past {
        if args.title.is_some() || args.note.note.is_some() {
            crate::style::eprint(
                "warning: --past opens no incident, so --title and --note are ignored\n",
            );
        }
        let request = json!({
            "kind": "outage", "monitors": args.monitors, "reason": args.reason,
            "from": args.from, "until": args.until, "for": args.duration,
            "time_zone": args.time_zone.as_ref().and_then(TimeZone::iana_name),
        });
        return correction::declare(&args.client.api, args.client.output, &request).await;
    }

    let request = Request::post(PATH).json(&NewIncident {
        title: args.title,
        monitors: args.monitors,
        severity: Some(args.severity),
        note: args.note.note,
        public: args.note.public,
        ..NewIncident::default()
    });
    let done = |Incident { id, .. }: &Incident| {
        format!("Incident {id} is open. End it with `parallax incident resolve {id}`.\n")
    };
    args.client.print(&request, done).await
}

#[cfg(test)]
mod tests {
    use clap::Parser as _;

    use crate::Cli;

    #[test]
    fn a_period_needs_the_flag_that_corrects_the_past() {
        for (options, is_valid) in [
            ("--past --from 2026-12-24 --for 1h --reason DNS", true),
            ("--past --from 2026-12-24 --for 1h", false),
            ("--past --from 2026-12-24 --reason DNS", false),
            ("--title Down --from 2026-12-24 --for 1h", false),
            ("--title Down --until 2026-12-24", false),
            ("--title Down --reason DNS", false),
            ("--title Down", true),
        ] {
            let line = format!("parallax incident create docs {options}");
            let parsed = Cli::try_parse_from(line.split(' '));
            assert_eq!(parsed.is_ok(), is_valid, "{options}");
        }
    }
}
