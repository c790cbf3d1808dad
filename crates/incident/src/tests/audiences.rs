//! Notes and responses in incidents that several owners share.

use std::collections::BTreeSet;

use api_types::incidents::{Incident, TimelineEvent};

use super::World;
use super::storms::after_outages;
use crate::{Author, Engine, Ms, Note, RevisionError};

/// The only user who is not restricted to the monitor of the same name.
const ADMIN: &str = "admin";

impl World {
    /// Acts on the newest incident, and restarts the engine.
    fn act<T>(
        &mut self,
        name: &str,
        action: impl FnOnce(&mut Engine, u64, Author<'_>, Ms) -> T,
    ) -> T {
        let own = BTreeSet::from([name.to_owned()]);
        let monitors = (name != ADMIN).then_some(&own);
        let (id, now) = (self.engine.last_id(), self.now());

        let author = Author {
            monitors,
            ..Author::unrestricted(name)
        };

        let result = action(&mut self.engine, id, author, now);
        self.commit();
        self.restart();
        result
    }

    fn write(&mut self, user: &str, text: &str) {
        let note = Some(Note {
            text: text.to_owned(),
            is_public: true,
        });
        self.act(user, |engine, id, author, now| {
            engine.add_note(id, note, author, now).unwrap()
        });
    }

    fn withdraw(&mut self, user: &str, number: usize) -> Result<(), RevisionError> {
        self.act(user, |engine, id, author, now| {
            engine.revise_note(id, number, None, author, now)
        })
    }

    fn acknowledge_as(&mut self, user: &str) {
        self.act(user, |engine, id, author, now| {
            engine.acknowledge(id, None, author, now).unwrap()
        });
    }

    fn seen_by(&self, user: &str) -> Incident {
        let record = self.rows.record(self.engine.last_id());
        record.render(|name| user == ADMIN || name == user)
    }

    fn notes_of(&self, user: &str) -> Vec<String> {
        let entries = self.seen_by(user).timeline.into_iter();
        let notes =
            entries.filter(|entry| entry.event == TimelineEvent::Note && entry.actor.is_some());
        notes.map(|note| note.text).collect()
    }

    /// Returns the state for `bank`, for `shop` and for channels.
    fn states(&self) -> String {
        ["bank", "shop", ADMIN]
            .map(|user| self.seen_by(user).state.to_string())
            .join(" ")
    }
}

/// Returns a storm and a hosting provider's outage. Each has the member `bank`.
fn shared_incidents() -> [World; 2] {
    [
        after_outages(10, "bank@h outage!"),
        World::run("bank@h outage!"),
    ]
}

#[test]
fn a_note_belongs_to_its_authors_members_at_the_time_of_writing() {
    for mut world in shared_incidents() {
        world.write(ADMIN, "early");
        world.set("shop@h", "outage!");
        world.write("bank", "own");
        world.write(ADMIN, "both");

        assert_eq!(world.notes_of("bank"), ["early", "own", "both"]);
        assert_eq!(world.notes_of("shop"), ["both"]);
    }
}

#[test]
fn a_key_revises_only_its_own_notes_by_the_numbers_that_it_sees() {
    let mut world = World::run("bank@h outage!");
    world.write(ADMIN, "early");
    world.set("shop@h", "outage!");
    world.write("shop", "own");
    world.write(ADMIN, "both");

    assert_eq!(world.withdraw("shop", 2), Err(RevisionError::Shared));
    assert_eq!(world.withdraw("shop", 3), Err(RevisionError::Unknown));
    world.withdraw("shop", 1).unwrap();
    world.withdraw(ADMIN, 1).unwrap();
    assert_eq!(
        world.notes_of("shop"),
        ["own", "both", "Public note 1 was withdrawn: own"]
    );
}

#[test]
fn the_alert_is_acknowledged_once_every_failing_member_is() {
    for mut world in shared_incidents() {
        world.set("shop@h", "outage!");
        world.acknowledge_as("bank");
        world.wait(60);
        assert_eq!(world.states(), "acknowledged open open");

        world.acknowledge_as("shop");
        assert_eq!(world.states(), ["acknowledged"; 3].join(" "));

        // A failure that outlasts maintenance is new.
        world.set("shop@h", "maintenance");
        world.wait(60);
        world.set("shop@h", "outage!");
        assert_eq!(world.states(), "acknowledged open open");

        world.set("shop@h", "up");
        world.wait(60);
        assert_eq!(world.states(), "acknowledged open acknowledged");
    }
}

#[test]
fn a_keys_snooze_covers_its_members_and_ends_with_a_page() {
    for mut world in shared_incidents() {
        world.set("shop@h", "outage!");
        world.act("bank", |engine, id, author, now| {
            engine.resolve(id, None, author, None, now).unwrap()
        });
        assert_eq!(world.states(), "resolved open open");

        world.acknowledge_as("shop");
        world.wait(299);
        assert_eq!(world.states(), "resolved acknowledged acknowledged");

        let pages = world.pages;
        world.wait(1);
        assert_eq!(world.states(), "open acknowledged open");
        assert_eq!(world.pages, pages + 1);
    }
}
