//! Gives the registers of a system call their types. A handler is a method of the kernel whose parameters
//! are those of the manual page.

use crate::linux::{CallResult, Kernel};
use schism_linux_trap::{Errno, Memory, Pointer, Registers, plain_struct};

/// A system call as a thread has made it.
#[derive(Clone, Copy)]
pub(crate) struct Call {
    pub number: i64,
    /// The arguments, followed by undefined values. So is the upper half of an `int`.
    pub arguments: [u64; 6],
}

impl Call {
    pub(crate) const fn new(registers: &Registers) -> Call {
        Call { number: registers.call_number() as i32 as i64, arguments: registers.arguments() }
    }
}

/// The type of a parameter.
pub(crate) trait Argument {
    fn from_register(value: u64) -> Self;
}

/// The type of a result.
pub(crate) trait Value {
    fn into_register(self) -> u64;
}

macro_rules! integers {
    ($($name:ty),*) => {$(
        impl Argument for $name {
            fn from_register(value: u64) -> Self {
                value as $name
            }
        }

        impl Value for $name {
            fn into_register(self) -> u64 {
                self as u64
            }
        }
    )*};
}
integers!(i32, u32, i64, u64, usize);

impl<T> Argument for Pointer<T> {
    fn from_register(value: u64) -> Self {
        Pointer::new(value)
    }
}

impl<T> Value for Pointer<T> {
    fn into_register(self) -> u64 {
        self.address()
    }
}

impl Value for () {
    fn into_register(self) -> u64 {
        0
    }
}

/// Defines the type of an `int` that holds flags.
macro_rules! flags {
    ($(#[$meta:meta])* $name:ident { $($flag:ident = $value:expr),* $(,)? }) => {
        $(#[$meta])*
        #[derive(Clone, Copy, PartialEq, Eq)]
        pub(crate) struct $name(pub i32);

        #[allow(dead_code, reason = "not each type needs each item")]
        impl $name {
            pub(crate) const NONE: $name = $name(0);
            $(pub(crate) const $flag: $name = $name($value as i32);)*

            /// Whether all bits of `flags` are set.
            pub(crate) const fn has(self, flags: $name) -> bool {
                self.0 & flags.0 == flags.0
            }

            /// Whether a bit is set that has no constant here.
            pub(crate) const fn has_unknown(self) -> bool {
                self.0 & !(0 $(| $name::$flag.0)*) != 0
            }
        }

        impl std::ops::BitOr for $name {
            type Output = $name;

            fn bitor(self, other: $name) -> $name {
                $name(self.0 | other.0)
            }
        }

        impl $crate::linux::calls::arguments::Argument for $name {
            fn from_register(value: u64) -> $name {
                $name(value as i32)
            }
        }
    };
}
pub(crate) use flags;

/// A function that handles a call. `Parameters` only keeps the implementations apart.
pub(crate) trait Handler<Parameters> {
    fn handle(self, kernel: &mut Kernel, call: &Call) -> CallResult<u64>;
}

macro_rules! handler {
    ($($parameter:ident $index:tt),*) => {
        impl<Function, Return: Value, $($parameter: Argument),*> Handler<($($parameter,)*)> for Function
        where
            Function: FnOnce(&mut Kernel, $($parameter),*) -> CallResult<Return>,
        {
            fn handle(self, kernel: &mut Kernel, _call: &Call) -> CallResult<u64> {
                Ok(self(kernel, $($parameter::from_register(_call.arguments[$index])),*)?.into_register())
            }
        }
    };
}
handler!();
handler!(A 0);
handler!(A 0, B 1);
handler!(A 0, B 1, C 2);
handler!(A 0, B 1, C 2, D 3);
handler!(A 0, B 1, C 2, D 3, E 4);
handler!(A 0, B 1, C 2, D 3, E 4, F 5);

plain_struct! {
    /// `struct iovec`.
    pub(crate) struct Buffer { start: Pointer<u8>, length: usize }
}

/// The memory that a call reads into or writes from.
#[derive(Clone, Copy)]
pub(crate) struct Buffers<'a>(pub &'a [Buffer]);

/// Reads the list of readv(2).
pub(crate) fn read_buffers(
    memory: Memory,
    list: Pointer<Buffer>,
    count: usize,
) -> Result<Vec<Buffer>, Errno> {
    if count > libc::UIO_MAXIOV as usize {
        return Err(libc::EINVAL);
    }
    let read = |index| match memory.read::<Buffer>(list.at(index))? {
        buffer if buffer.length.cast_signed() < 0 => Err(libc::EINVAL),
        buffer => Ok(buffer),
    };
    (0..count).map(read).collect()
}

impl Buffers<'_> {
    /// read(2): Linux transfers a little less than 2 GiB at most.
    pub(crate) fn len(self) -> usize {
        self.0
            .iter()
            .fold(0_usize, |sum, buffer| sum.saturating_add(buffer.length))
            .min(0x7fff_f000)
    }

    /// The parts that hold at most `limit` bytes after the first `skip`.
    fn parts(self, mut skip: usize, mut limit: usize) -> impl Iterator<Item = Buffer> {
        self.0.iter().map(move |buffer| {
            let skipped = skip.min(buffer.length);
            let length = limit.min(buffer.length - skipped);
            skip -= skipped;
            limit -= length;
            Buffer { start: buffer.start.at(skipped), length }
        })
    }

    /// Stores bytes after the first `skip`, and returns the number that fit.
    pub(crate) fn fill(self, memory: Memory, skip: usize, bytes: &[u8]) -> Result<usize, Errno> {
        let mut done = 0;
        for Buffer { start, length } in self.parts(skip, bytes.len()) {
            memory.write_bytes(start, &bytes[done..done + length])?;
            done += length;
        }
        Ok(done)
    }
}

/// The data that a call writes.
#[derive(Clone, Copy)]
pub(crate) enum Data<'a> {
    Program(Buffers<'a>),
    /// As for `sendfile`.
    Kernel(&'a [u8]),
}

impl Data<'_> {
    pub(crate) fn len(self) -> usize {
        match self {
            Data::Program(buffers) => buffers.len(),
            Data::Kernel(bytes) => bytes.len(),
        }
    }

    /// At most `limit` bytes after the first `skip`.
    pub(crate) fn read(self, memory: Memory, skip: usize, limit: usize) -> Result<Vec<u8>, Errno> {
        let limit = limit.min(self.len() - skip);
        let mut bytes = Vec::new();
        match self {
            Data::Program(buffers) => {
                for Buffer { start, length } in buffers.parts(skip, limit) {
                    memory.append(start, length, &mut bytes)?;
                }
            }
            Data::Kernel(all) => bytes.extend_from_slice(&all[skip..skip + limit]),
        }
        Ok(bytes)
    }
}
