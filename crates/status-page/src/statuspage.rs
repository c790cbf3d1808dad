//! The JSON documents of Atlassian Statuspage's public API, version 2.

use serde_json::{Value, json};

use crate::wording::rfc3339;
use crate::{Component, Incident, Maintenance, Page, State, UpdateKind};

/// Renders `api/v2/status.json`, which has the overall state.
#[must_use]
pub fn status_json(page: &Page) -> String {
    json!({ "page": header(page), "status": status(page) }).to_string()
}

/// Renders `api/v2/summary.json`, which adds components, active incidents and maintenance.
#[must_use]
pub fn summary_json(page: &Page) -> String {
    let incidents = page.active_incidents().map(|active| incident(page, active));
    let periods = page
        .maintenance
        .iter()
        .map(|period| maintenance(page, period));
    let summary = json!({
        "page": header(page),
        "components": ([components(page, |_| true), groups(page)].concat()),
        "incidents": incidents.collect::<Value>(),
        "scheduled_maintenances": periods.collect::<Value>(),
        "status": status(page),
    });
    summary.to_string()
}

fn url(page: &Page) -> String {
    let url = page.url.clone();
    url.unwrap_or_else(|| format!("/status/{}", page.name))
}

fn header(page: &Page) -> Value {
    json!({
        "id": page.name,
        "name": page.title.as_str(),
        "url": url(page),
        "time_zone": "Etc/UTC",
        "updated_at": rfc3339(page.updated),
    })
}

fn status(page: &Page) -> Value {
    let is_everywhere = page.is_uniform();
    let (indicator, description) = match page.state() {
        State::Operational => ("none", "All Systems Operational"),
        State::NoData if is_everywhere => ("none", "No Data"),
        State::NoData => ("none", "No Known Problems"),
        State::Maintenance => ("maintenance", "Service Under Maintenance"),
        State::Degraded => ("minor", "Partially Degraded Service"),
        State::Outage if is_everywhere => ("critical", "Major Service Outage"),
        State::PartialOutage | State::Outage => ("major", "Partial System Outage"),
    };
    json!({ "indicator": indicator, "description": description })
}

fn components(page: &Page, is_included: impl Fn(&Component) -> bool) -> Vec<Value> {
    let numbered = page.components.iter().zip(1_u32..);
    let included = numbered.filter(|(component, _)| is_included(component));
    let values = included.map(|(component, position)| {
        // Clients reject other values, so a missing state is reported in separate fields.
        let has_no_data = component.state == State::NoData;
        let status = match reported_state(page, component) {
            State::Operational | State::NoData => "operational",
            State::Maintenance => "under_maintenance",
            State::Degraded => "degraded_performance",
            State::PartialOutage => "partial_outage",
            State::Outage => "major_outage",
        };
        let first_day = component
            .days
            .iter()
            .find(|day| day.state() != State::NoData);
        let updated = rfc3339(component.since.unwrap_or(page.updated));
        let description = component.description.as_ref().map(crate::Text::as_str);
        let created = first_day.map(|day| format!("{}T00:00:00.000Z", day.date));
        json!({
            "id": component.id,
            "name": component.name.as_str(),
            "status": status,
            "no_data": has_no_data,
            "description": has_no_data.then_some(State::NoData.label()).or(description),
            "created_at": created.as_ref().unwrap_or(&updated).min(&updated),
            "updated_at": updated,
            "position": position,
            "showcase": true,
            "start_date": first_day.map(|day| day.date.to_string()),
            "group_id": component.group.as_ref().map(group_id),
            "page_id": page.name,
            "group": false,
            "only_show_if_degraded": false,
        })
    });
    values.collect()
}

fn group_id(name: &crate::Text) -> String {
    format!(
        "group-{}",
        crate::fingerprint::fingerprint(name.as_str().as_bytes())
    )
}

/// Returns the groups. Each is a component that has the state of its worst member.
fn groups(page: &Page) -> Vec<Value> {
    let named = page
        .grouped()
        .into_iter()
        .filter_map(|(name, members)| Some((name?, members)));
    let groups =
        named
            .zip(page.components.len() + 1..)
            .filter_map(|((name, members), position)| {
                let worst = members.iter().max_by_key(|it| reported_state(page, it))?;
                let mut group = components(page, |it| it.id == worst.id).pop()?;
                for (field, value) in [
                    ("id", json!(group_id(name))),
                    ("name", json!(name.as_str())),
                    ("description", Value::Null),
                    ("position", json!(position)),
                    ("showcase", json!(false)),
                    ("group_id", Value::Null),
                    ("group", json!(true)),
                    (
                        "components",
                        members.iter().map(|it| it.id.as_str()).collect(),
                    ),
                ] {
                    group[field] = value;
                }
                Some(group)
            });
    groups.collect()
}

fn reported_state(page: &Page, component: &Component) -> State {
    if component.state == State::NoData {
        page.state_of(component)
    } else {
        component.state
    }
}

fn update(parent: &str, number: usize, status: &str, body: &str, at: &str) -> Value {
    json!({
        "id": format!("{parent}-{number}"),
        "status": status,
        "body": body,
        "incident_id": parent,
        "created_at": at,
        "updated_at": at,
        "display_at": at,
        "affected_components": null,
    })
}

fn incident(page: &Page, incident: &Incident) -> Value {
    let updates = incident.updates.iter().enumerate().rev();
    let updates = updates.map(|(number, entry)| {
        let is_resolution = entry.kind == UpdateKind::Resolved;
        let status = if is_resolution {
            "resolved"
        } else {
            "investigating"
        };
        update(
            &incident.id,
            number,
            status,
            entry.kind.body(),
            &rfc3339(entry.at),
        )
    });
    let impact = match incident.impact {
        State::Outage => "critical",
        State::PartialOutage => "major",
        State::Operational | State::NoData | State::Maintenance | State::Degraded => "minor",
    };
    json!({
        "id": incident.id,
        "name": page.incident_title(incident),
        "status": "investigating",
        "impact": impact,
        "created_at": rfc3339(incident.started),
        "started_at": rfc3339(incident.started),
        "updated_at": rfc3339(incident.updated()),
        "monitoring_at": null,
        "resolved_at": null,
        "shortlink": format!("{}#incident-{}", url(page), incident.id),
        "page_id": page.name,
        "incident_updates": updates.collect::<Value>(),
        "components": components(page, |component| incident.components.contains(&component.id)),
    })
}

fn maintenance(page: &Page, period: &Maintenance) -> Value {
    let (id, announced) = (period.id(), period.published(page.updated));
    let (status, updated) = if period.from <= page.updated {
        ("in_progress", period.from.max(announced))
    } else {
        ("scheduled", announced)
    };
    json!({
        "id": id,
        "name": page.maintenance_title(period),
        "status": status,
        "impact": "maintenance",
        "created_at": rfc3339(announced),
        "started_at": rfc3339(period.from),
        "updated_at": rfc3339(updated),
        "monitoring_at": null,
        "resolved_at": null,
        "shortlink": format!("{}#maintenance-{id}", url(page)),
        "page_id": page.name,
        "incident_updates": [update(&id, 0, status, &period.announcement(), &rfc3339(updated))],
        "components": components(page, |component| period.components.contains(&component.id)),
        "scheduled_for": rfc3339(period.from),
        "scheduled_until": rfc3339(period.until),
    })
}
