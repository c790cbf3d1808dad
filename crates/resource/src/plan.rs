//! Computes the effect of a batch of changes. The API, `apply` and the watched directory all use
//! it, and a batch takes effect completely or not at all.

mod references;

use std::collections::BTreeSet;

use model::MonitorId;
use model::monitor::{FieldChange, FieldError, Secret};

use crate::channel::Channel;
use crate::{Kind, Resource, ResourceSet, Spec};

/// A resource to create or replace.
#[derive(Debug, Clone)]
pub struct Put {
    /// Name of the resource.
    pub name: String,
    /// The complete spec. A redaction marker in it keeps the stored secret.
    pub spec: Spec,
    /// The generation that the resource must have, or 0 if it must not exist.
    pub if_generation: Option<u64>,
}

/// The owner of the resources that a batch creates.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Owner<'a> {
    /// The resources have no owner.
    #[default]
    None,
    /// A named source of `parallax apply`.
    Source(&'a str),
    /// The coordinator's monitors directory.
    Directory,
}

/// Changes that are applied together.
#[derive(Debug, Clone, Default)]
pub struct Batch<'a> {
    /// The resources to create or replace, in any order.
    pub puts: Vec<Put>,
    /// A resource to delete.
    pub delete: Option<(Kind, &'a str)>,
    /// The owner of the new resources.
    pub owner: Owner<'a>,
    /// Whether a source also becomes the owner of the resources in `puts` that exist.
    pub adopts: bool,
    /// Whether the owner's resources that are not in `puts` are deleted.
    pub prunes: bool,
}

/// The facts outside the resources on which a plan depends.
pub struct Context<'a> {
    /// The current time, in milliseconds since the Unix epoch.
    pub now_ms: u64,
    /// Whether a monitors directory is configured. Otherwise the API can take over its resources.
    pub has_directory: bool,
    /// The monitors that the batch names and that exist.
    pub monitors: &'a BTreeSet<MonitorId>,
    /// Returns whether the caller may create, change or delete a resource with this spec.
    pub may_change: &'a (dyn Fn(&Spec) -> bool + Sync),
}

/// What a batch does to a resource.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Action {
    /// The resource is new.
    Created,
    /// The spec or the owner changes.
    Changed,
    /// The resource already matches.
    Unchanged,
    /// The resource is deleted.
    Deleted,
}

/// The effect of a batch on one resource.
#[derive(Debug, Clone)]
pub struct Effect {
    /// The resulting resource, or the deleted one.
    pub resource: Resource<Spec>,
    /// What happens to it.
    pub action: Action,
    /// The fields that change, with secrets hidden.
    pub changes: Vec<FieldChange>,
    /// Facts that need attention but do not prevent the change.
    pub warnings: Vec<FieldError>,
}

/// Why a resource prevents a batch.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Reason {
    /// The spec has invalid fields or references.
    Fields(Vec<FieldError>),
    /// The caller may not change the resource.
    Forbidden,
    /// The monitors directory manages the resource.
    InFile,
    /// The monitors directory defines a resource that the API manages.
    InApi,
    /// The resource must not exist, but does.
    Exists,
    /// The resource does not have the required generation.
    Outdated,
    /// The resource to delete does not exist.
    Unknown,
    /// These routes would still use the deleted channel.
    InUse(Vec<String>),
    /// There would be too many resources of this kind.
    Full,
}

/// A resource that prevents a batch.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Rejection {
    /// Kind of the resource.
    pub kind: Kind,
    /// Name of the resource.
    pub name: String,
    /// What is wrong.
    pub reason: Reason,
}

impl Rejection {
    /// Creates the rejection of one resource.
    #[must_use]
    pub fn new(kind: Kind, name: &str, reason: Reason) -> Self {
        let name = model::text::line(name, 64);
        Self { kind, name, reason }
    }
}

impl std::fmt::Display for Rejection {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let noun = self.kind.noun();
        write!(f, "{noun} {}", self.name)?;
        match &self.reason {
            Reason::Fields(errors) => errors.iter().enumerate().try_for_each(|(n, error)| {
                let separator = if n == 0 { ':' } else { ';' };
                write!(f, "{separator} {}: {}", error.pointer, error.detail)
            }),
            Reason::Forbidden => f.write_str(" cannot be changed with this key"),
            Reason::InFile => f.write_str(
                " is defined in a file in --monitors-dir; edit that file, and the change is \
                 applied within seconds",
            ),
            Reason::InApi => f.write_str(
                " was created through the API; delete it, or rename the one in the file",
            ),
            Reason::Exists => f.write_str(" already exists; choose another name, or edit it"),
            Reason::Outdated => {
                f.write_str(" was changed or deleted by another request; read it again and retry")
            }
            Reason::Unknown => f.write_str(" does not exist"),
            Reason::InUse(routes) => {
                let more = if routes.len() > 5 { ", …" } else { "" };
                let routes = routes[..routes.len().min(5)].join(", ");
                write!(
                    f,
                    " is used by these routes: {routes}{more}; change or delete them first"
                )
            }
            Reason::Full => {
                let limit = self.kind.limit();
                write!(
                    f,
                    " would exceed the limit of {limit} {noun}s; delete some first"
                )
            }
        }
    }
}

impl ResourceSet {
    /// Returns the resources after `batch`, and its effects: channels before routes, and deletions
    /// last.
    ///
    /// # Errors
    /// Returns the resources that prevent the batch.
    pub fn plan(
        &self,
        mut batch: Batch<'_>,
        context: &Context<'_>,
    ) -> Result<(Self, Vec<Effect>), Vec<Rejection>> {
        let (mut effects, mut rejections, mut named) = (Vec::new(), Vec::new(), BTreeSet::new());
        let mut puts = std::mem::take(&mut batch.puts);
        puts.sort_by_key(|put| put.spec.kind());
        for put in puts {
            let (kind, name) = (put.spec.kind(), put.name.clone());
            let effect = if named.insert((kind, name.clone())) {
                self.plan_put(put, &batch, context)
            } else {
                let error = FieldError::new("/name", "occurs twice; remove one of them");
                Err(Reason::Fields(vec![error]))
            };
            match effect {
                Ok(effect) => effects.push(effect),
                Err(reason) => rejections.push(Rejection::new(kind, &name, reason)),
            }
        }
        let mut obsolete = self.owned_by(batch.owner);
        obsolete.retain(|(kind, name)| batch.prunes && !named.contains(&(*kind, (*name).into())));
        for (kind, name) in obsolete.into_iter().chain(batch.delete) {
            match self.plan_delete(kind, name, batch.owner, context) {
                Ok(effect) => effects.push(effect),
                Err(reason) => rejections.push(Rejection::new(kind, name, reason)),
            }
        }
        if !rejections.is_empty() {
            return Err(rejections);
        }
        let mut after = self.clone();
        for Effect {
            resource, action, ..
        } in &effects
        {
            match action {
                Action::Created | Action::Changed => after.insert(resource),
                Action::Deleted => after.remove(resource.spec.kind(), &resource.name),
                Action::Unchanged => {}
            }
        }
        references::check(self, &after, &mut effects, context.monitors)?;
        Ok((after, effects))
    }

    /// Returns the resources that `owner` may prune, routes before channels.
    #[must_use]
    pub fn owned_by(&self, owner: Owner<'_>) -> Vec<(Kind, &str)> {
        let is_owned = |found: Resource<Spec>| match owner {
            Owner::None => false,
            Owner::Source(source) => found.source.as_deref() == Some(source),
            Owner::Directory => found.is_in_file,
        };
        let mut owned = Vec::new();
        for &kind in Kind::ALL.iter().rev().filter(|_| owner != Owner::None) {
            let names = self.names(kind).into_iter();
            let names = names.filter(|name| self.get(kind, name).is_some_and(is_owned));
            owned.extend(names.map(|name| (kind, name)));
        }
        owned
    }

    fn plan_put(
        &self,
        put: Put,
        batch: &Batch<'_>,
        context: &Context<'_>,
    ) -> Result<Effect, Reason> {
        let (mut spec, kind) = (put.spec.clone(), put.spec.kind());
        let stored = self.get(kind, &put.name);
        if !(context.may_change)(&spec) {
            return Err(Reason::Forbidden);
        }
        if let Some(stored) = &stored {
            check_access(stored, batch.owner, context)?;
        }
        match (
            put.if_generation,
            stored.as_ref().map_or(0, |s| s.generation),
        ) {
            (Some(0), 1..) => return Err(Reason::Exists),
            (Some(wanted), actual) if wanted != actual => return Err(Reason::Outdated),
            (Some(_) | None, _) => {}
        }
        let mut problems = Vec::from_iter(kind.check_name(&put.name).err());
        problems.extend(spec.problems());
        let mut warnings = Vec::new();
        if let Spec::Channel(channel) = &mut spec {
            let stored = self.channels.get(&put.name).map(|stored| &stored.spec);
            problems.extend(channel.keep_secrets(stored).err().unwrap_or_default());
            // A stored channel may still deliver, so an unchanged file must still apply.
            let has_same_secrets = |stored: &Channel| {
                stored.service() == channel.service() && stored.secrets() == channel.secrets()
            };
            if stored.is_some_and(has_same_secrets) {
                warnings.extend(channel.retirement());
            } else {
                problems.extend(channel.retirement());
            }
        }
        if !problems.is_empty() {
            return Err(Reason::Fields(problems));
        }
        let mut resource = match &stored {
            Some(stored) => stored.with_spec(spec),
            None => Resource::new(put.name, spec, context.now_ms),
        };
        resource.is_in_file = batch.owner == Owner::Directory;
        match batch.owner {
            Owner::Source(source) if stored.is_none() || batch.adopts => {
                resource.source = Some(source.to_owned());
            }
            Owner::Source(source) => warnings.extend(ownership_warning(&resource, source)),
            Owner::None | Owner::Directory => {}
        }
        let (action, changes) = match &stored {
            None => (Action::Created, Vec::new()),
            Some(stored) if *stored == resource => (Action::Unchanged, Vec::new()),
            Some(stored) => {
                resource.generation += u64::from(stored.spec != resource.spec);
                (Action::Changed, changes(stored, &resource))
            }
        };
        Ok(Effect {
            resource,
            action,
            changes,
            warnings,
        })
    }

    fn plan_delete(
        &self,
        kind: Kind,
        name: &str,
        owner: Owner<'_>,
        context: &Context<'_>,
    ) -> Result<Effect, Reason> {
        let resource = self.get(kind, name).ok_or(Reason::Unknown)?;
        check_access(&resource, owner, context)?;
        Ok(Effect {
            resource,
            action: Action::Deleted,
            changes: Vec::new(),
            warnings: Vec::new(),
        })
    }
}

fn check_access(
    stored: &Resource<Spec>,
    owner: Owner<'_>,
    context: &Context<'_>,
) -> Result<(), Reason> {
    if !(context.may_change)(&stored.spec) {
        return Err(Reason::Forbidden);
    }
    match (stored.is_in_file, owner == Owner::Directory) {
        (true, false) if context.has_directory => Err(Reason::InFile),
        (false, true) => Err(Reason::InApi),
        (true | false, _) => Ok(()),
    }
}

fn ownership_warning(resource: &Resource<Spec>, source: &str) -> Option<FieldError> {
    let owner = match resource.source.as_deref() {
        Some(owner) if owner == source => return None,
        Some(owner) => format!("source {owner}"),
        None => "no source".to_owned(),
    };
    let detail = format!(
        "the {} belongs to {owner}, so source {source} does not prune it; apply it once with \
         --adopt to change that",
        resource.spec.kind().noun()
    );
    Some(FieldError::new("/source", detail))
}

/// Returns the fields that differ, without revealing secrets.
fn changes(before: &Resource<Spec>, after: &Resource<Spec>) -> Vec<FieldChange> {
    let [old, new] = [before, after].map(|resource| {
        let mut json = serde_json::to_value(&resource.spec).unwrap_or_default();
        json["source"] = resource.source.clone().into();
        json["managed_by"] = if resource.is_in_file { "file" } else { "api" }.into();
        json
    });
    let mut changes = FieldChange::between(&old, &new);
    let old_secrets = before.spec.secrets();
    for (pointer, secret) in after.spec.secrets() {
        if old_secrets.get(&pointer).is_some_and(|old| *old != secret) {
            changes.push(FieldChange {
                pointer,
                before: Secret::hidden().expose().into(),
                after: Secret::hidden().expose().into(),
            });
        }
    }
    crate::logo::hide_logo(&mut changes);
    changes.sort_by(|a, b| a.pointer.cmp(&b.pointer));
    changes
}
