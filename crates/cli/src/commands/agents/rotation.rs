//! `parallax agents rotate-ca`: replaces the mesh's root certificate.

use api_types::authority::{Authority, AuthorityRotationRequest, RotationPhase, RotationStep};
use serde_json::Value;

use crate::api::{Error, Options, Request};
use crate::data_format::DataFormat;
use crate::style;
use crate::table::{join, text};

pub(super) async fn rotate(
    status: bool,
    force: bool,
    output: DataFormat,
    api: &Options,
) -> Result<(), Error> {
    let mut response = api.send(&Request::get("/api/v1/authority")).await?;
    if !status {
        let step = next_step(&response.parse()?, force);
        let path = "/api/v1/authority/rotate";
        response = api.send(&Request::post(path).json(&step)).await?;
    }
    let authority = response.parse()?;
    let text = describe_rotation(&authority) + &describe_key(&authority);
    output.print(&response.parse::<Value>()?, &text)?;
    if !status {
        style::eprint(
            "make a backup now: agents will not trust a coordinator restored from an \
             older backup\n",
        );
    }
    Ok(())
}

/// Builds the request body for the next step of a CA rotation.
fn next_step(authority: &Authority, force: bool) -> AuthorityRotationRequest {
    // Name the step, so that retrying after a lost response cannot advance the rotation twice.
    // `--force` always means "finish".
    let step = if force || authority.phase == RotationPhase::Overlap {
        RotationStep::Finish
    } else {
        RotationStep::Begin
    };
    AuthorityRotationRequest {
        step: Some(step),
        force,
    }
}

/// Names the root's key in one line, unless a rotation is replacing that root.
fn describe_key(authority: &Authority) -> String {
    match &authority.key {
        Some(key) if authority.phase == RotationPhase::Single => {
            let advice = if authority.has_outdated_key() {
                ", which is no longer recommended; run `parallax agents rotate-ca` to replace it"
            } else {
                ""
            };
            format!("the root has a {} key{advice}\n", text(key))
        }
        Some(_) | None => String::new(),
    }
}

/// Describes the state of the CA rotation in one line.
fn describe_rotation(authority: &Authority) -> String {
    let lacking = join(&authority.lacking, ", ");
    let former = join(&authority.trusting_former, ", ");
    match (authority.phase.known(), lacking.is_empty()) {
        (Some(RotationPhase::Single), _) if former.is_empty() => {
            "the mesh has one root certificate\n".to_owned()
        }
        (Some(RotationPhase::Single), _) => format!(
            "the mesh has one root certificate; these agents also trust the previous one \
             until their next automatic renewal: {former}\n"
        ),
        (Some(RotationPhase::Overlap), true) => {
            "the mesh has two root certificates, and every agent has the new one; run \
             `parallax agents rotate-ca` again to finish the rotation\n"
                .to_owned()
        }
        (Some(RotationPhase::Overlap), false) => format!(
            "the mesh has two root certificates; these agents do not have the new one yet \
             and will fetch it automatically: {lacking}\n"
        ),
        (None, _) => format!(
            "the rotation is in phase {}, which this version of the CLI does not know\n",
            text(&authority.phase)
        ),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::sample;

    #[test]
    fn describes_which_agents_trust_which_root() {
        let describe = |phase: &str, lacking: &[&str], former: &[&str]| {
            let authority =
                json!({ "phase": phase, "lacking": lacking, "trusting_former": former });
            describe_rotation(&sample::parse(&authority))
        };
        assert_eq!(
            describe("single", &[], &[]),
            "the mesh has one root certificate\n"
        );
        let former = describe("single", &[], &["eu-1", "us-1"]);
        assert!(
            former.ends_with("next automatic renewal: eu-1, us-1\n"),
            "{former}"
        );
        assert!(describe("overlap", &[], &[]).contains("run `parallax agents rotate-ca` again"));
        let lacking = describe("overlap", &["eu-1"], &[]);
        assert!(
            lacking.ends_with("fetch it automatically: eu-1\n"),
            "{lacking}"
        );
        assert!(describe("paused", &[], &[]).starts_with("the rotation is in phase paused,"));
    }

    #[test]
    fn advises_a_rotation_only_for_a_p256_root() {
        let describe = |phase: &str, key: Option<&str>| {
            let authority =
                json!({ "phase": phase, "lacking": [], "trusting_former": [], "key": key });
            describe_key(&sample::parse(&authority))
        };
        let outdated = describe("single", Some("P-256"));
        assert!(outdated.contains("P-256") && outdated.contains("rotate-ca"));
        assert_eq!(
            describe("single", Some("P-384")),
            "the root has a P-384 key\n"
        );
        assert_eq!(describe("overlap", Some("P-256")), "");
        assert_eq!(describe("single", None), "");
    }

    #[test]
    fn names_the_next_rotation_step() {
        let table = [
            ("single", false, "begin"),
            ("overlap", false, "finish"),
            ("single", true, "finish"),
        ];
        for (phase, force, step) in table {
            let authority = json!({ "phase": phase, "lacking": [], "trusting_former": [] });
            let expected = json!({ "step": step, "force": force });
            assert_eq!(
                json!(next_step(&sample::parse(&authority), force)),
                expected
            );
        }
    }
}
