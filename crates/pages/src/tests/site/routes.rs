//! Renders the routes and round trips of a monitor.

use serde_json::json;

use super::{Site, sample};

impl Site {
    /// Adds the summary and the latency tab of a monitor that is rerouted from `eu`.
    pub(super) fn add_routes(
        &mut self,
        view: crate::MonitorPage<'_>,
        regions: &[&str],
        per_region: usize,
    ) {
        let decoder = self.decoder;
        let mut status = sample::status("docs", "degraded", 1200);
        let mut history = crate::PhaseHistory::default();
        let regions = regions.iter().map(|name| {
            let mut region = status["regions"][0].clone();
            region["region"] = json!(name);
            let probes = region["agents"].as_array_mut().unwrap();
            probes.truncate(per_region);
            for (probe, number) in probes.iter_mut().zip(1..) {
                probe["agent"] = json!(format!("{name}-{number}"));
                history.round_trips.push(sample::round_trips(&format!(
                    "{name}-{number}{}",
                    decoder.suffix
                )));
            }
            region
        });
        status["regions"] = regions.collect();
        let mut finding = sample::network_finding("slow_network", "eu");
        finding["agents"]
            .as_array_mut()
            .unwrap()
            .truncate(per_region);
        let routes = sample::routes(&["eu-1", "us-1", "eu-2", "ap-1"], 190, decoder.suffix);
        let routes = decoder.decode(routes);
        let mut detail: api_types::status::Status = decoder.decode(status);
        detail.network_findings.push(decoder.decode(finding));
        let view = crate::MonitorPage {
            status: &detail,
            routes: Some(&routes),
            region_phases: Some(crate::Phases {
                tools: &[],
                history: &history,
                chosen: None,
            }),
            ..view
        };
        for (tab, name) in &crate::Tab::ALL[..2] {
            let file = format!("routes-{}-{name}", history.round_trips.len());
            self.add(
                &file,
                &crate::MonitorPage {
                    tab: Some(*tab),
                    ..view
                },
            );
        }
    }
}
