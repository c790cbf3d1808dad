//! Where a probe spends its time.

use std::num::NonZeroU16;

use serde::{Deserialize, Serialize};

use crate::stages::evidence::Timing;

/// The subject of a sentence about each part.
const NAMES: [&str; 5] = [
    "The DNS lookup's time",
    "The time to connect",
    "The TLS handshake's time",
    "The time on the network",
    "The server's own time",
];
/// A usual part moves by one in this many of its distance to a new probe's.
const SMOOTHING: u16 = 16;

/// The milliseconds of each part in [`NAMES`], if it was measured.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Parts([Option<NonZeroU16>; NAMES.len()]);

/// One part of a slow probe.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Rise {
    pub(crate) name: &'static str,
    pub(crate) current: u16,
    pub(crate) usual: u16,
}

impl Rise {
    pub(crate) const fn ms(self) -> u16 {
        self.current.saturating_sub(self.usual)
    }
}

impl Parts {
    pub(crate) fn of(timing: &Timing) -> Self {
        let connect_us = timing
            .handshake_us
            .map(|us| us.saturating_sub(timing.tls_us.unwrap_or(0)));
        let all = [
            timing.dns_us,
            connect_us,
            timing.tls_us,
            timing.network_us,
            timing.server_us,
        ];
        Self(all.map(|us| {
            let ms = u16::try_from(us?.div_ceil(1000)).unwrap_or(u16::MAX);
            NonZeroU16::new(ms.max(1))
        }))
    }

    /// Returns the milliseconds of DNS, connect, TLS, network and server time.
    pub(crate) fn ms(self) -> [Option<u16>; NAMES.len()] {
        self.0.map(|part| part.map(NonZeroU16::get))
    }

    /// Moves each part towards that of a probe.
    pub(super) fn follow(&mut self, probe: Self) {
        for (usual, measured) in self.0.iter_mut().zip(probe.0) {
            let Some(measured) = measured.map(NonZeroU16::get) else {
                continue;
            };
            let before = usual.map_or(measured, NonZeroU16::get);
            let step = before.abs_diff(measured).div_ceil(SMOOTHING);
            *usual = NonZeroU16::new(if measured > before {
                before + step
            } else {
                before - step
            });
        }
    }

    /// Returns parts whose sum is at most `total_ms`, if that is possible with a millisecond for each.
    ///
    /// A slow probe moves the average of a part more than that of the total. The excess is therefore taken
    /// from the largest part first.
    pub(crate) fn within(mut self, total_ms: f32) -> Self {
        let sum: u32 = self.ms().into_iter().flatten().map(u32::from).sum();
        let mut excess = sum.saturating_sub(total_ms as u32);

        let mut parts = self.0.each_mut();
        parts.sort_by_key(|part| std::cmp::Reverse(**part));
        for part in parts.into_iter().flatten() {
            let cut = u16::try_from(excess)
                .unwrap_or(u16::MAX)
                .min(part.get() - 1);
            *part = NonZeroU16::new(part.get() - cut).unwrap_or(NonZeroU16::MIN);
            excess -= u32::from(cut);
        }
        self
    }

    /// Returns the part that exceeds its usual time the most.
    pub(crate) fn largest_rise(self, usual: Self) -> Option<Rise> {
        let rises = (0..NAMES.len()).filter_map(|index| {
            Some(Rise {
                name: NAMES[index],
                current: self.0[index]?.get(),
                usual: usual.0[index]?.get(),
            })
        });
        rises.max_by_key(|rise| rise.ms())
    }
}
