//! The shell line that installs or upgrades an agent from the coordinator's release files.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Explains the last option of a line that enrols an agent.
pub const PEER_HINT: &str = "Open UDP port 7444 between your agents, so that they can measure each other's networks. \
                             To turn that off, remove `--peer-port 7444` from the line.";

/// Where the coordinator serves the agent's install script.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Installer {
    /// The URL of the folder with `install.sh`, `SHA256SUMS` and the archives.
    pub url: String,
    /// The SHA-256 of `install.sh`, in hexadecimal.
    pub sha256: String,
}

/// The settings that a new agent needs for its network.
#[derive(Debug, Clone, Default)]
pub struct AgentNetwork {
    /// The private networks that it may probe.
    pub allow: Vec<String>,
    /// The proxy for its probes.
    pub probe_proxy: Option<String>,
    /// The proxy for the downloads and for its connection to the coordinator.
    pub link_proxy: Option<String>,
}

impl AgentNetwork {
    /// Returns the flags for `install.sh` or `parallax-agent`, each with a space before it.
    #[must_use]
    pub fn flags(&self) -> String {
        let settings = [
            ("allow", self.allow.as_slice()),
            ("probe-proxy", self.probe_proxy.as_slice()),
            ("link-proxy", self.link_proxy.as_slice()),
        ];
        let mut flags = String::new();
        for (name, values) in settings {
            flags.extend(
                values
                    .iter()
                    .map(|value| format!(" --{name} {}", quote(value))),
            );
        }
        flags
    }
}

impl Installer {
    /// Returns the line that upgrades an enrolled agent.
    #[must_use]
    pub fn upgrade_line(&self) -> String {
        self.line("", "", "", None)
    }

    /// Returns the line that installs and enrols an agent. `echo` is built into the shell, so the token is
    /// no process's argument. Unless `may_replace` is set, the line refuses a host that has another agent.
    #[must_use]
    pub fn install_line(&self, token: &str, may_replace: bool, network: &AgentNetwork) -> String {
        let guard = if may_replace { "" } else { " --keep-identity" };
        self.line(
            &format!("echo {} >token && ", quote(token)),
            // The coordinator has just served the script, so it is running. Older scripts ignore a
            // variable, but would reject an option.
            "env PARALLAX_CONNECT_WAIT=0 ",
            &format!(
                " --token-file token{guard}{} --peer-port 7444",
                network.flags()
            ),
            network.link_proxy.as_deref(),
        )
    }

    fn line(&self, prepare: &str, prefix: &str, options: &str, proxy: Option<&str>) -> String {
        // `sudo` would drop an exported variable.
        let env = proxy
            .map(|url| format!("env https_proxy={} ", quote(url)))
            .unwrap_or_default();
        let (url, sum) = (
            quote(&self.url),
            quote(&format!("{}  install.sh", self.sha256)),
        );
        format!(
            "(u={url} && d=$(mktemp -d) && trap 'rm -r \"$d\"' EXIT && cd \"$d\" && {env}curl -gfsSO \"$u/install.sh\" && \
             echo {sum} | sha256sum -c && {prepare}$([ \"$(id -u)\" = 0 ] || echo sudo) {prefix}{env}sh install.sh --url \"$u\"{options})"
        )
    }
}

fn quote(text: &str) -> String {
    format!("'{}'", text.replace('\'', r"'\''"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_shell_reads_each_value_as_one_word() {
        let network = AgentNetwork {
            allow: vec!["10.1.0.0/16#8443".into(), "it's $HOME".into()],
            probe_proxy: Some("http://[::1]:3128".into()),
            link_proxy: None,
        };
        let script = format!("printf '%s|'{}", network.flags());
        let output = std::process::Command::new("sh")
            .args(["-c", &script])
            .output()
            .unwrap();
        let expected =
            "--allow|10.1.0.0/16#8443|--allow|it's $HOME|--probe-proxy|http://[::1]:3128|";
        assert_eq!(String::from_utf8_lossy(&output.stdout), expected);
    }
}
