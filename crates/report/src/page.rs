//! The web page, as built from `web/`. Nodes serve it as it is, and a report is the same page with data inside.

use serde::Serialize;

/// The page with its script and style.
pub const HTML: &str = include_str!("../../../web/dist/index.html");
/// Content security policy that allows exactly this script and style.
pub const POLICY: &str = include_str!("../../../web/dist/policy.txt");

/// Returns the page as one file that shows `data` and asks no server.
///
/// # Errors
/// Fails if `data` cannot be written as JSON.
pub fn with_data(data: &impl Serialize) -> serde_json::Result<String> {
    // Without `<`, no text of a test can end the element or open a comment.
    let json = serde_json::to_string(data)?.replace('<', "\\u003c");
    Ok(HTML.replacen("<!--data-->", &format!("<script type=\"application/json\" id=\"data\">{json}</script>"), 1))
}
