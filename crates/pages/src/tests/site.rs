//! Renders every page, with sample data and with none.

mod records;
mod routes;

use api_types::FieldError;
use api_types::contract::Contract;
use api_types::deploys::Deploy;
use api_types::history::History;
use api_types::incidents::Incident;
use api_types::monitors::Monitor;
use api_types::recipients::Recipients;
use api_types::slos::SloStatus;
use api_types::status::Status;
use model::verdict::Verdict;
use serde_json::json;

use super::sample::{self, Decoder, MONITORS};
use crate::OverviewRow;
use crate::overview::{Entry, Query};
use crate::tests::blank;
use crate::*;

pub(super) const ALL_SCOPES: Scopes = Scopes {
    write: true,
    probe: true,
    respond: true,
    admin: true,
    agents: true,
    is_restricted: false,
};

pub(super) fn frame(scopes: Scopes) -> Frame<'static> {
    Frame {
        now: sample::ago(0),
        user: "on-call",
        scopes,
        csrf: "token",
        open_incidents: 2,
        ..Frame::default()
    }
}

pub(super) fn row(
    decoder: Decoder,
    (name, team, verdict, age): (&str, &str, &str, i64),
) -> OverviewRow {
    OverviewRow {
        status: decoder.decode(sample::status(name, verdict, age)),
        labels: decoder.decode(json!({"team": team})),
        display_name: None,
        only_checks: None,
        days: decoder.decode(sample::history(name, 30 * 86_400, 86_400)),
    }
}

pub(super) fn entry(row: &OverviewRow) -> Entry<'_> {
    let Status {
        monitor,
        url,
        verdict,
        paused,
        ..
    } = &row.status;
    Entry {
        name: monitor,
        url,
        labels: &row.labels,
        verdict: *verdict.known().unwrap(),
        paused: *paused,
    }
}

/// The name and HTML of each page.
pub(super) struct Site {
    pub(super) pages: Vec<(String, String)>,
    decoder: Decoder,
    frame: Frame<'static>,
    incidents: Vec<Incident>,
    deploys: Vec<Deploy>,
    slos: Vec<SloStatus>,
}

impl Site {
    /// Renders all pages for a session, with `suffix` appended to all free text.
    pub(super) fn new(scopes: Scopes, suffix: &'static str) -> Self {
        let decoder = Decoder { suffix };
        let mut site = Self {
            pages: Vec::new(),
            decoder,
            frame: frame(scopes),
            incidents: decoder.decode(sample::incidents()),
            deploys: decoder.decode(sample::deploys()),
            slos: decoder.decode(sample::slos()),
        };
        site.add_overviews();
        site.add_monitors();
        site.add_forms();
        site.add_logins();
        site.add_incidents();
        site.add_deploys();
        site.add_gates();
        site.add_overridden_gates();
        site.add_slos_and_mesh();
        site
    }

    pub(super) fn page(&self, name: &str) -> &str {
        &self.pages.iter().find(|page| page.0 == name).unwrap().1
    }

    /// Returns the frame of a page that reloads its own file.
    fn frame(&self, is_empty: bool) -> Frame<'static> {
        Frame {
            refresh: "?",
            open_incidents: if is_empty { 0 } else { 2 },
            ..self.frame
        }
    }

    fn add(&mut self, name: &str, page: &impl Template) {
        self.pages.push((name.to_owned(), page.render().unwrap()));
    }

    fn add_overviews(&mut self) {
        let all = MONITORS.map(|monitor| row(self.decoder, monitor));
        let incidents = self.incidents[..2].to_vec();
        let search = Query {
            q: format!("nothing{}", self.decoder.suffix),
            ..Query::default()
        };
        let cases = [
            ("overview", &all[..], Query::default()),
            ("overview-no-match", &all, search),
            ("overview-empty", &[], Query::default()),
        ];
        for (name, all, query) in &cases {
            let selection = &query.select(all.iter().map(entry));
            let find = |name: &String| all.iter().find(|row| row.status.monitor == *name).cloned();
            let rows: &Vec<_> = &selection.names.iter().filter_map(find).collect();
            let incidents = if all.is_empty() { &[] } else { &incidents[..] };
            let frame = self.frame(all.is_empty());
            self.add(
                name,
                &OverviewPage {
                    rows,
                    incidents,
                    agents: all.len().min(8),
                    ..blank::overview(frame, query, selection)
                },
            );
        }
    }

    fn add_monitors(&mut self) {
        let decoder = self.decoder;
        let (incidents, deploys, slos) = (
            self.incidents.clone(),
            self.deploys.clone(),
            self.slos.clone(),
        );
        let cases = [
            ("monitor", 5, "1h", 3600, 60),
            ("monitor-30d", 5, "30d", 30 * 86_400, 6 * 3600),
            ("monitor-drift", 1, "24h", 86_400, 900),
            ("monitor-regional", 10, "1h", 3600, 60),
        ];
        for (file, index, range, seconds, step) in cases {
            let (name, team, verdict, age) = MONITORS[index];
            let monitor: Monitor = decoder.decode(sample::monitor(name, team));
            let status: Status = decoder.decode(sample::status(name, verdict, age));
            let history: History = decoder.decode(sample::history(name, seconds, step));
            let contract: Contract = decoder.decode(sample::contract(name == "billing"));
            let is_own = |monitors: &[String]| monitors.contains(&status.monitor);
            let page = MonitorPage {
                period: Period::last(range, self.frame(false).now).unwrap(),
                histograms: &sample::histograms(name, seconds, step),
                transitions: &decoder.decode::<Vec<_>>(sample::transitions()),
                contract: Some(&contract),
                tools: Some(&decoder.decode(sample::tools())),
                incidents: &incidents
                    .iter()
                    .filter(|one| is_own(&one.monitors))
                    .cloned()
                    .collect::<Vec<_>>(),
                deploys: &deploys
                    .iter()
                    .filter(|one| is_own(&one.monitors))
                    .cloned()
                    .collect::<Vec<_>>(),
                slos: &slos
                    .iter()
                    .filter(|one| is_own(&one.monitors))
                    .cloned()
                    .collect::<Vec<_>>(),
                ..blank::monitor(self.frame(false), &monitor, &status, &history)
            };
            let recipients = decoder.decode(sample::recipients(name));
            self.add_monitor(file, page, &recipients);
            if file == "monitor" {
                self.add_new_monitor(page);
            }
        }
    }

    fn add_monitor(&mut self, file: &str, page: MonitorPage<'_>, recipients: &Recipients) {
        let (probes, regions) = (
            sample::probes(self.decoder),
            sample::regions(self.decoder, page.histograms),
        );
        let (mut detail, history) = sample::phases(page.status, &regions);
        let finding = (file == "monitor-regional").then(|| {
            self.decoder
                .decode(sample::network_finding("slow_network", "ap"))
        });
        let addresses: Option<Vec<_>> = finding
            .is_some()
            .then(|| self.decoder.decode(sample::addresses()));
        let widgets = json!({ "items": [
            { "tool": "search", "uri": "ui://docs/results", "state": "ok" },
            {
                "tool": "show_page", "uri": "ui://docs/page", "state": "broken",
                "url": "https://cdn.example.com/page.js", "problem": "the script is missing; deploy it",
            },
        ] });
        let widgets = finding.is_some().then(|| self.decoder.decode(widgets));
        detail.network_findings.extend(finding);
        detail.addresses = addresses.unwrap_or_default();
        detail.widgets = widgets;
        let view = MonitorPage {
            region_phases: Some(Phases {
                tools: &[],
                history: &history,
                chosen: None,
            }),
            status: &detail,
            uptime: Some(Uptime {
                percent: Some(92.5),
                observed_percent: 62.5,
                month_percent: Some(99.95),
            }),
            regions: &regions,
            probes: Some(Probes {
                recent: &probes,
                interval_seconds: 60,
                listed: &probes[..15],
                expanded: &probes[0].key,
                retention_hours: 48,
                ..Probes::default()
            }),
            recipients: Some(recipients),
            ..page
        };
        self.add(file, &view);
        if file == "monitor" {
            self.add_routes(view, &["eu", "us"], 1);
            self.add_routes(view, &["ap", "eu", "sa", "us", "af", "au"], 2);
            for (tab, name) in Tab::ALL {
                let tab = Some(tab);
                self.add(&format!("monitor-{name}"), &MonitorPage { tab, ..view });
            }
        }
    }

    fn add_new_monitor(&mut self, full: MonitorPage<'_>) {
        let why = "Too few agents have reported so far.".to_owned();
        let status = &Status {
            verdict: Verdict::Unknown.into(),
            why,
            regions: Vec::new(),
            ..full.status.clone()
        };
        let total = self.decoder.decode(json!({"results": [], "phases": []}));
        let history = &History {
            points: Vec::new(),
            total,
            ..full.history.clone()
        };
        let contract = Contract {
            pin: None,
            ..full.contract.unwrap().clone()
        };
        let (frame, contract) = (self.frame(true), Some(&contract));
        let page = MonitorPage {
            frame,
            status,
            history,
            contract,
            histograms: &[],
            transitions: &[],
            tools: None,
            incidents: &[],
            deploys: &[],
            slos: &[],
            ..full
        };
        self.add("monitor-empty", &page);
    }

    fn add_forms(&mut self) {
        let (frame, suffix) = (self.frame(false), self.decoder.suffix);
        let probe = &self.decoder.decode(sample::probe());
        let form = &MonitorForm {
            url: format!("https://wiki.example.com/mcp{suffix}"),
            name: format!("wiki{suffix}"),
            ..MonitorForm::default()
        };
        let errors: &Vec<FieldError> = &self.decoder.decode(json!([{"pointer": "/name", "detail": "A monitor with this name exists. Choose another name."}]));
        self.add(
            "add-empty",
            &AddMonitorPage {
                frame,
                form: &MonitorForm::default(),
                errors: &[],
                trial: None,
            },
        );
        self.add(
            "add",
            &AddMonitorPage {
                frame,
                form,
                errors: &[],
                trial: Some(probe),
            },
        );
        self.add(
            "add-rejected",
            &AddMonitorPage {
                frame,
                form,
                errors,
                trial: None,
            },
        );
        self.add(
            "probe",
            &ProbePage {
                frame,
                monitor: &form.name,
                probe,
            },
        );
    }

    fn add_logins(&mut self) {
        let suffix = self.decoder.suffix;
        let error = &format!("The key is not valid. Check that it has not expired.{suffix}");
        self.add(
            "login",
            &LoginPage {
                next: suffix,
                error: None,
                token: None,
                sso_url: None,
            },
        );
        self.add(
            "login-rejected",
            &LoginPage {
                next: "/ui",
                error: Some(error),
                token: None,
                sso_url: None,
            },
        );
        self.add(
            "login-link",
            &LoginPage {
                next: "/ui",
                error: None,
                token: Some(suffix),
                sso_url: None,
            },
        );
        self.add(
            "error",
            &ErrorPage {
                status: 404,
                detail: &format!("There is no monitor named wiki{suffix}."),
            },
        );
    }
}
