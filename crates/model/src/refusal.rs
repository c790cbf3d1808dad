//! Recognises refusals that are aimed at one caller. Any other refusal may affect every user, so a
//! phrase that is missing here causes a page, never a silence.

/// What the detail of a 429 contains if the response states a quota. Agents upload only that text.
pub const QUOTA_MARK: &str = "(this client's quota)";

/// The wording of a test that only a browser can pass.
const CHALLENGE: &str = "captcha|just a moment|checking your browser|enable javascript|enable js|\
    are human|are a human|not a robot|security check|browser check|browser challenge|bot challenge|\
    the challenge|press hold";

/// The wording of bot protection, which both challenges and blocks use.
const BOTS: &str = "attention required|a bot|bot detected|bot protection|bot traffic|bots are|no bots|\
    automated access|automated requests|automated traffic|automation tools|unusual traffic|suspicious|\
    this page has been denied";

/// The wording of blocks by address, by country or by a firewall's rule.
const BLOCK: &str = "your ip|ip address|client ip|source ip|this ip|ip is|ip not|ip blocked|ip banned|\
    ip forbidden|your address|your country|your region|your location|your network|user agent|allowlist|\
    allow list|whitelist|whitelisted|blocklist|blacklisted|you have been blocked|\
    blocked your access|request blocked|request is blocked|request was blocked|\
    request has been blocked|url was rejected|firewall|waf|modsecurity|mod security|incapsula|\
    edgesuite|reference 18|reference 32 35 18";

/// The wording of a limit for one caller.
const QUOTA: &str = "quota|per second|per minute|per hour|per day|per 1|requests per|retry after|\
    retryafter|try again in|you are being rate limited|you have exceeded|1015";

/// Returns whether `text` has one of `phrases` as whole words, in any case and punctuation.
fn mentions(text: &str, phrases: &str) -> bool {
    let words = text.split(|it: char| !it.is_ascii_alphanumeric());
    let words: Vec<&str> = words.filter(|it| !it.is_empty()).collect();
    let text = format!(" {} ", words.join(" ")).to_ascii_lowercase();
    phrases
        .split('|')
        .any(|it| text.contains(&format!(" {it} ")))
}

fn is_block(text: &str) -> bool {
    // Cloudflare's codes for a banned network, address, country or browser, and for a rule.
    let codes = "1005|1006|1007|1008|1009|1010|1012|1020|1106";
    mentions(text, BLOCK) || mentions(text, codes) && mentions(text, "error code|cloudflare")
}

/// Returns whether the text of a refusal shows a bot challenge or a blocked address.
#[must_use]
pub fn is_aimed_at_caller(text: &str) -> bool {
    mentions(text, CHALLENGE) || mentions(text, BOTS) || is_block(text)
}

/// Returns whether the text of a refusal asks for a browser, and blames no address, country or rule.
#[must_use]
pub fn asks_for_browser(text: &str) -> bool {
    mentions(text, CHALLENGE) && !is_block(text)
}

/// Returns whether the text of a rate limit shows that other callers have their own allowance.
#[must_use]
pub fn states_quota(text: &str) -> bool {
    mentions(text, QUOTA) || is_aimed_at_caller(text)
}
