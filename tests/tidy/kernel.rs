//! The simulated kernel keeps two borders: around the modules that need no `Kernel`, and around the processor.

use super::{Violation, assert_none, files, text};

const KERNEL: &str = "impl-adapter/linux/kernel/src/";
const TRAP: &str = "impl-adapter/linux/trap/src/";
/// The modules of `linux` that work on their own data, with their submodules. So do all modules outside of `linux`.
const INDEPENDENT: [&str; 17] = [
    "calls/address_space",
    "debug/comparison",
    "debug/debug_protocol",
    "debug/program_code",
    "debug/recording",
    "debug/replay",
    "diagnosis/symbols",
    "files/accounts",
    "files/aliases",
    "files/copies",
    "host/computer/cgroup",
    "host/instance/blocks",
    "host/lives",
    "host/machine",
    "host/panics",
    "host/used_files",
    "network/tcp",
];
const PROCESSOR_WORDS: &str = "rax rbx rcx rdx rsi rdi rbp rsp rip r8 r9 r10 r11 r12 r13 r14 r15 iced_x86 asm \
                         naked_asm x86_64 EM_X86_64 aarch64 EM_AARCH64";

fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|it: char| !it.is_alphanumeric() && it != '_')
}

/// Reports each line of code in these files for which `is_wrong` holds.
fn find_lines(paths: &[String], is_wrong: impl Fn(&str) -> bool, reason: &str) -> Vec<Violation> {
    let mut violations = Vec::new();
    for path in paths {
        for (index, line) in text(path).lines().enumerate() {
            if !line.trim_start().starts_with("//") && is_wrong(line) {
                violations.push(Violation::new(path, index + 1, reason));
            }
        }
    }
    violations
}

#[test]
fn independent_modules_do_not_name_the_kernel() {
    let mut paths = files(".rs");
    for module in INDEPENDENT {
        assert!(paths.contains(&format!("{KERNEL}linux/{module}.rs")), "{module} has moved");
    }
    paths.retain(|path| {
        let is_listed = |module| path.starts_with(&format!("{KERNEL}linux/{module}"));
        path.strip_prefix(KERNEL).is_some_and(|rest| !rest.starts_with("linux"))
            || INDEPENDENT.into_iter().any(is_listed)
    });
    assert_none(find_lines(&paths, |line| words(line).any(|it| it == "Kernel"), "names `Kernel`"));
}

#[test]
fn only_the_modules_arch_are_tied_to_the_processor() {
    let arch = text(&format!("{KERNEL}linux/arch/x86_64.rs"));
    let old_calls: Vec<&str> = words(&arch).filter(|word| word.starts_with("SYS_")).collect();
    assert!(old_calls.contains(&"SYS_open"));
    let is_tied = |line: &str| {
        let code = line.replace("arch::SYS_", "");
        let is_specific =
            |word| PROCESSOR_WORDS.split(' ').any(|it| it == word) || old_calls.contains(&word);
        !line.contains("target_arch") && words(&code).any(is_specific)
    };
    let mut paths = files(".rs");
    paths.retain(|path| [KERNEL, TRAP].iter().any(|it| path.starts_with(it)));
    paths.retain(|path| !path.contains("/arch/") && !path.ends_with("/arch.rs"));
    assert_none(find_lines(&paths, is_tied, "is tied to a processor; move that to `arch`"));
    assert_eq!(["it.rip", "libc::SYS_open", "arch::SYS_open"].map(is_tied), [true, true, false]);
}
