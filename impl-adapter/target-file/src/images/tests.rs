//! Tests of unpacking, with archives that are written here.

use super::*;
use schism_linux_types::ImageFile;
use serde_json::json;
use tar::EntryType;
use tempfile::TempDir;

/// A tar file. An entry is `NAME/`, `NAME=CONTENT`, `NAME -> TARGET`, or `NAME => TARGET` for a hard link.
fn layer(entries: &[&str]) -> Vec<u8> {
    let mut builder = tar::Builder::new(Vec::new());
    for entry in entries {
        let kinds =
            [(" -> ", EntryType::Symlink), (" => ", EntryType::Link), ("=", EntryType::Regular)];
        let split = kinds.iter().find_map(|(sign, kind)| Some((entry.split_once(sign)?, *kind)));
        let ((name, rest), kind) = split.unwrap_or(((entry, ""), EntryType::Directory));
        let mut header = tar::Header::new_old();
        // The library would refuse the names that lead outside.
        header.as_old_mut().name[..name.len()].copy_from_slice(name.as_bytes());
        let (content, target) = if kind.is_file() { (rest, "") } else { ("", rest) };
        header.as_old_mut().linkname[..target.len()].copy_from_slice(target.as_bytes());
        header.set_entry_type(kind);
        header.set_mode(0o640);
        header.set_uid(70);
        header.set_size(content.len() as u64);
        header.set_cksum();
        builder.append(&header, content.as_bytes()).expect("it is in memory");
    }
    builder.into_inner().expect("it is in memory")
}

fn pack(files: &[(String, Vec<u8>)]) -> Vec<u8> {
    let mut builder = tar::Builder::new(Vec::new());
    for (name, content) in files {
        let mut header = tar::Header::new_gnu();
        header.set_size(content.len() as u64);
        builder.append_data(&mut header, name, &content[..]).expect("it is in memory");
    }
    builder.into_inner().expect("it is in memory")
}

fn configuration(layers: &[Vec<u8>], architecture: &str) -> Vec<u8> {
    let ids: Vec<String> = layers.iter().map(|layer| format!("sha256:{}", sha256(layer))).collect();
    json!({ "architecture": architecture, "os": "linux", "rootfs": { "diff_ids": ids } })
        .to_string()
        .into()
}

/// The result of `docker save`.
fn saved(config: Vec<u8>, layers: &[Vec<u8>]) -> Vec<u8> {
    let names: Vec<String> = (0..layers.len()).map(|number| format!("{number}.tar")).collect();
    let tags = ["docker.io/library/app:latest"];
    let manifest = json!([{ "Config": "c.json", "RepoTags": tags, "Layers": names }]);
    let mut files =
        vec![("manifest.json".into(), manifest.to_string().into()), ("c.json".into(), config)];
    files.extend(names.into_iter().zip(layers.to_vec()));
    pack(&files)
}

fn gzip(bytes: &[u8]) -> Vec<u8> {
    let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    encoder.write_all(bytes).expect("it is in memory");
    encoder.finish().expect("it is in memory")
}

/// Writes a file into `images`, and looks up a name.
fn find(file: &str, content: &[u8], name: &str) -> (TempDir, Result<Image>) {
    let here = tempfile::tempdir().expect("there is room");
    fs::create_dir(here.path().join(IMAGE_FOLDER)).expect("there is room");
    fs::write(here.path().join(IMAGE_FOLDER).join(file), content).expect("there is room");
    let image = Store::at(here.path().join("store")).expect("there is room").find(
        name,
        here.path(),
        &crate::tools::NoTools,
    );
    (here, image)
}

fn unpack(layers: &[&[&str]]) -> (TempDir, Result<Image>) {
    let layers: Vec<Vec<u8>> = layers.iter().map(|entries| layer(entries)).collect();
    find("any.tar", &saved(configuration(&layers, "amd64"), &layers), "app")
}

/// All files below a directory, in the form that [`layer`] takes.
fn describe(root: &ImageRoot, path: &str) -> Vec<String> {
    let listing = root
        .list(root.resolve(path).expect("it can be read").1.expect("it exists").number)
        .expect("it can be read");
    let lines = listing.into_iter().flat_map(|(name, file)| {
        let path = format!("{path}{}", name.escape_ascii());
        match file.kind() {
            ImageFile::DIRECTORY => {
                [vec![format!("{path}/")], describe(root, &format!("{path}/"))].concat()
            }
            ImageFile::LINK => vec![format!("{path} -> {}", file.target.escape_ascii())],
            _ => vec![format!(
                "{path}={}",
                fs::read_to_string(root.content(file.number)).expect("it can be read")
            )],
        }
    });
    lines.collect()
}

#[test]
fn later_layers_replace_and_remove_files() {
    let first =
        ["gone=1", "emptied/old=2", "emptied/deep/old=3", "folder/old=4", "file=5", "kept=6"];
    let second = [
        ".wh.gone=",
        "emptied/new=7",
        "emptied/.wh..wh..opq=",
        "folder=8",
        "file/",
        "hard => kept",
    ];
    let (_here, image) = unpack(&[&first, &second, &["kept=9"]]);
    let root = image.expect("it unpacks").root;
    let expected = ["emptied/", "emptied/new=7", "file/", "folder=8", "hard=6", "kept=9"];
    assert_eq!(describe(&root, ""), expected);
    let file = root.resolve("/hard").expect("it can be read").1.expect("it exists");
    assert_eq!((file.mode, file.user, file.links), (ImageFile::REGULAR | 0o640, 70, 1));
}

#[test]
fn no_name_or_link_leads_out_of_the_store() {
    let entries = ["../../a=1", "/b=2", "up -> ../../..", "up/c=3", "top -> /", "top/d=4"];
    let (here, image) = unpack(&[&entries]);
    let expected = ["a=1", "b=2", "c=3", "d=4", "top -> /", "up -> ../../.."];
    assert_eq!(describe(&image.expect("it unpacks").root, ""), expected);
    assert_eq!(fs::read_dir(&here).expect("it can be read").count(), 2);
    for (entries, expected) in [
        (&["a => ../../etc/passwd"][..], "it is a hard link to no file"),
        (&["a -> b", "b -> a", "a/c=1"], "has a cycle of links"),
    ] {
        let error = unpack(&[entries]).1.expect_err("it is refused").to_string();
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn each_form_of_an_image_has_the_same_digest() {
    let layers = [layer(&["a=1"])];
    let config = configuration(&layers, "amd64");
    let zstd = ruzstd::encoding::compress_to_vec(
        &layers[0][..],
        ruzstd::encoding::CompressionLevel::Fastest,
    );
    let blob = |bytes: &[u8]| (format!("blobs/sha256/{}", sha256(bytes)), bytes.to_vec());
    let descriptor = |bytes: &[u8]| json!({ "digest": format!("sha256:{}", sha256(bytes)) });
    let manifest =
        json!({ "config": descriptor(&config), "layers": [descriptor(&zstd)] }).to_string();
    let index = json!({ "manifests": [descriptor(manifest.as_bytes())] }).to_string();
    let oci = [
        ("index.json".into(), index.into()),
        blob(manifest.as_bytes()),
        blob(&config),
        blob(&zstd),
    ];
    for (file, content, name) in [
        ("any.tar", saved(config.clone(), &[gzip(&layers[0])]), "docker.io/app:latest"),
        ("any.tgz", gzip(&saved(config.clone(), &layers)), "{here}/images/any.tgz"),
        ("own-app_2.tar", pack(&oci), "own/app:2"),
    ] {
        let (_here, image) = find(file, &content, name);
        let image = image.expect("it unpacks");
        assert_eq!(
            (describe(&image.root, ""), image.digest),
            (vec!["a=1".to_owned()], sha256(&config))
        );
    }
}

#[test]
fn a_bad_archive_is_refused_with_the_cause() {
    let layers = [layer(&["a=1"])];
    let config = configuration(&layers, "amd64");
    let mut huge = tar::Header::new_gnu();
    huge.set_size(17 << 30);
    huge.set_cksum();
    let huge = [huge.as_bytes().to_vec()];
    for (content, expected) in [
        (saved(config.clone(), &[layer(&["a=2"])]), "layer 1: it does not have the digest"),
        (saved(config.clone(), &layers)[..2600].to_vec(), "incomplete"),
        (saved(configuration(&layers, "arm64"), &layers), "the image is for linux/arm64"),
        (saved(configuration(&huge, "amd64"), &huge), "an image may have 16 GiB"),
        (layers[0].clone(), "as after `docker export`"),
        (b"<html>".repeat(200), "it is no tar file"),
    ] {
        let (here, image) = find("app.tar", &content, "app");
        let error = image.expect_err("it is refused").to_string();
        assert!(error.contains(expected) && error.contains("app.tar"), "{error}");
        let mut left = fs::read_dir(here.path().join("store")).expect("there is room");
        assert!(left.all(|entry| entry.expect("it can be read").path().is_file()), "{expected}");
    }
}
