//! Checks the rules that involve more than one resource.

use std::collections::BTreeSet;

use model::MonitorId;
use model::monitor::FieldError;

use super::{Action, Effect, Reason, Rejection};
use crate::{Kind, ResourceSet, Spec};

/// Checks the limits and the references of a batch that turns `before` into `after`.
pub(super) fn check(
    before: &ResourceSet,
    after: &ResourceSet,
    effects: &mut [Effect],
    monitors: &BTreeSet<MonitorId>,
) -> Result<(), Vec<Rejection>> {
    for &kind in Kind::ALL {
        let is_new = |effect: &&Effect| {
            effect.action == Action::Created && effect.resource.spec.kind() == kind
        };
        if let Some(last) = effects.iter().rfind(is_new)
            && after.names(kind).len() > kind.limit()
        {
            return Err(vec![Rejection::new(
                kind,
                &last.resource.name,
                Reason::Full,
            )]);
        }
    }
    let mut rejections = Vec::new();
    for effect in effects {
        let reason = if effect.action == Action::Deleted {
            in_use(after, effect)
        } else {
            let mut errors = check_monitors(before, effect, monitors);
            errors.extend(resource_problems(after, effect));
            (!errors.is_empty()).then_some(Reason::Fields(errors))
        };
        let (kind, name) = (effect.resource.spec.kind(), &effect.resource.name);
        rejections.extend(reason.map(|reason| Rejection::new(kind, name, reason)));
    }
    if rejections.is_empty() {
        Ok(())
    } else {
        Err(rejections)
    }
}

fn in_use(after: &ResourceSet, deleted: &Effect) -> Option<Reason> {
    if deleted.resource.spec.kind() != Kind::Channel {
        return None;
    }
    let users = after.routes.values().filter(|route| {
        let mut channels = route.spec.channel_references().into_iter();
        channels.any(|(_, name)| *name == deleted.resource.name)
    });
    let users: Vec<String> = users.map(|route| route.name.clone()).collect();
    (!users.is_empty()).then_some(Reason::InUse(users))
}

/// Returns an error for each unknown monitor. One that the stored spec already names was deleted
/// later, and becomes a warning, so that an unchanged file still applies.
fn check_monitors(
    before: &ResourceSet,
    effect: &mut Effect,
    monitors: &BTreeSet<MonitorId>,
) -> Vec<FieldError> {
    let spec = &effect.resource.spec;
    let stored = before.get(spec.kind(), &effect.resource.name);
    let accepted = stored.iter().flat_map(|s| s.spec.monitor_references());
    let accepted: BTreeSet<&MonitorId> = accepted.map(|(_, id)| id).collect();
    let mut errors = Vec::new();
    for (pointer, id) in spec.monitor_references() {
        if monitors.contains(id) {
            continue;
        }
        if accepted.contains(id) {
            let detail = format!("monitor {id} no longer exists and is ignored; remove it");
            effect.warnings.push(FieldError::new(pointer, detail));
        } else {
            let detail = format!("there is no monitor named {id}; create it, or correct the name");
            errors.push(FieldError::new(pointer, detail));
        }
    }
    errors
}

fn resource_problems(after: &ResourceSet, effect: &Effect) -> Vec<FieldError> {
    match &effect.resource.spec {
        Spec::Route(route) => {
            let mut unknown = route.channel_references();
            unknown.retain(|(_, name)| !after.channels.contains_key(*name));
            let describe = |(pointer, name): (String, &String)| {
                let fix = match input::suggest::nearest(name, &after.names(Kind::Channel)) {
                    Some(near) => format!("did you mean `{near}`?"),
                    None => "create it, or correct the name".to_owned(),
                };
                FieldError::new(pointer, format!("there is no channel named {name}; {fix}"))
            };
            unknown.into_iter().map(describe).collect()
        }
        Spec::StatusPage(page) if page.domain.is_some() => {
            let pages = after.status_pages.values();
            let mut others = pages.filter(|other| other.name != effect.resource.name);
            let other = others.find(|other| other.spec.domain == page.domain);
            Vec::from_iter(other.map(|other| {
                let name = &other.name;
                let detail = format!("status page {name} also has this domain; choose another");
                FieldError::new("/domain", detail)
            }))
        }
        Spec::Channel(_) | Spec::Slo(_) | Spec::StatusPage(_) => Vec::new(),
    }
}
