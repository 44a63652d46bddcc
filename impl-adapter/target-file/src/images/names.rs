//! Compares the names of images with tags, and with the names of files.

use std::path::Path;

/// The endings of archives.
const ENDINGS: [&str; 5] = [".tar", ".tar.gz", ".tgz", ".tar.zst", ".oci"];
/// The starts that engines add to a short name.
const USUAL_STARTS: [&str; 4] = ["localhost/", "index.docker.io/", "docker.io/", "library/"];

/// Whether a value of `image` is meant as a path.
pub(super) fn is_path(name: &str) -> bool {
    name.starts_with(['.', '/', '{']) || stem(Path::new(name)).is_some()
}

/// Whether an engine would take a word for the name of an image, and not for an option.
pub(super) fn is_valid(name: &str) -> bool {
    name.starts_with(|first: char| first.is_ascii_alphanumeric())
        && name.chars().all(|letter| letter.is_ascii_alphanumeric() || "._-/:@".contains(letter))
}

/// The name of an archive without its ending; `None` for other files.
pub(super) fn stem(path: &Path) -> Option<&str> {
    let name = path.file_name()?.to_str().filter(|name| !name.starts_with("._"))?;
    ENDINGS.iter().find_map(|ending| name.strip_suffix(ending))
}

/// The shortest form of a name.
fn shorten(name: &str) -> &str {
    let name =
        USUAL_STARTS.iter().fold(name, |name, start| name.strip_prefix(start).unwrap_or(name));
    name.strip_suffix(":latest").unwrap_or(name)
}

/// Whether a name is one of these. One with a digest needs only that.
pub(super) fn has_tag(tags: &[String], name: &str) -> bool {
    let wanted = name.split_once('@').map_or(shorten(name), |(_, digest)| digest);
    tags.iter().any(|tag| shorten(tag) == wanted)
}

fn to_stem(name: &str) -> String {
    shorten(name).replace(['/', ':', '@', '_'], "-")
}

/// The usual name of the archive with an image.
pub(super) fn file_name(name: &str) -> String {
    format!("{}.tar", to_stem(name))
}

/// Whether an archive or a layout has the name of an image, with `-` or `_` for its punctuation.
pub(super) fn is_named_after(path: &Path, name: &str) -> bool {
    let own = stem(path).or_else(|| path.file_name()?.to_str());
    own.is_some_and(|own| to_stem(own) == to_stem(name))
}
