//! The figures of a period.

use std::collections::BTreeSet;
use std::ops::Range;

use api_types::{Availability, Outage as Reported, Time, observed_percent};
use verdict::Ms;

use crate::{Service, Share, Span, Timeline};

/// The time in each state. The rest of a period has no data.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Totals {
    /// The time in which the server worked.
    pub up: Ms,
    /// The time in which it was slow or had errors.
    pub degraded: Ms,
    /// The time in which it was unavailable to some users.
    pub partial: Ms,
    /// The time in which it was unavailable.
    pub down: Ms,
    /// The time in maintenance.
    pub maintenance: Ms,
    /// What uptime loses outside `down`, because some requests failed.
    pub lost: Ms,
}

impl Totals {
    fn add(&mut self, service: Service, loss: Share, length: Ms) {
        match service {
            Service::Up => self.up += length,
            Service::Degraded => self.degraded += length,
            Service::Partial => self.partial += length,
            Service::Down => self.down += length,
            Service::Maintenance => self.maintenance += length,
            Service::Unseen | Service::Unmonitored => {}
        }
        self.lost += loss.of(length);
    }

    /// Returns the time that counts towards uptime.
    #[must_use]
    pub const fn measured(&self) -> Ms {
        self.up + self.degraded + self.partial + self.down
    }

    /// Returns the uptime in percent, or `None` if nothing was measured. It is rounded down to two
    /// decimals, so any outage makes it less than 100.
    #[must_use]
    pub fn uptime_percent(&self) -> Option<f64> {
        let served = self.measured().saturating_sub(self.down + self.lost);
        let hundredths = (served * 10_000).checked_div(self.measured())?;
        Some(f64::from(u32::try_from(hundredths).ok()?) / 100.0)
    }
}

/// A full or partial outage.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Outage {
    /// Its start and end.
    pub period: Range<Ms>,
    /// Whether only some users were affected.
    pub is_partial: bool,
    /// The regions of a partial outage, if they are known.
    pub regions: BTreeSet<String>,
}

impl From<Outage> for Reported {
    fn from(outage: Outage) -> Self {
        Self {
            from: Time::from_unix_ms(outage.period.start),
            to: Time::from_unix_ms(outage.period.end),
            is_partial: outage.is_partial,
            regions: outage.regions,
        }
    }
}

impl Timeline {
    /// Returns the time in each state during a period.
    #[must_use]
    pub fn totals(&self, period: &Range<Ms>) -> Totals {
        let mut totals = Totals::default();
        for (part, span) in self.within(period) {
            totals.add(span.service, span.loss, part.end - part.start);
        }
        totals
    }

    /// Like [`Self::totals`], for the users of one region. It also loses the failures that an agent's path
    /// can cause.
    #[must_use]
    pub fn region_totals(&self, region: &str, period: &Range<Ms>) -> Totals {
        let mut totals = Totals::default();
        for (part, span) in self.within(period) {
            let loss = match &span.regions {
                _ if !span.service.is_serving() && span.service != Service::Partial => Share::NONE,
                Some(measured) => measured.get(region).copied().unwrap_or_default(),
                None if self.regions_of(&part, span).contains(region) => Share::ALL,
                None => Share::NONE,
            };
            totals.add(span.service, loss, part.end - part.start);
        }
        totals
    }

    /// Returns the regions of a part of a partial outage.
    fn regions_of(&self, part: &Range<Ms>, span: &Span) -> BTreeSet<String> {
        if span.service != Service::Partial {
            return BTreeSet::new();
        }
        let first = self
            .faults
            .partition_point(|fault| fault.period.end <= part.start);
        let faults = self.faults[first..].iter();
        let faults = faults.take_while(|fault| fault.period.start < part.end);
        let named = faults.flat_map(|fault| &fault.regions);
        named.chain(span.failing_regions()).cloned().collect()
    }

    /// Returns the figures of a period that has elapsed.
    #[must_use]
    pub fn availability(&self, period: &Range<Ms>) -> Availability {
        let totals = self.totals(period);
        let length = period.end.saturating_sub(period.start);
        let known = totals.measured() + totals.maintenance;
        Availability {
            uptime_percent: totals.uptime_percent(),
            observed_percent: observed_percent(known, length),
            outage_seconds: totals.down / 1000,
            partial_outage_seconds: totals.partial / 1000,
            maintenance_seconds: totals.maintenance / 1000,
            unobserved_seconds: (length - known) / 1000,
            degraded_seconds: totals.degraded / 1000,
        }
    }

    /// Returns the full and partial outages, oldest first. Each is cut to the period.
    #[must_use]
    pub fn outages(&self, period: &Range<Ms>) -> Vec<Outage> {
        let mut outages = Vec::<Outage>::new();
        for (part, span) in self
            .within(period)
            .filter(|(_, span)| span.service.is_failing())
        {
            let is_partial = span.service == Service::Partial;
            let regions = self.regions_of(&part, span);
            match outages.last_mut() {
                Some(last) if last.period.end == part.start && last.is_partial == is_partial => {
                    last.period.end = part.end;
                    last.regions.extend(regions);
                }
                Some(_) | None => outages.push(Outage {
                    period: part,
                    is_partial,
                    regions,
                }),
            }
        }
        outages
    }
}
