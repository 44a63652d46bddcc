//! The two network interfaces of a node, and the commands of netdevice(7) that describe them.

use crate::linux::{CallResult, Kernel, fail, unsupported};
use libc::{IFF_BROADCAST, IFF_LOOPBACK, IFF_LOWER_UP, IFF_MULTICAST, IFF_RUNNING, IFF_UP};
use schism_linux_trap::{Pointer, bytes_of, from_bytes, plain_struct};
use std::net::{IpAddr, Ipv4Addr};

pub(crate) use schism_linux_types::GATEWAY;

/// The commands of <linux/wireless.h>.
const WIRELESS_COMMANDS: std::ops::RangeInclusive<u64> = 0x8b00..=0x8bff;
pub(crate) const QUEUE_LENGTH: u32 = 1000;

plain_struct! {
    /// `struct ifreq`.
    struct Request { name: [u8; 16], value: [u8; 24] }
}

plain_struct! {
    /// `struct ifconf`.
    struct RequestList { size: i32, padding: u32, requests: Pointer<Request> }
}

/// The value is the index.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Interface {
    Loopback = 1,
    Ethernet = 2,
}

impl Interface {
    pub(crate) const ALL: [Interface; 2] = [Interface::Loopback, Interface::Ethernet];

    pub(crate) fn with_index(index: i32) -> Option<Interface> {
        Interface::ALL.into_iter().find(|interface| *interface as i32 == index)
    }

    /// The name may end with zeros.
    pub(crate) fn with_name(name: &[u8]) -> Option<Interface> {
        let name = name.split(|byte| *byte == 0).next()?;
        Interface::ALL.into_iter().find(|interface| interface.name().as_bytes() == name)
    }

    /// The interface on whose side an address is.
    pub(crate) const fn towards(address: IpAddr) -> Interface {
        if address.is_loopback() { Interface::Loopback } else { Interface::Ethernet }
    }

    const fn choose<T: Copy>(self, loopback: T, ethernet: T) -> T {
        if matches!(self, Interface::Loopback) { loopback } else { ethernet }
    }

    pub(crate) const fn name(self) -> &'static str {
        self.choose("lo", "eth0")
    }

    pub(crate) const fn flags(self) -> i32 {
        IFF_UP
            | IFF_RUNNING
            | IFF_LOWER_UP
            | self.choose(IFF_LOOPBACK, IFF_BROADCAST | IFF_MULTICAST)
    }

    pub(crate) const fn hardware_type(self) -> u16 {
        self.choose(libc::ARPHRD_LOOPBACK, libc::ARPHRD_ETHER)
    }

    pub(crate) const fn hardware_address(self, node: u8) -> [u8; 6] {
        self.choose([0; 6], [2, 0, 198, 18, 0, node])
    }

    pub(crate) const fn mtu(self) -> u32 {
        self.choose(65_536, 1500)
    }

    pub(crate) const fn network(self) -> Ipv4Addr {
        self.choose(Ipv4Addr::new(127, 0, 0, 0), Ipv4Addr::new(198, 18, 0, 0))
    }

    pub(crate) const fn prefix_length(self) -> u8 {
        self.choose(8, 15)
    }

    pub(crate) const fn mask(self) -> Ipv4Addr {
        Ipv4Addr::from_bits(!(u32::MAX >> self.prefix_length()))
    }

    pub(crate) fn broadcast(self) -> Ipv4Addr {
        self.network() | !self.mask()
    }
}

pub(crate) fn is_broadcast(address: IpAddr) -> bool {
    address == Ipv4Addr::BROADCAST || Interface::ALL.iter().any(|it| address == it.broadcast())
}

/// Whether an address stands for several receivers.
pub(crate) fn is_group(address: IpAddr) -> bool {
    address.is_multicast() || is_broadcast(address)
}

/// Fills an array with these bytes and then zeros.
fn padded<const LENGTH: usize>(bytes: &[u8]) -> [u8; LENGTH] {
    std::array::from_fn(|index| bytes.get(index).copied().unwrap_or(0))
}

impl Kernel {
    pub(crate) const fn address_on(&self, interface: Interface) -> Ipv4Addr {
        match (interface, self.network.address) {
            (Interface::Ethernet, IpAddr::V4(address)) => address,
            _ => Ipv4Addr::LOCALHOST,
        }
    }

    /// Answers a command about one interface.
    fn describe_interface(&self, interface: Interface, command: u64) -> CallResult<Request> {
        let encode = |ip: Ipv4Addr| super::names::encode(libc::AF_INET, (ip, 0).into());
        let value = match command {
            libc::SIOCGIFNAME | libc::SIOCGIFINDEX => bytes_of(&(interface as i32)).into(),
            libc::SIOCGIFFLAGS => bytes_of(&(interface.flags() as u16)).into(),
            libc::SIOCGIFADDR | libc::SIOCGIFDSTADDR => {
                encode(self.visible_address(self.address_on(interface)))
            }
            libc::SIOCGIFNETMASK => encode(interface.mask()),
            libc::SIOCGIFBRDADDR => {
                encode(interface.choose(Ipv4Addr::UNSPECIFIED, interface.broadcast()))
            }
            libc::SIOCGIFHWADDR => {
                let address = interface.hardware_address(self.boot.node);
                [bytes_of(&interface.hardware_type()), &address].concat()
            }
            libc::SIOCGIFMTU => bytes_of(&interface.mtu()).into(),
            libc::SIOCGIFTXQLEN => bytes_of(&QUEUE_LENGTH).into(),
            libc::SIOCGIFMETRIC | libc::SIOCGIFMAP => Vec::new(),
            libc::SIOCETHTOOL => {
                return self.hide("the details of network cards", libc::EOPNOTSUPP);
            }
            _ => return fail(libc::EPERM),
        };
        Ok(Request { name: padded(interface.name().as_bytes()), value: padded(&value) })
    }

    /// `SIOCGIFCONF`. Without a buffer, it only returns the size.
    fn list_interfaces(&self, place: Pointer<RequestList>) -> CallResult {
        let list = self.memory.read(place)?;
        let mut count = Interface::ALL.len();
        if !list.requests.is_null() {
            count = count.min(list.size.max(0) as usize / size_of::<Request>());
            for (index, interface) in Interface::ALL.into_iter().enumerate().take(count) {
                let request = self.describe_interface(interface, libc::SIOCGIFADDR)?;
                self.memory.write(list.requests.at(index), request)?;
            }
        }
        let size = (count * size_of::<Request>()) as i32;
        Ok(self.memory.write(place, RequestList { size, ..list })?)
    }

    /// The commands of ioctl(2) that any socket takes.
    pub(crate) fn control_interface(&self, command: u64, argument: Pointer<u8>) -> CallResult {
        if command == libc::SIOCGIFCONF {
            return self.list_interfaces(argument.cast());
        } else if WIRELESS_COMMANDS.contains(&command) {
            return fail(libc::EOPNOTSUPP);
        } else if !(libc::SIOCGIFNAME..=libc::SIOCSIFMAP).contains(&command) {
            return unsupported(format!("with command {command:#x} of <linux/sockios.h>"));
        }
        let Request { name, value } = self.memory.read(argument.cast())?;
        let interface = if command == libc::SIOCGIFNAME {
            from_bytes(&value).and_then(Interface::with_index)
        } else {
            Interface::with_name(&name)
        };
        let answer = self.describe_interface(interface.ok_or(libc::ENODEV)?, command)?;
        Ok(self.memory.write(argument.cast(), answer)?)
    }
}
