//! The four rules that a pair must meet. Each error says what people were told instead.

use std::ops::Range;

use api_types::Time;

use super::distractions::{Distraction, INTERRUPTION, LONG_SPAN};
use super::{FAULT_END, FAULT_START, INTERVAL, Pair, STORY_END};
use crate::world::{Account, Message};
use crate::{SECOND, START};

/// How many seconds later than without the distraction a page may come.
pub(super) const MAX_DELAY: u64 = INTERVAL + 30;
/// How many seconds two accounts of a start or an end may differ. Accounts round to seconds.
pub(super) const TOLERANCE: u64 = INTERVAL + 2;

type Breach = String;

pub(super) fn second(time: Time) -> u64 {
    (time.0.as_millisecond().cast_unsigned() - START) / SECOND
}

/// Returns the first page about the fault.
pub(super) fn page(account: &Account) -> Option<&Message> {
    account.pages.iter().find(|page| page.at >= FAULT_START)
}

/// Returns the time from the start of the fault's first full outage in the report to the end of its last.
fn reported(account: &Account) -> Option<Range<u64>> {
    let outages = account.outages.iter();
    let mut full = outages.filter(|outage| !outage.is_partial && second(outage.to) > FAULT_START);
    let first = full.next()?;
    Some(second(first.from)..second(full.next_back().unwrap_or(first).to))
}

/// Returns the seconds that the resolution of the fault states, as in "(ended 12:05 after 4 min 2 s)".
pub(super) fn resolved_after(account: &Account) -> Option<u64> {
    let (_, headline) = account.alerts.iter().find_map(|(opening, end)| {
        let is_page = opening.content.is_critical && opening.content.monitors & 1 == 1;
        end.as_ref().filter(|(at, _)| is_page && *at >= FAULT_END)
    })?;
    let (_, duration) = headline.strip_suffix(')')?.rsplit_once(" after ")?;

    let words = Vec::from_iter(duration.split(' '));
    let seconds = |part: &[&str]| {
        let unit = if *part.get(1)? == "min" { 60 } else { 1 };
        Some(unit * part[0].parse::<u64>().ok()?)
    };
    words.chunks(2).map(seconds).sum()
}

/// Fails if a page is resolved while the fault continues.
pub(super) fn check_no_false_recovery(account: &Account) -> Result<(), Breach> {
    for (opening, end) in &account.alerts {
        let is_page = opening.content.is_critical && opening.content.monitors & 1 == 1;
        if let Some((at, headline)) = end
            && is_page
            && opening.at >= FAULT_START
            && *at < FAULT_END
            && headline.starts_with("RESOLVED")
        {
            return Err(format!("resolved at {at} s, during the fault: {headline}"));
        }
    }
    Ok(())
}

/// Rules 1 to 3: the fault is told as it is without the distraction. Times may differ by `tolerance`.
pub(super) fn compare(
    pair: &Pair,
    account: &Account,
    expected: &Account,
    tolerance: u64,
) -> Result<(), Breach> {
    let expected_page = page(expected).ok_or("no page even without the distraction")?;
    check_page(pair, account, expected_page)?;
    check_no_false_recovery(account)?;
    check_times(pair, account, expected, tolerance)
}

/// Rules 1 and 2: the page comes in time, and names the same error and no fact of another monitor.
pub(super) fn check_page(pair: &Pair, account: &Account, expected: &Message) -> Result<(), Breach> {
    let wait = if pair.distraction == Distraction::LongSpan {
        LONG_SPAN
    } else if pair.distraction == Distraction::Maintenance {
        INTERRUPTION
    } else {
        0
    };
    let page = page(account).ok_or("no page")?;
    if page.at > expected.at + wait + MAX_DELAY {
        return Err(format!("late page: {} s later", page.at - expected.at));
    }

    let expected = &expected.content.headline;
    let (_, error) = expected.rsplit_once(": ").unwrap_or(("", expected));
    if !page.content.text.contains(error) {
        return Err(format!("another error: {}", page.content.headline));
    }

    // Only the neighbour has had a deploy, of the version `v0`.
    let is_alone = page.content.monitors == 1;
    if is_alone && pair.distraction.monitors() > 1 && page.content.text.contains(" v0") {
        return Err(format!("another monitor's deploy: {}", page.content.text));
    }
    Ok(())
}

/// Rule 3: the report has the same start and end, and the resolution and the public page agree with it.
fn check_times(
    pair: &Pair,
    account: &Account,
    expected: &Account,
    tolerance: u64,
) -> Result<(), Breach> {
    let mut expected = reported(expected).ok_or("no outage even without the distraction")?;
    let outage = reported(account).ok_or("no outage in the report")?;
    // Maintenance is no downtime, although the resolution dates the problem from its first failure.
    let mut muted = 0;
    if pair.distraction == Distraction::Maintenance {
        muted = FAULT_START + INTERRUPTION - expected.start;
        expected.start += muted;
    }
    let differ = |one: u64, other: u64| one.abs_diff(other) > tolerance;
    if differ(outage.start, expected.start) || differ(outage.end, expected.end) {
        return Err(format!("other times: {outage:?} instead of {expected:?}"));
    }

    let duration = outage.end - outage.start;
    let earlier = account.outages.iter().filter(|earlier| !earlier.is_partial);
    let earlier = earlier.filter(|earlier| second(earlier.to) <= FAULT_START);
    let earlier: u64 = earlier
        .map(|earlier| second(earlier.to) - second(earlier.from))
        .sum();
    let public = account.uptime.map_or(0, |uptime| uptime.down / SECOND);
    if differ(public, earlier + duration) {
        return Err(format!(
            "other downtime: {public} s instead of {duration} s"
        ));
    }

    // The resolution of a shared incident covers the neighbour too.
    if pair.distraction.monitors() > 1 {
        return Ok(());
    }
    let resolved = resolved_after(account).ok_or("no resolution")?;
    if differ(resolved, duration) && differ(resolved, duration + muted) {
        return Err(format!(
            "other duration: {resolved} s instead of {duration} s"
        ));
    }
    Ok(())
}

/// Fails if a healthy server is blamed, or loses uptime.
pub(super) fn check_blameless(pair: &Pair, account: &Account) -> Result<(), Breach> {
    // The other distractions are problems of the monitor, about which it may warn.
    let is_about_agent = matches!(pair.distraction, Distraction::Agent(_));
    for (Message { content, .. }, _) in &account.alerts {
        let is_blame = content.monitors & 1 == 1
            && (content.is_critical || is_about_agent && !content.headline.contains("no verdict"));
        if is_blame {
            return Err(format!("blame: {}", content.headline));
        }
    }

    match account.outages.first() {
        Some(outage) => Err(format!("lost uptime from {} s", second(outage.from))),
        None => Ok(()),
    }
}

/// Rule 4: the distraction alone blames no healthy server, wakes nobody, and leaves the server watched.
pub(super) fn check_harmless(pair: &Pair, account: &Account) -> Result<(), Breach> {
    if matches!(pair.distraction, Distraction::EarlierOutage(_)) {
        return Ok(());
    }
    check_blameless(pair, account)?;

    let mut alerts = account.alerts.iter().map(|(opening, _)| &opening.content);
    if let Some(page) = alerts.find(|content| content.is_critical) {
        return Err(format!("needless page: {}", page.headline));
    }
    let unobserved = account.availability.as_ref();
    let unobserved = unobserved.map_or(STORY_END, |figures| figures.unobserved_seconds);
    if unobserved > INTERRUPTION + MAX_DELAY {
        return Err(format!("no data for {unobserved} s"));
    }
    Ok(())
}
