//! The text output of `parallax slo`.

use api_types::slos::{BurnAlert, CheckedSlo, SloFigures, SloStatus};

use crate::table::{join, optional, seconds, table, text};

pub(super) fn list(slos: &[SloStatus]) -> String {
    if slos.is_empty() {
        return String::new();
    }
    let header = [
        "NAME",
        "OBJECTIVE",
        "ACTUAL",
        "BUDGET LEFT",
        "BURN 1H",
        "OBSERVED",
    ];
    let mut rows = vec![header.map(str::to_owned)];
    rows.extend(slos.iter().map(|slo| {
        [
            text(&slo.name),
            objective(slo),
            indicator(&slo.figures),
            budget(&slo.figures),
            burn_rate(slo.burn_rate("1h")),
            observed(&slo.figures),
        ]
    }));
    table(&rows)
}

pub(super) fn status(checked: &CheckedSlo) -> String {
    let slo = &checked.status;
    let rates = slo.burn_rates.iter();
    let rates = rates.map(|burn| format!("{} {}", burn.window, burn_rate(burn.rate)));
    let mut monitors = join(&slo.monitors, ", ");
    if slo.monitor_count == 0 {
        monitors = "none; check the SLO's `monitors` or `labels`".to_owned();
    } else if slo.monitor_count > slo.monitors.len() {
        monitors += &format!(" and {} more", slo.monitor_count - slo.monitors.len());
    }
    let latency = slo.latency_ms.map(|limit| format!(", within {limit} ms"));
    let mut rows = vec![
        row("SLO", text(&slo.name)),
        row("Objective", objective(slo) + &latency.unwrap_or_default()),
        row("Monitors", monitors),
    ];
    if !checked.login_only.is_empty() {
        let names = join(&checked.login_only, ", ");
        rows.push(row(
            "Note",
            format!("only the login was checked for {names}"),
        ));
    }
    let reason = checked.stale_reason.iter();
    rows.extend(reason.map(|it| row("Not current", text(it))));
    rows.extend(figure_rows(&slo.figures));
    rows.push(row("Observed", observed(&slo.figures) + " of the window"));
    rows.push(row("Burn rate", join(rates, ", ")));
    rows.extend(slo.alerts.iter().map(|it| row("Alert", alert(it))));
    if let Some(at) = slo.changed_at {
        let note = format!("{}; earlier probes keep the earlier selection", seconds(at));
        rows.push(row("Changed", note));
    }
    let note = if slo.backfilling {
        "; earlier results are still being counted"
    } else {
        ""
    };
    rows.push(row("As of", seconds(slo.as_of) + note));
    crate::table::columns(&rows)
}

pub(super) fn check(checked: &CheckedSlo) -> String {
    let slo = &checked.status;
    let (name, figures) = (text(&slo.name), &slo.figures);
    if figures.total == 0 {
        return format!("{name}: no probes have been counted, so the error budget is unknown\n");
    }
    let state = if figures.is_exhausted() {
        "the error budget is spent".to_owned()
    } else if let Some(reason) = &checked.stale_reason {
        return format!("{name}: the error budget is unknown: {}\n", text(reason));
    } else {
        format!("{} of the error budget is left", budget(figures))
    };
    let (actual, objective) = (indicator(figures), objective(slo));
    format!(
        "{name}: {state}; {actual} against an objective of {objective}, with {} of the window observed\n",
        observed(figures)
    )
}

pub(super) fn report(slo: &SloStatus) -> String {
    let Some(report) = &slo.report else {
        return String::new();
    };
    let note = if report.complete { "" } else { " (so far)" };
    let mut summary = vec![
        row("SLO", text(&slo.name)),
        row("Month", text(&report.month) + note),
        row("Coverage", report.coverage()),
        row("Objective", format!("{}%", slo.report_objective())),
    ];
    summary.extend(figure_rows(&report.figures));
    let header = ["DATE", "ACTUAL", "GOOD", "FAILED", "SLOW", "EXCLUDED"];
    let mut days = vec![header.map(str::to_owned)];
    days.extend(report.days.iter().map(|day| {
        let figures = &day.figures;
        [
            text(&day.date),
            indicator(figures),
            text(figures.good),
            text(figures.failed),
            text(figures.slow),
            text(figures.excluded.total()),
        ]
    }));
    format!("{}\n{}", crate::table::columns(&summary), table(&days))
}

fn row(label: &str, value: String) -> [String; 2] {
    [label.to_owned(), value]
}

fn figure_rows(figures: &SloFigures) -> [[String; 2]; 4] {
    let (good, failed, slow) = (figures.good, figures.failed, figures.slow);
    let causes = figures.excluded.by_cause().into_iter();
    let causes = causes.filter(|(_, count)| *count > 0);
    let excluded = join(
        causes.map(|(cause, count)| format!("{count} {cause}")),
        ", ",
    );
    let excluded = Some(excluded).filter(|excluded| !excluded.is_empty());
    [
        row("Actual", indicator(figures)),
        row("Budget left", budget(figures)),
        row(
            "Probes",
            format!("{good} good, {failed} failed, {slow} slow"),
        ),
        row("Excluded", excluded.unwrap_or_else(|| "none".to_owned())),
    ]
}

fn observed(figures: &SloFigures) -> String {
    optional(
        figures
            .observed_percent()
            .map(|percent| format!("{percent}%")),
    )
}

fn objective(slo: &SloStatus) -> String {
    format!("{}% {}d", slo.objective, slo.window_days)
}

fn indicator(figures: &SloFigures) -> String {
    indicator_text(figures.indicator, figures.estimated)
}

/// Formats an indicator. It is rounded down, so that a missed objective never appears to be met.
pub(crate) fn indicator_text(indicator: Option<f64>, is_estimated: bool) -> String {
    let note = if is_estimated { " (estimated)" } else { "" };
    let percent = |value: f64| format!("{}%{note}", (value * 1e4 + 1e-6).floor() / 1e4);
    indicator.map_or_else(|| "no data".to_owned(), percent)
}

fn budget(figures: &SloFigures) -> String {
    let left = figures
        .budget_remaining
        .zip(figures.budget_remaining_minutes);
    optional(left.map(|(share, minutes)| match share {
        ..0.0 => "spent".to_owned(),
        _ if minutes < 1.0 => format!("{:.0}%", share * 100.0),
        _ => format!("{:.0}% ({minutes:.0} min)", share * 100.0),
    }))
}

fn burn_rate(rate: Option<f64>) -> String {
    optional(rate.map(|rate| format!("{rate:.1}x")))
}

fn alert(alert: &BurnAlert) -> String {
    let severity = if alert.critical {
        "critical"
    } else {
        "warning"
    };
    let (long, short) = (&alert.long_window, &alert.short_window);
    let threshold = alert.threshold;
    text(format!(
        "{severity}: above {threshold}x over {long} and {short}"
    ))
}

#[cfg(test)]
mod tests {
    use api_types::slos::BurnRate;

    use super::*;

    #[test]
    fn overspent_budget_has_no_size() {
        let figures = SloFigures {
            budget_remaining: Some(-199.0),
            budget_remaining_minutes: Some(-8597.0),
            ..SloFigures::default()
        };
        assert_eq!(budget(&figures), "spent");
    }

    #[test]
    fn list_shows_the_budget_and_never_shows_missing_data_as_success() {
        let new = SloStatus {
            name: "new".to_owned(),
            objective: 99.9,
            window_days: 30,
            ..SloStatus::default()
        };
        let mut docs = new.clone();
        docs.name = "docs".to_owned();
        docs.figures.total = 43_200;
        docs.figures.budget_minutes = 43.2;
        docs.figures.indicator = Some(99.96);
        docs.figures.budget_remaining = Some(0.6);
        docs.figures.budget_remaining_minutes = Some(25.92);
        docs.burn_rates.push(BurnRate {
            window: "1h".to_owned(),
            rate: Some(0.0),
        });
        assert_eq!(
            list(&[docs, new]),
            "NAME  OBJECTIVE  ACTUAL   BUDGET LEFT   BURN 1H  OBSERVED\n\
             docs  99.9% 30d  99.96%   60% (26 min)  0.0x     100%\n\
             new   99.9% 30d  no data  -             -        0%\n"
        );
    }
}
