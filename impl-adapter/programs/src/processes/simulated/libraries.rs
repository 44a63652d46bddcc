//! Finds the shared libraries that are under test, without running their program. A replay then numbers the places in
//! their code as the search did.

use schism_linux_kernel::ProgramCode;
use std::path::{Path, PathBuf};

/// The directories of the distribution's libraries.
const SYSTEM_DIRECTORIES: [&str; 8] = [
    "/lib/aarch64-linux-gnu",
    "/usr/lib/aarch64-linux-gnu",
    "/lib/x86_64-linux-gnu",
    "/usr/lib/x86_64-linux-gnu",
    "/lib64",
    "/usr/lib64",
    "/lib",
    "/usr/lib",
];
/// Runtimes, allocators, ciphers and codecs, which many programs bring along. Some have data among their code.
const COMMON_LIBRARIES: &str = "ld c m dl rt pthread gcc_s stdc++ c++ c++abi std atomic unwind asan lsan tsan ubsan \
    clang_rt jemalloc tcmalloc tcmalloc_minimal mimalloc ssl crypto gnutls gcrypt sodium krb5 gssapi_krb5 ldap sasl2 \
    curl z bz2 lz4 lzma zstd snappy icuuc icui18n icudata iconv xml2 pcre pcre2 python3 jli jvm voidstar";
const LIBRARIES_MAX: usize = 32;

/// The `store` of `libstore-2.so.1`.
fn stem_of(name: &str) -> &str {
    name.trim_start_matches("lib").split(['-', '.']).next().unwrap_or_default()
}

/// The names and real files of the libraries that `words` name by their paths, and of those that they or the
/// executable need. A needed library of the distribution counts only if it is named like the executable. `find`
/// returns the real file for a path.
pub(super) fn libraries_under_test(
    executable: Option<(String, PathBuf)>,
    words: &[String],
    find: &dyn Fn(&str) -> Option<PathBuf>,
) -> Vec<(String, PathBuf)> {
    let is_separator = |letter: char| letter.is_whitespace() || ";,'\"".contains(letter);
    let parts = || words.iter().flat_map(|word| word.split(is_separator));
    let search_path = parts().filter_map(|part| part.strip_prefix("LD_LIBRARY_PATH="));
    let search_path: Vec<&str> = search_path.flat_map(|path| path.split(':')).collect();
    let open = |path: &str| {
        let (_, name) = path.rsplit_once('/').filter(|_| path.starts_with('/'))?;
        let is_library = name.ends_with(".so") || name.contains(".so.");
        let is_common = COMMON_LIBRARIES.split(' ').any(|common| common == stem_of(name));
        (is_library && !is_common).then(|| Some((name.to_owned(), find(path)?)))?
    };
    let own_stem = executable.as_ref().map_or("", |(name, _)| stem_of(name)).to_owned();
    let mut files = Vec::from_iter(executable);
    let first_library = files.len();
    files.extend(parts().flat_map(|part| part.split(['=', ':'])).filter_map(open));
    for index in 0..LIBRARIES_MAX {
        let Some((_, path)) = files.get(index) else { break };
        let needed = ProgramCode::needed_libraries(path).unwrap_or_default();
        let path = path.canonicalize().unwrap_or_default();
        let origin = path.parent().and_then(Path::to_str).unwrap_or_default();
        for name in needed.names {
            let stem = stem_of(&name);
            let is_namesake = stem.len().min(own_stem.len()) > 2
                && (stem.starts_with(&own_stem) || own_stem.starts_with(stem));
            let directories =
                search_path.iter().copied().chain(needed.directories.iter().map(String::as_str));
            let mut paths = directories
                .chain(["/usr/local/lib"])
                .chain(SYSTEM_DIRECTORIES)
                .filter(|directory| is_namesake || !SYSTEM_DIRECTORIES.contains(directory))
                .map(|directory| {
                    format!("{directory}/{name}")
                        .replace("${ORIGIN}", origin)
                        .replace("$ORIGIN", origin)
                });
            let found = open(&name).or_else(|| paths.find_map(|path| open(&path)));
            files.extend(found.filter(|(name, _)| files.iter().all(|(known, _)| known != name)));
        }
    }
    files.into_iter().skip(first_library).take(LIBRARIES_MAX).collect()
}
