//! Maps the claims of a person to permissions. This module does no IO.

use std::collections::{BTreeMap, BTreeSet};

use model::MonitorId;
use serde::Deserialize;
use serde_json::{Map, Value};

use crate::access::keys::{Scope, grants};
use crate::access::oidc_rules::Claim;

type Claims = Map<String, Value>;

pub(super) const GOOGLE: &str = "https://accounts.google.com";

/// The conditions that a person must meet, and the permissions of their session.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Rule {
    #[serde(default)]
    claims: BTreeMap<String, Claim>,
    email_domain: Option<String>,
    scopes: BTreeSet<Scope>,
    monitors: Option<BTreeSet<MonitorId>>,
}

impl Rule {
    /// Returns the invalid field and its fix, if there is one.
    pub(super) fn problem(&self) -> Option<&'static str> {
        let is_open = |claim: &Claim| {
            claim.patterns().is_empty()
                || claim
                    .patterns()
                    .iter()
                    .any(|it| it.is_empty() || it.starts_with('*'))
        };
        let is_global = self.scopes.contains(&Scope::Admin) || self.scopes.contains(&Scope::Agents);
        Some(if self.claims.is_empty() && self.email_domain.is_none() {
            "claims: the rule would admit every account of the issuer; add claims = { groups = \"NAME\" } or email_domain"
        } else if self.claims.values().any(is_open) {
            "claims: a value is empty or starts with `*`; name the values, or use email_domain for a whole domain"
        } else if self
            .email_domain
            .as_ref()
            .is_some_and(|it| it.is_empty() || it.contains(['@', '*', ' ', ',', '/']))
        {
            "email_domain: must be one domain, such as example.com"
        } else if self.scopes.is_empty() {
            "scopes: is empty; use [\"read\"] for read-only access"
        } else if self.monitors.as_ref().is_some_and(BTreeSet::is_empty) {
            "monitors: is empty; omit it to allow all monitors"
        } else if self.monitors.is_some() && is_global {
            "scopes: admin and agents apply to all monitors; remove them or `monitors`"
        } else {
            return None;
        })
    }

    pub(super) fn needs_email(&self) -> bool {
        self.email_domain.is_some() || self.claims.contains_key("email")
    }

    /// Returns the claims and patterns whose `*` can continue a name, as `acme*` does in `acme-fans`.
    pub(super) fn wide_wildcards(&self) -> impl Iterator<Item = (&String, &String)> {
        let all = self
            .claims
            .iter()
            .flat_map(|(name, claim)| claim.patterns().iter().map(move |it| (name, it)));
        all.filter(|(_, pattern)| {
            let prefix = pattern.strip_suffix('*');
            prefix.is_some_and(|it| it == "/" || !it.ends_with(['/', ':']))
        })
    }

    /// Returns the first condition that a person does not meet, with the cause.
    fn mismatch(&self, claims: &Claims) -> Option<String> {
        if let Some(wanted) = &self.email_domain {
            let address = find(claims, "email").and_then(|it| it.as_str()?.rsplit_once('@'));
            if !address.is_some_and(|(_, domain)| domain.eq_ignore_ascii_case(wanted)) {
                return Some(format!("email_domain: {}", received(claims, "email")));
            }
            // A personal Google account can have a company's address, but has no hosted domain.
            if claims.get("iss").is_some_and(|it| it == GOOGLE) && !claims.contains_key("hd") {
                return Some("email_domain: the Google account is a personal one".to_owned());
            }
        }
        let (name, _) = self
            .claims
            .iter()
            .find(|(name, wanted)| !has(claims, name, wanted))?;
        Some(format!("claims.{name}: {}", received(claims, name)))
    }
}

fn has(claims: &Claims, name: &str, wanted: &Claim) -> bool {
    match find(claims, name) {
        // Unicode case folding would make different addresses equal.
        Some(Value::String(address)) if name == "email" => {
            let patterns = wanted.patterns().iter().map(|it| it.to_ascii_lowercase());
            Claim::Any(patterns.collect()).matches(&address.to_ascii_lowercase().into())
        }
        Some(Value::Array(values)) => values.iter().any(|it| wanted.matches(it)),
        found => found.is_some_and(|it| wanted.matches(it)),
    }
}

/// Describes what the issuer sent for a claim.
fn received(claims: &Claims, name: &str) -> String {
    if let Some(value) = find(claims, name) {
        format!(
            "the issuer sent {}",
            model::text::line(&value.to_string(), 200)
        )
    } else if name == "email" && claims.contains_key(name) {
        "email_verified is not true".to_owned()
    } else if find(claims, &format!("_claim_names.{name}")).is_some() {
        "the issuer sent only a reference, as Entra ID does above 200 groups".to_owned()
    } else {
        format!("the issuer did not send {name}")
    }
}

/// Returns the failed condition of each rule before the first matching one.
pub(super) fn mismatches(rules: &[Rule], claims: &Claims) -> Vec<String> {
    let rules = rules.iter().enumerate();
    rules
        .map_while(|(n, rule)| Some(format!("sso.rules.{n}.{}", rule.mismatch(claims)?)))
        .collect()
}

/// Returns a claim, which can be nested, as in `realm_access.roles`. An address counts only if it is
/// verified, because many issuers let a person enter any.
fn find<'a>(claims: &'a Claims, name: &str) -> Option<&'a Value> {
    if name == "email"
        && !claims
            .get("email_verified")
            .is_some_and(|it| it == true || it == "true")
    {
        return None;
    }
    claims.get(name).or_else(|| {
        let (outer, inner) = name.split_once('.')?;
        find(claims.get(outer)?.as_object()?, inner)
    })
}

/// Returns the name for timelines and the audit log. A person may be able to choose any name other than
/// a verified address, so that is followed by the start of `id`.
pub(super) fn name(claims: &Claims, id: &str) -> String {
    let text = |name| Some(model::text::line(find(claims, name)?.as_str()?, 100));
    text("email").unwrap_or_else(|| {
        let chosen = ["preferred_username", "name", "sub"]
            .into_iter()
            .find_map(text);
        format!("{} ({id:.10})", chosen.unwrap_or_default())
    })
}

/// Returns the scopes of the first matching rule, and the monitors for which any matching rule grants
/// them. A union of the scopes would extend one rule's scopes to another's monitors.
pub(super) fn permissions(
    rules: &[Rule],
    claims: &Claims,
) -> Option<(BTreeSet<Scope>, Option<BTreeSet<String>>)> {
    let matching = rules.iter().filter(|rule| rule.mismatch(claims).is_none());
    let scopes = &matching.clone().next()?.scopes;
    let granting = matching.filter(|rule| scopes.iter().all(|it| grants(&rule.scopes, *it)));
    let lists: Option<Vec<_>> = granting.map(|rule| rule.monitors.as_ref()).collect();
    let monitors = lists.map(|all| {
        all.into_iter()
            .flatten()
            .map(MonitorId::to_string)
            .collect()
    });
    Some((scopes.clone(), monitors))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_chosen_name_cannot_pass_for_another() {
        let claims = json!({ "sub": "1", "email": "a@example.com", "name": "admin-key-file" });
        assert_eq!(
            name(claims.as_object().unwrap(), "sso-0123456789"),
            "admin-key-file (sso-012345)"
        );
    }

    #[test]
    fn a_person_gets_only_what_a_rule_grants() {
        let rules: Vec<Rule> = serde_json::from_value(json!([
            { "claims": { "realm_access.roles": "root" }, "scopes": ["admin"] },
            { "claims": { "groups": "docs" }, "scopes": ["write"], "monitors": ["docs"] },
            { "claims": { "groups": "shop" }, "scopes": ["write"], "monitors": ["shop"] },
            { "email_domain": "example.com", "scopes": ["read"] },
        ]))
        .unwrap();
        let of = |claims: Value| json!(permissions(&rules, claims.as_object().unwrap()));
        let mail = |address| json!({ "email": address, "email_verified": true });
        assert_eq!(
            of(json!({ "realm_access": { "roles": ["root"] } })),
            json!([["admin"], null])
        );
        assert_eq!(of(mail("a@Example.com")), json!([["read"], null]));
        let mut member = mail("a@example.com");
        member["groups"] = json!(["shop", "docs"]);
        assert_eq!(of(member), json!([["write"], ["docs", "shop"]]));
        for claims in [
            mail("a@notexample.com"),
            json!({ "iss": "https://accounts.google.com", "email": "a@example.com", "email_verified": true }),
            mail("a@example.com@example.org"),
            json!({ "email": "a@example.com" }),
            json!({ "groups": ["docs-guests"] }),
        ] {
            assert_eq!(of(claims), Value::Null);
        }
    }
}
