//! Recognises refusals that are aimed at one caller. Any other refusal may affect every user, so a
//! phrase that is missing here causes a page, never a silence.

/// What the detail of a 429 contains if the response states a quota. Agents upload only that text.
pub const QUOTA_MARK: &str = "(this client's quota)";

/// The wording of bot challenges, and of blocks by address or by a firewall's rule.
const AIMED: &str = "captcha|just a moment|attention required|checking your browser|enable javascript|\
    enable js|are human|are a human|not a robot|a bot|bot detected|bot protection|bot traffic|\
    bots are|no bots|automated access|automated requests|automated traffic|automation tools|unusual traffic|\
    suspicious|security check|browser check|browser challenge|bot challenge|the challenge|\
    press hold|this page has been denied|\
    your ip|ip address|client ip|source ip|this ip|ip is|ip not|ip blocked|ip banned|ip forbidden|\
    your address|your country|your region|your location|your network|user agent|allowlist|\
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

/// Returns whether the text of a refusal shows a bot challenge or a blocked address.
#[must_use]
pub fn is_aimed_at_caller(text: &str) -> bool {
    // Cloudflare's codes for a banned network, address, country or browser, and for a rule.
    let codes = "1005|1006|1007|1008|1009|1010|1012|1020|1106";
    mentions(text, AIMED) || mentions(text, codes) && mentions(text, "error code|cloudflare")
}

/// Returns whether the text of a rate limit shows that other callers have their own allowance.
#[must_use]
pub fn states_quota(text: &str) -> bool {
    mentions(text, QUOTA) || is_aimed_at_caller(text)
}
