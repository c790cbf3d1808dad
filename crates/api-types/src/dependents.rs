//! What the deletion of a monitor affects.

use crate::monitors::Monitor;
use crate::resources::{StoredRoutes, StoredSlos, StoredStatusPages};

/// The resources that can use a monitor. A list that could not be read is `None`.
#[derive(Debug)]
pub struct Dependents {
    /// The status pages.
    pub pages: Option<StoredStatusPages>,
    /// The SLOs.
    pub slos: Option<StoredSlos>,
    /// The routes.
    pub routes: Option<StoredRoutes>,
}

impl Dependents {
    /// Returns a sentence for each use of `monitor`.
    #[must_use]
    pub fn warnings(&self, monitor: &Monitor) -> Vec<String> {
        let (id, mut all) = (&monitor.id, Vec::new());
        let labels = monitor.definition().map(|it| it.labels).unwrap_or_default();
        for page in self.pages.iter().flat_map(|it| &it.status_pages) {
            for part in page
                .spec
                .components
                .iter()
                .filter(|it| it.monitors.contains(id))
            {
                let effect = if part.monitors.len() == 1 {
                    ", which has no data without it"
                } else {
                    ""
                };
                all.push(format!(
                    "status page {} uses {id} for the component \"{}\"{effect}",
                    page.id, part.name
                ));
            }
        }
        let slos = self.slos.iter().flat_map(|it| &it.slos);
        all.extend(
            slos.filter(|it| it.spec.covers(id, &labels))
                .map(|it| format!("SLO {} counts the probes of {id}", it.id)),
        );
        let routes = self.routes.iter().flat_map(|it| &it.routes);
        all.extend(
            routes
                .filter(|it| it.spec.matcher.monitors.contains(id))
                .map(|it| format!("route {} names {id}", it.id)),
        );
        all
    }
}
