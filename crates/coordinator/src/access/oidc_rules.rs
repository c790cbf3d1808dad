//! Rules that decide which CI pipelines may obtain an API key, based on the claims in their ID
//! token. This module does no I/O.

use std::collections::{BTreeMap, BTreeSet};

use model::MonitorId;
use serde::Deserialize;
use serde_json::{Map, Value};
use url::Url;

use crate::access::keys::Scope;

/// Maximum number of pipeline rules.
const MAX_RULES: usize = 1000;

/// Claims that identify the owner of a pipeline. Any repository can have a branch `main`, so a rule
/// without one of these claims would admit every user of the platform. `job_workflow_ref` is not
/// listed, because it names a reusable workflow that anyone can call.
const OWNER_CLAIMS: [&str; 9] = [
    "sub",
    "repository",
    "repository_id",
    "repository_owner",
    "repository_owner_id",
    "project_path",
    "project_id",
    "namespace_path",
    "namespace_id",
];

/// Parts that a repository can configure GitHub to put into `sub`, in any order, and that do not
/// identify an owner. Any other repository can have the same values and call the same workflow.
const GENERIC_SUB_PARTS: [&str; 8] = [
    "job_workflow_ref",
    "workflow",
    "environment",
    "ref",
    "ref_type",
    "head_ref",
    "base_ref",
    "event_name",
];

/// Parts of `sub` that identify an owner, in addition to [`OWNER_CLAIMS`]. `workflow_ref` is a
/// repository's own workflow, and `organization` is used by Buildkite.
const OWNER_SUB_PARTS: [&str; 3] = ["repo", "workflow_ref", "organization"];

/// Returns whether a `sub` of the form `name:value:name:value` has generic parts but no owner.
fn is_ownerless_sub(sub: &str) -> bool {
    let parts: Vec<&str> = sub.split(':').collect();
    let is_specific = |value: &str| match value.strip_suffix('*') {
        Some(prefix) => prefix.contains('/'),
        None => !value.is_empty(),
    };
    let names_owner = |part: &[&str]| match part {
        [name, value] => {
            (OWNER_SUB_PARTS.contains(name) || OWNER_CLAIMS.contains(name)) && is_specific(value)
        }
        _ => false,
    };
    let has_generic_part = parts
        .iter()
        .step_by(2)
        .any(|name| GENERIC_SUB_PARTS.contains(name));
    has_generic_part && !parts.chunks(2).any(names_owner)
}

/// The CI pipelines that may exchange an ID token for an API key, by name.
#[derive(Debug, Clone, Default)]
pub struct Pipelines(BTreeMap<String, Pipeline>);

/// The conditions that an ID token must meet, and the permissions of the resulting key.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Pipeline {
    /// The required `iss` claim.
    pub(crate) issuer: String,
    /// The required `aud` claim.
    pub(crate) audience: String,
    claims: BTreeMap<String, Claim>,
    /// The monitors that the key is restricted to.
    pub(crate) monitors: BTreeSet<String>,
    /// The scopes of the key.
    #[serde(default = "default_scopes")]
    pub(crate) scopes: BTreeSet<Scope>,
}

fn default_scopes() -> BTreeSet<Scope> {
    BTreeSet::from([Scope::Probe])
}

/// The required value of a claim, or a list of alternatives. A trailing `*` matches any suffix.
#[derive(Debug, Clone, Deserialize)]
#[serde(
    untagged,
    expecting = "must be a string or a list of strings; put numbers in quotes"
)]
pub(super) enum Claim {
    One(String),
    Any(Vec<String>),
}

impl Claim {
    pub(super) fn patterns(&self) -> &[String] {
        match self {
            Self::One(text) => std::slice::from_ref(text),
            Self::Any(patterns) => patterns,
        }
    }

    pub(super) fn matches(&self, found: &Value) -> bool {
        // Some platforms encode numbers and booleans as strings and others do not.
        let found = match found {
            Value::String(text) => text.clone(),
            Value::Number(_) | Value::Bool(_) => found.to_string(),
            Value::Null | Value::Array(_) | Value::Object(_) => return false,
        };
        self.patterns()
            .iter()
            .any(|pattern| match pattern.strip_suffix('*') {
                Some(prefix) => found.starts_with(prefix),
                None => found == *pattern,
            })
    }
}

impl Pipeline {
    /// Validates the rule. Returns a message with the invalid field and the fix, if there is one.
    fn problem(&self) -> Option<String> {
        let issuer = Url::parse(&self.issuer).ok();
        if !issuer.is_some_and(|url| auth::place::is_secure_transport(&url)) {
            return Some(
                "issuer: must be an https URL, such as https://token.actions.githubusercontent.com"
                    .into(),
            );
        }
        if self.audience.is_empty() {
            return Some("audience: is empty; use the URL of the coordinator's API".into());
        }
        let owner_claims = self.claims.iter();
        let mut owner_claims =
            owner_claims.filter(|(name, _)| OWNER_CLAIMS.contains(&name.as_str()));
        // A wildcard must follow an owner: `repo:*` would match every repository.
        let names_owner = |text: &String| match text.strip_suffix('*') {
            _ if is_ownerless_sub(text) => false,
            Some(prefix) => prefix.contains('/'),
            None => !text.is_empty(),
        };
        let is_restrictive = |(_, claim): (_, &Claim)| {
            let patterns = claim.patterns();
            !patterns.is_empty() && patterns.iter().all(names_owner)
        };
        if !owner_claims.any(is_restrictive) {
            let fix = "add a claim such as repository or project_path, and put the owner and a `/` before any `*`";
            return Some(format!("claims: must identify the pipeline's owner; {fix}"));
        }
        if self.monitors.is_empty() {
            return Some("monitors: is empty; list the monitors that the key may access".into());
        }
        let mut monitors = self.monitors.iter();
        if let Some(invalid) = monitors.find(|name| name.parse::<MonitorId>().is_err()) {
            let shown = model::text::line(invalid, 64);
            return Some(format!("monitors: `{shown}` is not a valid monitor name"));
        }
        if self.scopes.contains(&Scope::Admin) || self.scopes.contains(&Scope::Agents) {
            return Some(
                "scopes: a pipeline can only have read, probe, write, respond and deploy".into(),
            );
        }
        None
    }

    /// Returns whether a token's claims satisfy all claims of this rule.
    fn matches(&self, token_claims: &Map<String, Value>) -> bool {
        let mut claims = self.claims.iter();
        claims.all(|(name, claim)| {
            token_claims
                .get(name)
                .is_some_and(|found| claim.matches(found))
        })
    }
}

/// Why no single rule applies to a token.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum PipelineMatchError {
    /// No rule matches.
    #[error("the token's claims do not match any pipeline in the coordinator's settings")]
    None,
    /// More than one rule matches.
    #[error("the token matches several pipelines: {0}; choose one with `pipeline`")]
    Several(String),
}

impl Pipelines {
    /// Parses and validates the `[pipelines.NAME]` tables of the settings file.
    ///
    /// # Errors
    /// Returns a message with the table, the field, the problem and the fix.
    pub fn read(tables: Map<String, Value>) -> Result<Self, String> {
        if tables.len() > MAX_RULES {
            return Err(format!(
                "pipelines: {} are defined, but the maximum is {MAX_RULES}",
                tables.len()
            ));
        }
        let read = |(name, table): (String, Value)| {
            let setting = format!("pipelines.{}", model::text::line(&name, 64));
            if !model::monitor::is_id(&name) {
                let detail = "the name must be 1 to 64 letters, digits, `-`, `_` or `.`";
                return Err(format!("{setting}: {detail}"));
            }
            let pipeline: Pipeline =
                model::fields::read(table).map_err(|error| error.in_setting(&setting))?;
            match pipeline.problem() {
                Some(problem) => Err(format!("{setting}.{problem}")),
                None => Ok((name, pipeline)),
            }
        };
        Ok(Self(
            tables.into_iter().map(read).collect::<Result<_, _>>()?,
        ))
    }

    /// Returns whether no pipeline is configured.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the issuers of all rules.
    pub(crate) fn issuers(&self) -> BTreeSet<&str> {
        self.0.values().map(|rule| rule.issuer.as_str()).collect()
    }

    /// Returns the audiences that the rules accept from `issuer`.
    pub(crate) fn audiences(&self, issuer: &str) -> BTreeSet<&str> {
        let of_issuer = self.0.values().filter(|rule| rule.issuer == issuer);
        of_issuer.map(|rule| rule.audience.as_str()).collect()
    }

    /// Returns the rule that matches a verified token, with its name. If `requested` is set, only
    /// that rule is considered. Otherwise exactly one rule must match.
    pub(crate) fn find(
        &self,
        issuer: &str,
        audiences: &[&str],
        token_claims: &Map<String, Value>,
        requested: Option<&str>,
    ) -> Result<(&str, &Pipeline), PipelineMatchError> {
        let is_match = |(name, rule): &(&String, &Pipeline)| {
            rule.issuer == issuer
                && audiences.contains(&rule.audience.as_str())
                && requested.is_none_or(|requested| requested == name.as_str())
                && rule.matches(token_claims)
        };
        let matching: Vec<_> = self.0.iter().filter(is_match).collect();
        match matching.as_slice() {
            [] => Err(PipelineMatchError::None),
            [(name, pipeline)] => Ok((name.as_str(), *pipeline)),
            several => {
                let names: Vec<&str> = several.iter().take(5).map(|(name, _)| &name[..]).collect();
                Err(PipelineMatchError::Several(names.join(", ")))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    const GITHUB: &str = "https://token.actions.githubusercontent.com";

    fn read(tables: Value) -> Result<Pipelines, String> {
        let Value::Object(tables) = tables else {
            panic!("expected an object");
        };
        Pipelines::read(tables)
    }

    fn docs(field: &str, value: Value) -> Value {
        let mut table = json!({
            "issuer": GITHUB, "audience": "https://mesh.example.com",
            "claims": { "repository": "example/docs" }, "monitors": ["docs"],
        });
        table[field] = value;
        json!({ "docs": table })
    }

    #[test]
    fn rejects_invalid_and_overly_broad_rules() {
        assert!(read(docs("scopes", json!(["probe", "write"]))).is_ok());
        for sub in [
            "repo:example/*",
            "environment:prod:repo:example/docs",
            "project_path:example/docs:ref_type:branch:ref:main",
            "workflow_ref:example/docs/.github/workflows/probe.yml@refs/heads/main",
            "organization:acme:pipeline:app:ref:refs/heads/main:commit:*",
        ] {
            assert!(read(docs("claims", json!({ "sub": sub }))).is_ok(), "{sub}");
        }
        let both = json!({ "job_workflow_ref": "example/ci/*", "repository_owner": "example" });
        assert!(read(docs("claims", both)).is_ok());
        let table = [
            (
                "issuer",
                json!("http://gitlab.example.com"),
                "issuer: must be an https URL",
            ),
            ("audience", json!(""), "audience: is empty"),
            (
                "claims",
                json!({}),
                "claims: must identify the pipeline's owner",
            ),
            (
                "claims",
                json!({ "ref": "refs/heads/main" }),
                "claims: must identify the pipeline's owner",
            ),
            (
                "claims",
                json!({ "repository": "*" }),
                "claims: must identify the pipeline's owner",
            ),
            (
                "claims",
                json!({ "sub": "repo:*" }),
                "claims: must identify the pipeline's owner",
            ),
            (
                "claims",
                json!({ "job_workflow_ref": "example/ci/.github/workflows/probe.yml@refs/heads/main" }),
                "claims: must identify the pipeline's owner",
            ),
            (
                "claims",
                json!({ "sub": "job_workflow_ref:example/ci/.github/workflows/probe.yml@*" }),
                "claims: must identify the pipeline's owner",
            ),
            (
                "claims",
                json!({ "sub": "ref:refs/heads/*" }),
                "claims: must identify the pipeline's owner",
            ),
            (
                "claims",
                json!({ "sub": "ref:refs/heads/main:repo:*" }),
                "claims: must identify the pipeline's owner",
            ),
            (
                "claims",
                json!({ "sub": "job_workflow_ref:example/ci/.github/workflows/probe.yml@refs/heads/main:repo:*" }),
                "claims: must identify the pipeline's owner",
            ),
            (
                "claims",
                json!({ "sub": "environment:production:job_workflow_ref:example/ci/.github/workflows/probe.yml@*" }),
                "claims: must identify the pipeline's owner",
            ),
            (
                "claims",
                json!({ "repository": [] }),
                "claims: must identify the pipeline's owner",
            ),
            (
                "claims",
                json!({ "sub": ["repo:a/b:*", "*"] }),
                "claims: must identify the pipeline's owner",
            ),
            ("monitors", json!([]), "monitors: is empty"),
            (
                "monitors",
                json!(["a b"]),
                "monitors: `a b` is not a valid monitor name",
            ),
            (
                "scopes",
                json!(["admin"]),
                "scopes: a pipeline can only have read, probe, write, respond and deploy",
            ),
            ("scope", json!("read"), "unknown field `scope`"),
        ];
        for (field, value, problem) in table {
            let error = read(docs(field, value)).unwrap_err();
            assert!(error.starts_with("pipelines.docs"), "{error}");
            assert!(error.contains(problem), "{error}");
        }
    }

    #[test]
    fn finds_the_rule_that_matches_a_token() {
        let pipelines = read(json!({
            "docs": {
                "issuer": GITHUB, "audience": "a",
                "claims": { "repository": "example/docs", "ref": ["refs/heads/main", "refs/tags/v*"] },
                "monitors": ["docs"],
            },
            "all": {
                "issuer": GITHUB, "audience": "a",
                "claims": { "repository_owner_id": "7" }, "monitors": ["docs", "site"],
            },
        }))
        .unwrap();
        let find = |token_claims: Value, named| {
            let token_claims = token_claims.as_object().cloned().unwrap();
            let found = pipelines.find(GITHUB, &["x", "a"], &token_claims, named);
            found.map(|(name, _)| name.to_owned())
        };
        let main = json!({ "repository": "example/docs", "ref": "refs/heads/main" });
        assert_eq!(find(main.clone(), None), Ok("docs".to_owned()));
        assert_eq!(find(main, Some("all")), Err(PipelineMatchError::None));
        let tag = json!({ "repository": "example/docs", "ref": "refs/tags/v1" });
        assert_eq!(find(tag, None), Ok("docs".to_owned()));
        for other in [
            json!({ "repository": "example/docs", "ref": "refs/heads/other" }),
            json!({ "repository": "example/docs2", "ref": "refs/heads/main" }),
            json!({ "repository": ["example/docs"], "ref": "refs/heads/main" }),
            json!({ "ref": "refs/heads/main" }),
            json!({}),
        ] {
            assert_eq!(find(other, None), Err(PipelineMatchError::None));
        }
        let both = json!({
            "repository": "example/docs", "ref": "refs/heads/main", "repository_owner_id": 7,
        });
        let several = PipelineMatchError::Several("all, docs".to_owned());
        assert_eq!(find(both.clone(), None), Err(several));
        assert_eq!(find(both.clone(), Some("docs")), Ok("docs".to_owned()));
        let token_claims = both.as_object().unwrap();
        assert!(pipelines.find(GITHUB, &["b"], token_claims, None).is_err());
    }
}
