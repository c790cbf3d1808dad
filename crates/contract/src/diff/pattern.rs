//! Compares two values of `pattern` by running their automata side by side.

use std::collections::BTreeSet;

use regex_automata::hybrid::dfa::DFA;
use regex_automata::nfa::thompson;
use regex_automata::util::{start, syntax};
use regex_automata::{Anchored, MatchKind};

use super::recorder::{Direction, Effect, Recorder};

const MAX_PATTERN_BYTES: usize = 512;
const MAX_NFA_BYTES: usize = 32 << 10;
/// The work of compiling both patterns, and of one transition.
const COMPILE_WORK: usize = 1000;
const STEP_WORK: usize = 4;
/// Syntax that means something else in ECMA-262, which JSON Schema uses.
const FOREIGN_SYNTAX: [&str; 11] = [
    "&&", "--", "~~", "[[", "[:", "[]", "[^]", r"\x", r"\u", r"\<", r"\>",
];

pub(super) fn compare(recorder: &mut Recorder, direction: Direction, old: &str, new: &str) {
    let [from, to] = [old, new].map(|pattern| model::text::line(pattern, 80));
    let description = format!("the pattern changed from `{from}` to `{to}`");
    let effect = match differences(recorder, old, new) {
        None => return recorder.add_unclassified(&description),
        Some([false, false]) => return,
        Some([false, true]) => Effect::Wider,
        // A change in both directions is listed once, by the half that breaks clients.
        Some([true, true]) if direction == Direction::Output => Effect::Wider,
        Some([true, _]) => Effect::Narrower,
    };
    recorder.add_schema_change(direction, effect, &description);
}

/// Returns whether some string matches only `old`, and whether some matches only `new`.
fn differences(recorder: &mut Recorder, old: &str, new: &str) -> Option<[bool; 2]> {
    recorder.spend(|| COMPILE_WORK)?;
    let (old, new) = (compile(old)?, compile(new)?);
    let (mut old_cache, mut new_cache) = (old.create_cache(), new.create_cache());
    // The patterns are ASCII, so 0x81 can stand for other white space, and 0x80 for the rest of Unicode.
    let mut alphabet = Vec::from_iter(0..=0x81);
    alphabet.dedup_by_key(|byte| (old.byte_classes().get(*byte), new.byte_classes().get(*byte)));

    let start = start::Config::new().anchored(Anchored::Yes);
    let first = (
        old.start_state(&mut old_cache, &start).ok()?,
        new.start_state(&mut new_cache, &start).ok()?,
    );
    let mut seen = BTreeSet::from([first]);
    let mut rest = vec![first];
    let mut found = [false; 2];
    while let Some((before, after)) = rest.pop() {
        recorder.spend(|| alphabet.len() * STEP_WORK)?;
        let matched = old.next_eoi_state(&mut old_cache, before).ok()?.is_match();
        let matches = new.next_eoi_state(&mut new_cache, after).ok()?.is_match();
        found[0] |= matched && !matches;
        found[1] |= matches && !matched;

        for byte in &alphabet {
            let next = (
                old.next_state(&mut old_cache, before, *byte).ok()?,
                new.next_state(&mut new_cache, after, *byte).ok()?,
            );
            if seen.insert(next) {
                rest.push(next);
            }
        }
    }
    Some(found)
}

/// Returns an automaton for the whole strings in which the pattern matches anywhere (validation §6.3.3).
fn compile(pattern: &str) -> Option<DFA> {
    if pattern.len() > MAX_PATTERN_BYTES
        || !pattern.is_ascii()
        || FOREIGN_SYNTAX.iter().any(|part| pattern.contains(part))
    {
        return None;
    }

    let pattern = &pattern
        .replace(r"\\", r"\x5C")
        .replace(r"\s", r"[\s\x81]")
        .replace(r"\S", r"[^\s\x81]");
    let dialect = syntax::Config::new().unicode(false).utf8(false).crlf(true);
    // An unbalanced pattern could otherwise become valid inside the group.
    syntax::parse_with(pattern, &dialect).ok()?;

    // Clearing a full cache would renumber the states, so it must fail instead.
    let config = DFA::config()
        .match_kind(MatchKind::All)
        .minimum_cache_clear_count(Some(0));
    DFA::builder()
        .configure(config)
        .syntax(dialect)
        .thompson(
            thompson::Config::new()
                .utf8(false)
                .nfa_size_limit(Some(MAX_NFA_BYTES)),
        )
        .build(&format!("(?s:.)*(?:{pattern})(?s:.)*"))
        .ok()
}
