//! `parallax status MONITOR --at TIME`.

use api_types::PastStatus;
use model::phrase_of_code;
use serde_json::Value;

use super::StatusArgs;
use crate::api::{Error, Request, monitor_path, with_query};
use crate::table::{columns, join, prose, seconds, table, text};
use crate::time_arg::TimeArg;
use crate::wrap;

pub(super) async fn print(args: &StatusArgs, monitor: &str, at: TimeArg) -> Result<(), Error> {
    let mut query = vec![("at", at.resolve(telemetry::clock::wall()).to_string())];
    query.extend(args.within.map(|within| ("within", within.to_string())));

    let path = with_query(&monitor_path(monitor, "/past-status"), &query);
    let response = args.api.send(&Request::get(&path)).await?;
    Ok(args
        .output
        .print(&response.parse::<Value>()?, &render(&response.parse()?))?)
}

fn render(status: &PastStatus) -> String {
    let answer = format!(
        "{} at {}\n{}\n",
        text(&status.monitor),
        seconds(status.at),
        prose(&status.why)
    );

    let verdict = status.verdict.as_ref().map(|verdict| {
        format!(
            "{} since {}",
            text(&verdict.verdict),
            seconds(verdict.since)
        )
    });
    let mut facts = vec![[
        "Verdict".to_owned(),
        verdict.unwrap_or_else(|| "none is stored".to_owned()),
    ]];
    for incident in &status.incidents {
        facts.push([
            "Incident".to_owned(),
            format!("#{} {}", incident.id, text(&incident.title)),
        ]);
        facts.extend(incident.alerts.iter().map(|alert| {
            [
                "Alerted".to_owned(),
                format!(
                    "{} at {}",
                    text(alert.channel.as_deref().unwrap_or("a channel")),
                    seconds(alert.at)
                ),
            ]
        }));
    }
    let expiry = if status.details_expired {
        "; the single probes have expired"
    } else {
        ""
    };
    facts.push([
        "Probes".to_owned(),
        format!("{} to {}{expiry}", seconds(status.from), seconds(status.to)),
    ]);

    let mut regions = vec![["REGION", "SUCCEEDED", "FAILED", "ERRORS"].map(str::to_owned)];
    regions.extend(status.regions.iter().map(|region| {
        [
            text(&region.region),
            text(region.succeeded),
            text(region.failed),
            join(region.reasons.iter().map(|code| phrase_of_code(code)), ", "),
        ]
    }));

    let mut sections = vec![wrap::paragraphs(&answer), columns(&facts)];
    sections.extend((regions.len() > 1).then(|| table(&regions)));
    sections.join("\n")
}
