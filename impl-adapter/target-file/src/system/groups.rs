//! The key `group` and the tables `[groups.NAME]`, and the groups of roles that name none.

use super::errors::KeyErrors;
use super::keys::GroupKeys;
use super::topology::{Group, GroupOrigin, GroupQueries, Role};
use super::{RoleKeys, did_you_mean, invalid};
use std::collections::BTreeMap;

impl GroupKeys {
    fn roles(&self) -> impl Iterator<Item = &str> {
        self.roles.split([' ', ',']).filter(|name| !name.is_empty())
    }
}

impl RoleKeys {
    /// The queries of the tables that include a role, with the placeholders and variables of that role.
    pub(super) fn group_queries(
        &self,
        role: &str,
        tables: &BTreeMap<String, GroupKeys>,
    ) -> Result<BTreeMap<String, GroupQueries>, KeyErrors> {
        let mut all = BTreeMap::new();
        for (name, keys) in tables.iter().filter(|_| !self.is_hosted()) {
            if keys.roles().next().is_some() && keys.roles().all(|other| other != role) {
                continue;
            }
            let key = |field: &str| format!("groups.{name}.{field}");
            let queries = GroupQueries {
                leads: self.command_or_probe(&key("leads"), &keys.leads)?,
                term: self.query(&key("term"), &keys.term)?,
                list_members: self.query(&key("list-members"), &keys.list_members)?,
                digest: self.template(&key("digest"), &keys.digest)?,
            };
            all.insert(name.clone(), queries);
        }
        Ok(all)
    }
}

pub(super) fn is_group_name(name: &str) -> bool {
    !name.is_empty() && name.chars().all(|c| c.is_alphanumeric() || "_-".contains(c))
}

/// Whether the nodes of a role are configured with a list of just themselves.
fn has_member_list(role: &Role) -> bool {
    let mut texts =
        role.spec.commands().chain(role.spec.preparation.files.iter().map(|(_, content)| content));
    texts.any(|text| text.mentions("members") || text.mentions("each_member"))
}

/// Whether two roles find their leader in the same way.
fn have_equal_leader_keys(one: &Role, other: &Role) -> bool {
    let [one, other] = [one, other].map(|role| {
        let keys = &role.spec.source.keys;
        (role.spec.has_leader(), &keys.promote, &keys.leads, &keys.term, &keys.facts)
    });
    one == other
}

/// Groups the roles that name no group. They form a single one, unless their member lists or their keys for the leader
/// show that they are separate clusters. Each such cluster gets the name of its first role.
/// Beside declared groups, a single cluster gets that too, so that steps can name it.
fn infer(roles: &[&Role], has_declared: bool) -> Vec<Group> {
    let mut listed: Vec<&Role> =
        roles.iter().copied().filter(|role| has_member_list(role)).collect();
    if listed.len() == 1 {
        listed.clear();
    }
    let mut clusters: Vec<Vec<&Role>> = listed.iter().map(|role| vec![*role]).collect();
    let mut rest = Vec::new();
    for role in roles.iter().filter(|role| listed.iter().all(|other| other.name != role.name)) {
        let equal = (0..clusters.len()).filter(|it| have_equal_leader_keys(clusters[*it][0], role));
        match equal.collect::<Vec<usize>>()[..] {
            _ if !role.spec.has_leader() => rest.push(*role),
            [only] => clusters[only].push(role),
            [.., last] if last >= listed.len() => clusters[last].push(role),
            _ => clusters.push(vec![role]),
        }
    }
    if clusters.len() == 1 && !has_declared {
        rest.append(&mut clusters.remove(0));
    }
    let group = |name: &str, roles: &[&Role]| Group {
        name: name.to_owned(),
        roles: roles.iter().map(|role| role.name.clone()).collect(),
        origin: GroupOrigin::Inferred,
    };
    let named = clusters.iter().map(|roles| group(&roles[0].name, roles));
    named.chain((!rest.is_empty()).then(|| group("", &rest))).collect()
}

/// The groups of the roles, and then those of the tables.
pub(super) fn resolve(
    roles: &[Role],
    tables: &BTreeMap<String, GroupKeys>,
) -> Result<Vec<Group>, KeyErrors> {
    let roles = || roles.iter().filter(|role| !role.is_job());
    let mut by_key: BTreeMap<Option<&str>, Vec<&Role>> = BTreeMap::new();
    for role in roles() {
        by_key.entry(role.spec.source.keys.group.as_deref()).or_default().push(role);
    }
    let mut groups = infer(&by_key.remove(&None).unwrap_or_default(), !by_key.is_empty());
    let mut add = |key: &str, name: &str, roles: Vec<&Role>, origin| {
        if !is_group_name(name) {
            return Err(invalid(key, format!("expected a name such as `shard-a`, found `{name}`")));
        }
        if let Some(other) = groups.iter().find(|group| group.name == name) {
            return Err(invalid(
                key,
                format!("`{name}` is already the group of the role `{}`", other.roles[0]),
            ));
        }
        let roles = roles.iter().map(|role| role.name.clone()).collect();
        groups.push(Group { name: name.to_owned(), roles, origin });
        Ok(())
    };
    for (name, members) in by_key {
        let is_promoted = |role: &&Role| role.spec.replication.failover.is_some();
        if members.iter().any(is_promoted)
            && members.iter().any(|role| role.spec.has_leader() && !is_promoted(role))
        {
            return Err(invalid(
                "group",
                "one of its roles has `promote`, but another elects a leader",
            ));
        }
        add("group", name.unwrap_or_default(), members, GroupOrigin::Roles)?;
    }
    let known: Vec<&str> = roles().map(|role| role.name.as_str()).collect();
    for (name, keys) in tables {
        let key = format!("groups.{name}");
        if let Some(unknown) = keys.roles().find(|role| !known.contains(role)) {
            let near = did_you_mean(unknown, &known);
            return Err(invalid(
                &format!("{key}.roles"),
                format!("no role `{unknown}` has nodes{near}"),
            ));
        }
        let members = roles().filter(|role| role.spec.replication.group_queries.contains_key(name));
        add(&key, name, members.collect(), GroupOrigin::Table)?;
    }
    Ok(groups)
}
