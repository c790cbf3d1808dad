//! Lists the texts of a report that can quote a server.

use super::Report;

impl Report {
    /// Returns every text that can quote the server, except for the names by which it identifies itself.
    pub fn quotes_mut(&mut self) -> impl Iterator<Item = &mut String> {
        let steps = self.steps.iter_mut();
        let steps = steps.flat_map(|step| step.detail.iter_mut().chain(&mut step.quote));
        let checks = self.checks.iter_mut().filter_map(|it| it.detail.as_mut());
        let auth = self.auth.iter_mut().flat_map(|auth| {
            let exchanges = auth.exchanges.iter_mut();
            let exchanges = exchanges.filter_map(|exchange| exchange.detail.as_mut());
            auth.detail.iter_mut().chain(exchanges)
        });
        let edge = self.edge.iter_mut();
        let edge = edge.flat_map(|edge| edge.pop.iter_mut().chain(&mut edge.id));
        let alternatives = self.alt_svc.iter_mut();
        let alternatives = alternatives.flat_map(|it| [&mut it.protocol, &mut it.authority]);
        let health = self.health.iter_mut().filter_map(|it| it.detail.as_mut());

        let addresses = self.addresses.iter_mut().map(|it| &mut it.summary);
        let http3 = self.http3.iter_mut().map(|it| &mut it.summary);
        let summaries = addresses.chain(http3).chain([&mut self.summary]);

        let details = steps.chain(checks).chain(auth).chain(health);
        details.chain(edge).chain(alternatives).chain(summaries)
    }
}
