mod samples;

use std::path::Path;

use roxmltree::{Document, Node};
use serde_json::{Value, json};

use super::*;

const MARKUP: &str = "<script>alert(1)</script>\"'><img src=x>]]>&amp;\0\u{1b}\u{202e}";
/// [`MARKUP`] as a reader must see it.
const SHOWN: &str = "<script>alert(1)</script>\"'><img src=x>]]>&amp;\u{fffd}\u{fffd}\u{fffd}";

fn children<'a>(node: Node<'a, 'a>, name: &str) -> Vec<Node<'a, 'a>> {
    let name = ("http://www.w3.org/2005/Atom", name);
    node.children()
        .filter(|child| child.has_tag_name(name))
        .collect()
}

fn summary(page: &Page) -> Value {
    serde_json::from_str(&summary_json(page)).unwrap()
}

/// Set `STATUS_PAGE_SAMPLES` to a directory to look at the samples in a browser.
#[test]
fn pages_show_their_state_without_inline_code() {
    let pages = [
        ("healthy", samples::healthy(), "All systems operational"),
        ("fault", samples::fault(), "Some systems are down"),
        ("empty", samples::empty(), "No data"),
        (
            "markup",
            samples::with_text(&MARKUP.repeat(2)),
            "Some systems are down",
        ),
    ];
    for (name, page, headline) in pages {
        let text = html(&page, "").unwrap();
        assert!(
            text.contains(&format!("<h2 id=\"headline\">{headline}</h2>")),
            "{name}"
        );
        assert_eq!(
            text.matches("data-day=").count(),
            90 * page.components.len()
        );
        for forbidden in ["<style", " style=", "<script>", "http://", "https://"] {
            assert!(!text.contains(forbidden), "{name}: {forbidden}");
        }
        if let Some(directory) = std::env::var_os("STATUS_PAGE_SAMPLES") {
            let write = |file: &str, text: &str| {
                std::fs::write(Path::new(&directory).join(file), text).unwrap()
            };
            write(&format!("{name}.html"), &text);
            write(
                &format!("{name}.svg"),
                &badge(&page.components[0].name, page.state()).unwrap(),
            );
            write("icon.svg", &icon(page.state()));
            write("style.css", STYLESHEET);
            write("refresh.js", SCRIPT);
        }
    }
}

#[test]
fn uptime_of_a_new_component_covers_only_its_own_days() {
    let text = html(&samples::healthy(), "").unwrap();
    // The last component was added 52 days before today.
    assert_eq!(text.matches("uptime over 53 days").count(), 1);
    assert_eq!(text.matches("uptime over 90 days").count(), 3);
}

#[test]
fn markup_adds_no_element_or_attribute_to_the_page() {
    let plain = html(&samples::with_text("plain"), "").unwrap();
    let hostile = html(&samples::with_text(MARKUP), "").unwrap();
    for c in ['<', '>', '"', '\'', '\0', '\u{1b}', '\u{202e}'] {
        assert_eq!(
            hostile.matches(c).count(),
            plain.matches(c).count(),
            "{c:?}"
        );
    }
    assert_eq!(
        hostile.matches("alert(1)").count(),
        plain.matches("plain").count()
    );
}

#[test]
fn markup_stays_text_in_the_feed_the_badge_and_json() {
    let page = samples::with_text(MARKUP);
    let text = feed(&page).unwrap();
    let document = Document::parse(&text).unwrap();
    let root = document.root_element();
    assert_eq!(children(root, "title")[0].text(), Some(SHOWN));
    for entry in children(root, "entry") {
        assert!(children(entry, "title")[0].text().unwrap().ends_with(SHOWN));
        assert_eq!(
            children(entry, "content")[0].attribute("type"),
            Some("text")
        );
    }

    let text = badge(&page.title, State::Outage).unwrap();
    let svg = Document::parse(&text).unwrap();
    let label = format!("{SHOWN}: Outage");
    assert_eq!(svg.root_element().attribute("aria-label"), Some(&*label));
    for document in [&document, &svg] {
        let mut names = document.descendants().map(|node| node.tag_name().name());
        assert!(!names.any(|name| name == "script" || name == "img"));
    }

    let summary = summary(&page);
    assert_eq!(summary["components"][0]["name"], SHOWN);
    assert_eq!(
        summary["incidents"][0]["incident_updates"][0]["body"],
        SHOWN
    );
}

/// RFC 4287, sections 4.1.1, 4.1.2 and 4.2.6.
#[test]
fn feed_has_the_required_elements_and_stable_entries() {
    for (page, count) in [(samples::fault(), 6), (samples::empty(), 0)] {
        let text = feed(&page).unwrap();
        let document = Document::parse(&text).unwrap();
        let root = document.root_element();
        assert_eq!(children(children(root, "author")[0], "name").len(), 1);
        let entries = children(root, "entry");
        assert_eq!(entries.len(), count);
        let mut ids = std::collections::BTreeSet::new();
        for node in entries.into_iter().chain([root]) {
            let [id, _, updated] = ["id", "title", "updated"].map(|name| {
                let found = children(node, name);
                assert_eq!(found.len(), 1, "{name}");
                found[0].text().unwrap()
            });
            assert!(id.contains(':') && ids.insert(id), "{id}");
            assert!(updated.parse::<jiff::Timestamp>().unwrap() <= page.updated);
        }
    }
    let mut later = samples::fault();
    later.updated += jiff::SignedDuration::from_mins(5);
    assert_eq!(feed(&later).unwrap(), feed(&samples::fault()).unwrap());
}

#[test]
fn summary_uses_the_statuspage_vocabulary() {
    let summary = summary(&samples::fault());
    let status = json!({ "indicator": "major", "description": "Partial System Outage" });
    assert_eq!(summary["status"], status);
    assert_eq!(summary["page"]["updated_at"], "2026-03-17T14:05:00.000Z");
    let components = summary["components"].as_array().unwrap().iter();
    let states: Vec<&Value> = components.map(|component| &component["status"]).collect();
    assert_eq!(
        states,
        [
            "major_outage",
            "partial_outage",
            "operational",
            "operational"
        ]
    );
    let [incident] = &summary["incidents"].as_array().unwrap()[..] else {
        panic!("the summary lists only unresolved incidents");
    };
    assert_eq!(incident["name"], "Outage affecting Documentation search");
    assert_eq!(incident["components"][0]["id"], "documentation-search");
    let maintenance = &summary["scheduled_maintenances"][0];
    assert_eq!(maintenance["status"], "scheduled");
    assert_eq!(maintenance["scheduled_for"], "2026-03-22T02:00:00.000Z");
    let short: Value = serde_json::from_str(&status_json(&samples::fault())).unwrap();
    assert_eq!(short, json!({ "page": summary["page"], "status": status }));
}

#[test]
fn missing_data_is_not_described_as_operational() {
    let summary = summary(&samples::empty());
    assert_eq!(summary["status"]["description"], "No Data");
    assert_eq!(summary["components"][0]["no_data"], true);
    let mut page = samples::healthy();
    page.components[1].state = State::NoData;
    assert_eq!(page.headline(), "No known problems");
    assert_eq!(
        page.detail(),
        "No current measurements are available for Tickets."
    );
}

#[test]
fn maintenance_has_its_true_creation_and_only_times_that_the_script_converts() {
    let mut page = samples::fault();
    let period = page.maintenance[0].clone();
    page.updated = period.from + jiff::SignedDuration::from_mins(1);
    page.maintenance[0].planned_at = Some(period.from);

    let summary: Value = serde_json::from_str(&summary_json(&page)).unwrap();
    assert_eq!(
        summary["scheduled_maintenances"][0]["created_at"],
        "2026-03-22T02:00:00.000Z"
    );

    let html = html(&page, "").unwrap();
    let card = html.split("card event maintenance").nth(1).unwrap();
    let card = card.split("</article>").next().unwrap();
    assert_eq!(
        card.matches("UTC").count(),
        card.matches("UTC</time>").count(),
        "{card}"
    );
}
