//! Labels the open warnings for the metrics.

use alerting::Trouble;
use incident::{OpenAlert, Topic};

/// What a warning is about.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum WarningSubject {
    Monitor(String),
    Agent(String),
    /// Anything else, such as a channel or the coordinator's disk.
    Mesh,
}

/// The labels of one series. Several warnings can have the same labels.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct WarningLabels {
    pub(crate) subject: WarningSubject,
    /// The kind of the incident, or `drill`.
    pub(crate) kind: &'static str,
    /// Empty if the warning has no reason.
    pub(crate) reason: String,
}

impl From<OpenAlert<'_>> for WarningLabels {
    fn from(warning: OpenAlert<'_>) -> Self {
        let subject = match warning.topic {
            Some(Topic::Monitor(monitor, _)) => WarningSubject::Monitor(monitor.to_owned()),
            Some(Topic::MeshPart(part)) => match Trouble::agent_of(part) {
                Some(agent) => WarningSubject::Agent(agent.to_owned()),
                None => WarningSubject::Mesh,
            },
            None => WarningSubject::Mesh,
        };
        let kind = if warning.is_drill {
            "drill"
        } else {
            warning.kind.as_str()
        };
        Self {
            subject,
            kind,
            reason: warning.reason.unwrap_or_default().to_owned(),
        }
    }
}

#[cfg(test)]
mod tests {
    use api_types::incidents::IncidentKind;

    use super::*;

    #[test]
    fn only_the_faults_of_an_agent_name_it() {
        let agent = || WarningSubject::Agent("eu-1".to_owned());
        for (part, subject) in [
            ("route eu-1", agent()),
            ("resolver eu-1", agent()),
            ("scheduler eu-1", agent()),
            ("identity eu-1", agent()),
            ("channel eu-1", WarningSubject::Mesh),
            ("the coordinator's disk", WarningSubject::Mesh),
        ] {
            let labels = WarningLabels::from(OpenAlert {
                kind: IncidentKind::Mesh,
                is_drill: false,
                topic: Some(Topic::MeshPart(part)),
                monitor: None,
                reason: None,
                is_about_tool: false,
            });
            assert_eq!(labels.subject, subject, "{part}");
        }
    }
}
