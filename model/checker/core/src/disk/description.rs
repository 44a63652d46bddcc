//! Describes the files of a node for the Explorer, with the data that a power loss could take.

use super::stored_files::{Content, StoredFiles};
use schism_history::numbers::format_count;

/// A description shows at most this number of the last bytes of a file.
const PREVIEW_MAX: usize = 24;

fn preview(bytes: &[u8]) -> String {
    let shown = &bytes[bytes.len().saturating_sub(PREVIEW_MAX)..];
    let gap = if shown.len() < bytes.len() { "… " } else { "" };
    if shown.iter().all(|byte| byte.is_ascii_graphic() || byte.is_ascii_whitespace()) {
        return format!("{gap}\"{}\"", shown.escape_ascii());
    }
    let digits: Vec<String> = shown.iter().map(|byte| format!("{byte:02x}")).collect();
    format!("{gap}{}", digits.join(" "))
}

impl StoredFiles {
    /// A line for each file, and one for the unsynced changes of names.
    pub fn describe(&self) -> Vec<String> {
        if self.records_real_files() {
            return vec!["real files, which `schism inspect` shows".to_owned()];
        }
        let mut lines: Vec<String> =
            (0..self.files.len()).filter_map(|it| self.describe_file(it)).collect();
        let unsynced = self.unsynced_names() as u64;
        lines.extend((unsynced > 0).then(|| {
            format!("NOT SYNCED: {} of names or lengths", format_count(unsynced, "change"))
        }));
        if lines.is_empty() { vec!["no files".to_owned()] } else { lines }
    }

    fn describe_file(&self, index: usize) -> Option<String> {
        let (name, file) = (self.visible_name(index)?, &self.files[index]);
        let (bytes, unsynced) = match &file.content {
            Content::Log(bytes) if bytes.is_empty() => return None,
            Content::Log(bytes) => {
                let count = (bytes.len() - file.synced) as u64;
                (bytes, format!("the last {}", format_count(count, "byte")))
            }
            Content::Cell(values) => {
                let durable = file.value_at(file.synced).map_or("no file".to_owned(), preview);
                (values.last()?, format!("a power loss can leave {durable}"))
            }
        };
        let size = format_count(bytes.len() as u64, "byte");
        let state = if file.synced < file.len() {
            format!("NOT SYNCED: {unsynced}")
        } else {
            "synced".to_owned()
        };
        Some(format!("`{name}`, {size}: {}; {state}", preview(bytes)))
    }
}
