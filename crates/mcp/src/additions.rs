//! What real applications add to the requests of a bare SDK client.
//!
//! `docs/reference/clients.md` gives the source of each entry.

use model::{Application, Era};
use serde_json::{Map, Value};

use Sender::{ChatGpt, ClaudeAi, ClaudeCode, Codex, Cursor, GeminiCli, TypeScriptSdk, VsCode};

/// An application whose requests are known.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Sender {
    VsCode,
    ClaudeCode,
    ClaudeAi,
    Cursor,
    Codex,
    ChatGpt,
    GeminiCli,
    TypeScriptSdk,
}

impl Sender {
    const fn name(self) -> &'static str {
        match self {
            VsCode => "VS Code",
            ClaudeCode => "Claude Code",
            ClaudeAi => "claude.ai",
            Cursor => "Cursor",
            Codex => "Codex",
            ChatGpt => "ChatGPT",
            GeminiCli => "Gemini CLI",
            TypeScriptSdk => "the TypeScript SDK",
        }
    }

    const fn application(self) -> Option<Application> {
        match self {
            VsCode => Some(Application::VsCode),
            ClaudeCode | ClaudeAi => Some(Application::Claude),
            Codex | ChatGpt => Some(Application::OpenAi),
            GeminiCli => Some(Application::Gemini),
            Cursor | TypeScriptSdk => None,
        }
    }
}

/// The part of a request that an [`Addition`] changes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Part {
    /// The client's capabilities.
    Capabilities,
    /// `clientInfo`.
    ClientInfo,
    /// The `Accept` header, which lists event streams first.
    Accept,
    /// `params`, which is omitted if it is empty.
    EmptyParams,
    /// The ID of `initialize`, which is 0.
    InitializeId,
    /// The `_meta` of `tools/list`.
    ListMeta,
    /// The `_meta` of `tools/call`.
    CallMeta,
    /// The `progressToken` of `tools/call`, which depends on the request.
    CallProgress,
}

/// One difference between the requests of some applications and those of the probe.
#[derive(Debug, PartialEq, Eq)]
pub struct Addition {
    /// What the applications send, for a report.
    pub name: &'static str,
    /// Where they send it.
    pub part: Part,
    /// The members that are added to that part, as a JSON object.
    members: &'static str,
    senders: &'static [Sender],
}

const fn addition(
    name: &'static str,
    part: Part,
    members: &'static str,
    senders: &'static [Sender],
) -> Addition {
    Addition {
        name,
        part,
        members,
        senders,
    }
}

#[rustfmt::skip]
static ALL: [Addition; 18] = [
    addition("the capability elicitation with form and url", Part::Capabilities,
        r#"{"elicitation":{"form":{},"url":{}}}"#, &[VsCode, ClaudeCode, Cursor, Codex]),
    addition("the capability roots", Part::Capabilities,
        r#"{"roots":{"listChanged":true}}"#, &[VsCode, ClaudeCode, GeminiCli]),
    addition("the capability sampling", Part::Capabilities, r#"{"sampling":{}}"#, &[VsCode]),
    addition("the capability tasks", Part::Capabilities,
        r#"{"tasks":{"list":{},"cancel":{},"requests":{"sampling":{"createMessage":{}},"elicitation":{"create":{}}}}}"#,
        &[VsCode]),
    addition("the capability extensions for MCP Apps", Part::Capabilities,
        r#"{"extensions":{"io.modelcontextprotocol/ui":{"mimeTypes":["text/html;profile=mcp-app"]}}}"#,
        &[VsCode, ClaudeAi, ChatGpt]),
    addition("an object in the capability experimental", Part::Capabilities,
        r#"{"experimental":{"openai/visibility":{"enabled":true}}}"#, &[ChatGpt]),
    addition("a title in clientInfo", Part::ClientInfo, r#"{"title":"Parallax"}"#, &[ClaudeCode, Codex]),
    addition("a description and a websiteUrl in clientInfo", Part::ClientInfo,
        r#"{"description":"MCP monitor","websiteUrl":"https://example.com/"}"#, &[ClaudeCode]),
    addition("text/event-stream first in Accept", Part::Accept, "{}", &[VsCode, Codex]),
    addition("tools/list without params", Part::EmptyParams, "{}", &[ChatGpt, Cursor]),
    addition("_meta.progressToken", Part::ListMeta, r#"{"progressToken":0}"#, &[Codex]),
    addition("_meta.progressToken", Part::CallProgress, "{}", &[VsCode, ClaudeCode, Codex]),
    addition("their own keys in _meta", Part::CallMeta,
        r#"{"vscode.conversationId":"parallax","vscode.requestId":"parallax"}"#, &[VsCode]),
    addition("their own keys in _meta", Part::CallMeta, r#"{"claudecode/toolUseId":"parallax"}"#, &[ClaudeCode]),
    addition("their own keys in _meta", Part::CallMeta, r#"{"openai/locale":"en-US"}"#, &[ChatGpt]),
    addition("an object in _meta", Part::CallMeta,
        r#"{"x-codex-turn-metadata":{"session_id":"parallax","turn_id":"parallax"}}"#, &[Codex]),
    addition("_meta.progressToken as a string", Part::CallMeta, r#"{"progressToken":"parallax"}"#, &[GeminiCli]),
    addition("the request ID 0", Part::InitializeId, "{}", &[TypeScriptSdk]),
];

impl Addition {
    /// Returns every known addition.
    pub fn all() -> impl Iterator<Item = &'static Self> {
        ALL.iter()
    }

    /// Returns whether one of the application's products sends this.
    #[must_use]
    pub fn is_sent_by(&self, application: Application) -> bool {
        let mut senders = self.senders.iter();
        senders.any(|sender| sender.application() == Some(application))
    }

    /// Returns whether a product that sends this is known to use the era.
    #[must_use]
    pub fn is_sent_in(&self, era: Era) -> bool {
        let mut senders = self.senders.iter();
        era == Era::Legacy || senders.any(|sender| matches!(sender, ClaudeCode | ChatGpt))
    }

    /// Returns the names of the products that send this.
    pub fn senders(&self) -> impl Iterator<Item = &'static str> {
        self.senders.iter().map(|sender| sender.name())
    }
}

/// Returns the members that `additions` put into `part`.
pub(crate) fn members(additions: &[&Addition], part: Part) -> Map<String, Value> {
    let added = additions.iter().filter(|addition| addition.part == part);
    let parsed =
        added.filter_map(|addition| serde_json::from_str::<Map<_, _>>(addition.members).ok());
    parsed.flatten().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_addition_is_a_json_object() {
        for addition in Addition::all() {
            let parsed = serde_json::from_str::<Value>(addition.members);
            assert!(parsed.is_ok_and(|value| value.is_object()), "{addition:?}");
        }
    }
}
