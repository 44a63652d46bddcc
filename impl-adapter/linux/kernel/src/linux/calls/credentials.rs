//! The user, the groups and the capabilities of a process; see credentials(7) and capabilities(7).
//!
//! They belong to the process, and not to each thread: libc and Go repeat each change in all threads.

use crate::linux::{CallResult, Kernel, fail};
use libc::{EINVAL, EPERM};
use schism_linux_trap::{Errno, Pointer};
use schism_linux_types::User;
use std::rc::Rc;

/// The id of the user and of its group outside of containers. Some servers refuse to run as root.
pub(crate) const USER: u32 = 1000;
/// In a call, it leaves an id as it is.
pub(crate) const UNCHANGED: u32 = u32::MAX;

/// A set with one bit for each capability.
type Capabilities = u64;

pub(crate) const CHANGE_OWNER: Capabilities = 1 << 0;
pub(crate) const OVERRIDE_PERMISSIONS: Capabilities = 1 << 1;
pub(crate) const ACT_AS_OWNER: Capabilities = 1 << 3;
pub(crate) const KEEP_SET_ID: Capabilities = 1 << 4;
const SET_GROUP: Capabilities = 1 << 6;
const SET_USER: Capabilities = 1 << 7;
const SET_CAPABILITIES: Capabilities = 1 << 8;
pub(crate) const CHANGE_ROOT: Capabilities = 1 << 18;
/// Those that Docker gives to root.
const IN_CONTAINER: Capabilities = 0xa804_25fb;
const LAST_CAPABILITY: u64 = 40;
const GROUPS_MAX: usize = 1 << 16;

/// The real, the effective, the saved and the file system's id.
type Ids = [u32; 4];

/// Whether a call concerns the user or the group.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum IdKind {
    User,
    Group,
}

#[derive(Clone, PartialEq, Eq)]
pub(crate) struct Credentials {
    pub users: Ids,
    pub groups: Ids,
    pub further_groups: Rc<[u32]>,
    pub effective: Capabilities,
    pub permitted: Capabilities,
    pub inheritable: Capabilities,
    bounding: Capabilities,
    ambient: Capabilities,
    secure_bits: i32,
}

impl Default for Credentials {
    fn default() -> Credentials {
        let user = User { id: USER, group: USER, groups: vec![USER] };
        Credentials { bounding: 0, ..Credentials::in_container(&user) }
    }
}

impl Credentials {
    pub(crate) fn in_container(user: &User) -> Credentials {
        let own = if user.id == 0 { IN_CONTAINER } else { 0 };
        Credentials {
            users: [user.id; 4],
            groups: [user.group; 4],
            further_groups: user.groups.clone().into(),
            effective: own,
            permitted: own,
            inheritable: 0,
            bounding: IN_CONTAINER,
            ambient: 0,
            secure_bits: 0,
        }
    }

    pub(crate) const fn has(&self, capability: Capabilities) -> bool {
        self.effective & capability != 0
    }

    /// The user and the group of new files.
    pub(crate) const fn owner(&self) -> [u32; 2] {
        [self.users[3], self.groups[3]]
    }

    pub(crate) fn is_in_group(&self, group: u32) -> bool {
        self.groups[3] == group || self.further_groups.contains(&group)
    }

    /// The bits `S_ISUID` and `S_ISGID` of programs have no effect, as on a mount with `nosuid`.
    pub(crate) const fn change_at_exec(&mut self) {
        let counts_root = self.secure_bits & libc::SECBIT_NOROOT == 0;
        let [real, effective, ..] = self.users;
        self.permitted = self.ambient;
        if counts_root && (real == 0 || effective == 0) {
            self.permitted |= self.inheritable | self.bounding;
        }
        self.effective = if counts_root && effective == 0 { self.permitted } else { self.ambient };
        self.users = [real, effective, effective, effective];
        self.groups = [self.groups[0], self.groups[1], self.groups[1], self.groups[1]];
        self.secure_bits &= !libc::SECBIT_KEEP_CAPS;
    }

    pub(crate) const fn ids(&self, kind: IdKind) -> Ids {
        if matches!(kind, IdKind::User) { self.users } else { self.groups }
    }

    const fn may_choose(&self, kind: IdKind) -> bool {
        self.has(if matches!(kind, IdKind::User) { SET_USER } else { SET_GROUP })
    }

    /// setresuid(2) and `setresgid`.
    pub(crate) fn set_three(&mut self, kind: IdKind, wanted: [u32; 3]) -> CallResult {
        let old = self.ids(kind);
        let is_own = |id: &u32| *id == UNCHANGED || old[..3].contains(id);
        if !self.may_choose(kind) && !wanted.iter().all(is_own) {
            return fail(EPERM);
        }
        let [real, effective, saved] =
            [0, 1, 2].map(|at| if wanted[at] == UNCHANGED { old[at] } else { wanted[at] });
        let new = [real, effective, saved, effective];
        if kind == IdKind::Group {
            self.groups = new;
            return Ok(());
        }
        self.users = new;
        if self.secure_bits & libc::SECBIT_NO_SETUID_FIXUP != 0 {
            return Ok(());
        }
        if old[..3].contains(&0) && !new.contains(&0) {
            self.ambient = 0;
            if self.secure_bits & libc::SECBIT_KEEP_CAPS == 0 {
                (self.permitted, self.effective) = (0, 0);
            }
        }
        if (old[1] == 0) != (effective == 0) {
            self.effective = if effective == 0 { self.permitted } else { 0 };
        }
        Ok(())
    }

    /// setuid(2) and `setgid`.
    pub(crate) fn set_one(&mut self, kind: IdKind, id: u32) -> CallResult {
        let [real, _, saved, _] = self.ids(kind);
        match id {
            UNCHANGED => fail(EINVAL),
            _ if self.may_choose(kind) => self.set_three(kind, [id; 3]),
            _ if id == real || id == saved => self.set_three(kind, [UNCHANGED, id, UNCHANGED]),
            _ => fail(EPERM),
        }
    }

    /// setreuid(2) and `setregid`.
    pub(crate) fn set_two(&mut self, kind: IdKind, real: u32, effective: u32) -> CallResult {
        let old = self.ids(kind);
        if !self.may_choose(kind) && real != UNCHANGED && !old[..2].contains(&real) {
            return fail(EPERM);
        }
        let saves = real != UNCHANGED || ![UNCHANGED, old[0]].contains(&effective);
        let effective = if effective == UNCHANGED { old[1] } else { effective };
        self.set_three(kind, [real, effective, if saves { effective } else { UNCHANGED }])
    }

    /// setfsuid(2) and `setfsgid`, which return the old id even if they fail.
    pub(crate) fn set_for_files(&mut self, kind: IdKind, id: u32) -> u32 {
        let old = self.ids(kind);
        if id != UNCHANGED && (self.may_choose(kind) || old.contains(&id)) {
            let ids = if kind == IdKind::User { &mut self.users } else { &mut self.groups };
            ids[3] = id;
        }
        old[3]
    }

    /// The options of prctl(2) for capabilities. `None` for the others.
    pub(crate) fn control(
        &mut self,
        option: i32,
        value: u64,
        next: u64,
    ) -> Option<CallResult<usize>> {
        let bit = |number: u64| (number <= LAST_CAPABILITY).then(|| 1_u64 << number);
        match (option, value, bit(value)) {
            (libc::PR_SET_KEEPCAPS, 2.., _)
            | (libc::PR_CAPBSET_READ | libc::PR_CAPBSET_DROP, _, None) => {
                return Some(fail(EINVAL));
            }
            (libc::PR_CAPBSET_DROP | libc::PR_SET_SECUREBITS, ..)
                if !self.has(SET_CAPABILITIES) =>
            {
                return Some(fail(EPERM));
            }
            (libc::PR_GET_KEEPCAPS, ..) => {
                return Some(Ok((self.secure_bits & libc::SECBIT_KEEP_CAPS != 0).into()));
            }
            (libc::PR_GET_SECUREBITS, ..) => return Some(Ok(self.secure_bits as usize)),
            (libc::PR_CAPBSET_READ, _, Some(bit)) => {
                return Some(Ok((self.bounding & bit != 0).into()));
            }
            (libc::PR_CAP_AMBIENT, ..) => {
                return Some(self.control_ambient(value as i32, bit(next)));
            }
            (libc::PR_SET_KEEPCAPS, 0, _) => self.secure_bits &= !libc::SECBIT_KEEP_CAPS,
            (libc::PR_SET_KEEPCAPS, ..) => self.secure_bits |= libc::SECBIT_KEEP_CAPS,
            (libc::PR_SET_SECUREBITS, ..) => self.secure_bits = value as i32,
            (libc::PR_CAPBSET_DROP, _, Some(bit)) => self.bounding &= !bit,
            _ => return None,
        }
        Some(Ok(0))
    }

    fn control_ambient(&mut self, command: i32, bit: Option<Capabilities>) -> CallResult<usize> {
        match (command, bit) {
            (libc::PR_CAP_AMBIENT_CLEAR_ALL, _) => self.ambient = 0,
            (libc::PR_CAP_AMBIENT_IS_SET, Some(bit)) => return Ok((self.ambient & bit != 0).into()),
            (libc::PR_CAP_AMBIENT_LOWER, Some(bit)) => self.ambient &= !bit,
            (libc::PR_CAP_AMBIENT_RAISE, Some(bit))
                if self.permitted & self.inheritable & bit != 0 =>
            {
                self.ambient |= bit;
            }
            (libc::PR_CAP_AMBIENT_RAISE, Some(_)) => return fail(EPERM),
            _ => return fail(EINVAL),
        }
        Ok(0)
    }
}

impl Kernel {
    /// Those of the running process.
    pub(crate) fn credentials(&mut self) -> &mut Credentials {
        &mut self.processes.current().settings.credentials
    }

    /// Whether the running process sees service accounts as names of its own user; see `files/accounts.rs`.
    pub(crate) fn has_service_accounts(&self) -> bool {
        self.files.containers.current.is_none()
    }

    /// The user and the group of a process. 0 means the running one. One that has ended counts as that.
    pub(crate) fn owner_of(&mut self, process: i32) -> [u32; 2] {
        let id = if self.processes.all.contains_key(&process) { process } else { 0 };
        self.processes.find(id).map_or([USER; 2], |process| process.settings.credentials.owner())
    }

    /// getresuid(2) and `getresgid`.
    pub(crate) fn get_three_ids(&mut self, kind: IdKind, places: [Pointer<u32>; 3]) -> CallResult {
        let mut all = places.into_iter().zip(self.credentials().ids(kind));
        Ok(all.try_for_each(|(place, id)| self.memory.write(place, id))?)
    }

    /// getgroups(2).
    pub(crate) fn sys_getgroups(&mut self, capacity: i32, list: Pointer<u32>) -> CallResult<usize> {
        let groups = Rc::clone(&self.credentials().further_groups);
        if capacity < 0 || (1..groups.len()).contains(&(capacity as usize)) {
            return fail(EINVAL);
        }
        for (index, group) in groups.iter().enumerate().take(capacity as usize) {
            self.memory.write(list.at(index), *group)?;
        }
        Ok(groups.len())
    }

    /// setgroups(2). Outside of containers, a process may list its own group or none, although Linux would require a
    /// capability. A daemon does that when it switches to its service account, which is the same user here.
    pub(crate) fn sys_setgroups(&mut self, count: u32, list: Pointer<u32>) -> CallResult {
        let is_privileged = self.credentials().has(SET_GROUP);
        if !is_privileged && (count > 1 || !self.has_service_accounts()) {
            return fail(EPERM);
        } else if count as usize > GROUPS_MAX {
            return fail(EINVAL);
        }
        let groups = (0..count as usize).map(|index| self.memory.read(list.at(index)));
        let mut groups = groups.collect::<Result<Vec<u32>, Errno>>()?;
        if !is_privileged && groups.iter().any(|group| *group != USER) {
            return fail(EPERM);
        }
        groups.sort_unstable();
        self.credentials().further_groups = groups.into();
        Ok(())
    }

    /// The number of words in each set of capabilities, in the version that a header names. Replaces an unknown version.
    fn words_of_capabilities(&self, header: Pointer<u32>) -> Result<usize, Errno> {
        const LATEST: u32 = 0x2008_0522;
        match self.memory.read(header)? {
            0x1998_0330 => Ok(1),
            0x2007_1026 | LATEST => Ok(2),
            _ => self.memory.write(header, LATEST).and(Err(EINVAL)),
        }
    }

    /// capget(2).
    pub(crate) fn sys_capget(
        &mut self,
        header: Pointer<u32>,
        sets: Pointer<[u32; 3]>,
    ) -> CallResult {
        let words = match self.words_of_capabilities(header) {
            Ok(_) | Err(EINVAL) if sets.is_null() => return Ok(()),
            words => words?,
        };
        let credentials = match self.memory.read(header.at(1))?.cast_signed() {
            ..=-1 => return fail(EINVAL),
            id if self.is_unseen_init(id) => Credentials::default(),
            id => self.settings(id)?.credentials.clone(),
        };
        let own = [credentials.effective, credentials.permitted, credentials.inheritable];
        for word in 0..words {
            self.memory.write(sets.at(word), own.map(|set| (set >> (32 * word)) as u32))?;
        }
        Ok(())
    }

    /// capset(2).
    pub(crate) fn sys_capset(
        &mut self,
        header: Pointer<u32>,
        sets: Pointer<[u32; 3]>,
    ) -> CallResult {
        let words = self.words_of_capabilities(header)?;
        let id = self.memory.read(header.at(1))?.cast_signed();
        if id != 0 && id != self.threads.current().id {
            return fail(EPERM);
        }
        let mut wanted: [Capabilities; 3] = [0; 3];
        for word in 0..words {
            for (set, bits) in wanted.iter_mut().zip(self.memory.read(sets.at(word))?) {
                *set |= u64::from(bits) << (32 * word) & ((2 << LAST_CAPABILITY) - 1);
            }
        }
        let ([effective, permitted, inheritable], own) = (wanted, self.credentials());
        let offered =
            if own.has(SET_CAPABILITIES) { own.bounding } else { own.permitted & own.bounding };
        if permitted & !own.permitted != 0
            || effective & !permitted != 0
            || inheritable & !(own.inheritable | offered) != 0
        {
            return fail(EPERM);
        }
        (own.effective, own.permitted, own.inheritable) = (effective, permitted, inheritable);
        own.ambient &= permitted & inheritable;
        Ok(())
    }
}
