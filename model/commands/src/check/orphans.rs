//! Finds the saved failures that guard nothing any more, because their target file was moved or renamed.

use schism::saved_failure::{folder_name, list_saved, read};
use std::path::Path;

/// A warning for each folder in `save` whose target file does not exist. `checked` is a target file that does.
pub(super) fn warn_of_orphans(save: &Path, checked: &str) -> Vec<String> {
    let entries = std::fs::read_dir(save).into_iter().flatten().flatten();
    let mut names: Vec<String> = entries.map(|it| it.file_name().display().to_string()).collect();
    let own = folder_name(checked);
    names.retain(|name| *name != own && crate::is_target_file(name));
    names.sort();
    let warn = |name: &String| {
        let file = list_saved(save, name).ok()?.into_iter().find(|path| path.is_file())?;
        let target = read(&file).ok()?.target.filter(|target| !Path::new(target).exists())?;
        Some(format!(
            "the saved failures in {} are not replayed, and {} does not exist; if they belong to {checked}, move \
             them to {}",
            save.join(name).display(),
            target.escape_debug(),
            save.join(&own).display()
        ))
    };
    names.iter().filter_map(warn).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;

    #[test]
    fn only_the_failures_of_a_missing_target_file_are_named() {
        let save = tempfile::tempdir().expect("there is room");
        let present = save.path().join("present.toml").display().to_string();
        fs::write(&present, "").expect("there is room");
        for target in ["moved.toml", "sub/kv.toml", "raft-rs", &present] {
            let folder = save.path().join(folder_name(target));
            fs::create_dir(&folder).expect("there is room");
            fs::write(folder.join("a.schedule"), format!("# target {target}\nnodes 1\n"))
                .expect("there is room");
        }
        let warnings = warn_of_orphans(save.path(), "sub/kv.toml");
        let [warning] = &warnings[..] else { panic!("{warnings:?}") };
        assert!(warning.contains("moved.toml does not exist") && warning.ends_with("sub-kv.toml"));
    }
}
