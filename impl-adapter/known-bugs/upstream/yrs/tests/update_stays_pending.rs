//! # A document that has applied all updates keeps two of them pending, and lacks a key
//!
//! **Steps.** Client 1 sets `x` (update a). Client 3 sets `y` (b), and overwrites `x` (c). Client 1 overwrites `x`
//! again (d). A third document applies c, d, b and a, in this order.
//!
//! **Expected:** `x` has the value of d. **Observed:** `x` is missing, and `has_missing_updates` is true.
//!
//! **Cause.** When b arrives, `apply_update` retries the pending c and d. Since c needs a, `BlockPicker::switch` goes on
//! with the next pending block of client 1, which is d. That needs c, so the picker gives up, and records only client 3
//! as missing. When a arrives from client 1, nothing is retried, but the delete set of c removes a's value.
//!
//! **Fix.** In `switch`, call `self.missing.set_min` before the early return too.

use yrs::updates::decoder::Decode;
use yrs::{Doc, Map, ReadTxn, Transact, Update};

fn put(doc: &Doc, key: &str, value: &str) -> Vec<u8> {
    let map = doc.get_or_insert_map("map");
    let mut txn = doc.transact_mut();
    map.insert(&mut txn, key, value);
    txn.encode_update_v1()
}

fn apply(doc: &Doc, update: &[u8]) {
    doc.transact_mut().apply_update(Update::decode_v1(update).unwrap()).unwrap();
}

/// The value of `x` in a new document with these updates, and whether any is pending.
fn result_of(updates: [&[u8]; 4]) -> (Option<String>, bool) {
    let doc = Doc::with_client_id(2);
    let map = doc.get_or_insert_map("map");
    updates.into_iter().for_each(|update| apply(&doc, update));
    let txn = doc.transact();
    (map.get(&txn, "x").map(|value| value.to_string(&txn)), txn.has_missing_updates())
}

#[test]
fn the_order_of_updates_decides_whether_a_key_exists() {
    let (one, three) = (Doc::with_client_id(1), Doc::with_client_id(3));
    let (a, b) = (put(&one, "x", "a"), put(&three, "y", "b"));
    apply(&three, &a);
    apply(&one, &b);
    let c = put(&three, "x", "c");
    apply(&one, &c);
    let d = put(&one, "x", "d");
    assert_eq!(result_of([&a, &b, &c, &d]), (Some("d".to_owned()), false));
    assert_eq!(result_of([&c, &d, &b, &a]), (None, true));
}
