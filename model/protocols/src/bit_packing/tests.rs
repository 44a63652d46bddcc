//! Tests of the packing of states into bits.

use super::*;

#[derive(PartialEq, Debug)]
struct Numbers(Vec<(u16, u32)>);

impl BitPack for Numbers {
    fn write(&self, to: &mut BitWriter<'_>) {
        to.write_bits(self.0.len() as u64, 8);
        for (number, bits) in &self.0 {
            to.write_bits(*bits, 5);
            to.write_bits(*number, *bits);
        }
    }

    fn read(from: &mut BitReader<'_>) -> Numbers {
        let len = from.read_u8(8);
        let number = |_| {
            let bits = from.read_u8(5).into();
            (from.read_u16(bits), bits)
        };
        Numbers((0..len).map(number).collect())
    }
}

#[test]
fn unpacking_restores_the_packed_value() {
    let mut draws = schism_history::seed::Seed(7).draws();
    for count in 0..200 {
        let number = |_| {
            let bits = draws.below(17) as u32;
            (draws.below(1 << bits) as u16, bits)
        };
        let numbers = Numbers((0..count).map(number).collect());
        let mut bytes = vec![9];
        numbers.pack(&mut bytes);
        assert_eq!(Numbers::unpack(&bytes[1..]), numbers);
        let bits: u32 = numbers.0.iter().map(|(_, bits)| bits + 5).sum();
        assert_eq!(bytes.len() as u32, 1 + (8 + bits).div_ceil(8));
    }
}
