//! Gives packaged daemons the accounts that their packages have created on the real machine.
//!
//! A machine has only one ordinary user, so each service account is another name for that user. A daemon that switches
//! to its account, or gives it a file, then needs no privileges. It also sees the same ids on every computer.

use crate::linux::calls::credentials::USER;
use std::cell::OnceCell;
use std::collections::BTreeSet;
use std::fs;
use std::ops::Range;

/// The ids of service accounts and their groups; see `SYS_UID_MAX` in login.defs(5).
const SERVICE_IDS: Range<u32> = 1..1000;
/// The names that the kernel defines itself.
const OWN_NAMES: [&str; 4] = ["root", "schism", "nobody", "nogroup"];

/// The contents of `/etc/passwd` and `/etc/group`, without the last line break. Each real file is read at most once.
#[derive(Default)]
pub(super) struct Accounts {
    users: OnceCell<String>,
    groups: OnceCell<String>,
}

impl Accounts {
    pub(super) fn users(&self) -> &str {
        self.users.get_or_init(|| list_users(&read_table("/etc/passwd")))
    }

    pub(super) fn groups(&self) -> &str {
        self.groups.get_or_init(|| list_groups(&read_table("/etc/group")))
    }
}

/// A file that cannot be read counts as empty.
fn read_table(path: &str) -> String {
    String::from_utf8_lossy(&fs::read(path).unwrap_or_default()).into_owned()
}

/// The fields of each service's line in passwd(5) or group(5), sorted by name.
fn service_rows(table: &str) -> BTreeSet<Vec<&str>> {
    let is_service = |row: &Vec<&str>| {
        matches!(row[..], [name, _, id, ..]
            if !OWN_NAMES.contains(&name) && id.parse().is_ok_and(|id| SERVICE_IDS.contains(&id)))
    };
    table.lines().map(|line| line.split(':').collect()).filter(is_service).collect()
}

/// `schism` precedes the services, so that a lookup by id finds that name.
fn list_users(real: &str) -> String {
    let mut lines = vec![
        "root:x:0:0:root:/root:/bin/sh".to_owned(),
        format!("schism:x:{USER}:{USER}::/schism/tmp:/bin/sh"),
        "nobody:x:65534:65534::/nonexistent:/bin/false".to_owned(),
    ];
    lines.extend(service_rows(real).iter().filter_map(|row| match row[..] {
        [name, _, _, _, _, home, shell] => Some(format!("{name}:x:{USER}:{USER}::{home}:{shell}")),
        _ => None,
    }));
    lines.join("\n")
}

/// Debian puts each service that has no group of its own into `nogroup`, so that counts as a service's group.
fn list_groups(real: &str) -> String {
    let services = service_rows(real).into_iter().map(|row| row[0]);
    let names = ["schism", "nogroup"].into_iter().chain(services);
    let mut lines = vec!["root:x:0:".to_owned()];
    lines.extend(names.map(|name| format!("{name}:x:{USER}:")));
    lines.push("nobody:x:65534:".to_owned());
    lines.join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn service_accounts_are_names_of_the_one_user() {
        let real = "root:x:0:0::/root:/bin/bash\nnsd:secret:104:109:NSD:/var/lib/nsd:/bin/false\n\
            ann:x:1000:1000::/home/ann:/bin/sh\nnobody:x:99:99::/:/bin/false\nshort:x:5\n\n+";
        let users = list_users(real);
        let services: Vec<&str> = users.lines().skip(3).collect();
        assert_eq!(services, ["nsd:x:1000:1000::/var/lib/nsd:/bin/false"]);
        assert_eq!(
            list_groups("root:x:0:\nnsd:x:109:\nadm:x:4:ann\nann:x:1000:\nnogroup:x:65534:"),
            "root:x:0:\nschism:x:1000:\nnogroup:x:1000:\nadm:x:1000:\nnsd:x:1000:\nnobody:x:65534:"
        );
    }
}
