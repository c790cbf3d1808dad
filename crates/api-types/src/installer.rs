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

impl Installer {
    /// Returns the line that upgrades an enrolled agent.
    #[must_use]
    pub fn upgrade_line(&self) -> String {
        self.line("", "")
    }

    /// Returns the line that installs and enrols an agent. `echo` is built into the shell, so the token is
    /// no process's argument. Unless `may_replace` is set, the line refuses a host that has another agent.
    #[must_use]
    pub fn install_line(&self, token: &str, may_replace: bool) -> String {
        let guard = if may_replace { "" } else { " --keep-identity" };
        self.line(
            &format!("echo {} >token && ", quote(token)),
            &format!(" --token-file token{guard} --peer-port 7444"),
        )
    }

    fn line(&self, prepare: &str, options: &str) -> String {
        let (url, sum) = (
            quote(&self.url),
            quote(&format!("{}  install.sh", self.sha256)),
        );
        format!(
            "(u={url} && d=$(mktemp -d) && trap 'rm -r \"$d\"' EXIT && cd \"$d\" && curl -gfsSO \"$u/install.sh\" && \
             echo {sum} | sha256sum -c && {prepare}$([ \"$(id -u)\" = 0 ] || echo sudo) sh install.sh --url \"$u\"{options})"
        )
    }
}

fn quote(text: &str) -> String {
    format!("'{}'", text.replace('\'', r"'\''"))
}
