//! # Two concurrent inserts of a new map key give different values on different replicas
//!
//! **Steps.** Clients 1 and 3 each set `x` in an empty map. Two other documents apply both updates, in opposite orders.
//!
//! **Expected:** both have the value of client 3. **Observed:** each has the value that it applied last.
//!
//! **Cause.** `Node::left` returns a `Node::Item` even if there is no left neighbour, so `Node::head` walks past the
//! first item and returns an empty reference. When `DocStore::integrate` puts an item before all others of its key, it
//! therefore finds no right neighbour, and makes the new item the current value.

use y_octo::Doc;

fn put(client: u64, value: &str) -> Vec<u8> {
    let doc = Doc::with_client(client);
    doc.get_or_create_map("map").unwrap().insert("x".to_owned(), value).unwrap();
    doc.encode_update_v1().unwrap()
}

/// The value of `x` in a new document with these updates.
fn result_of(updates: [&[u8]; 2]) -> String {
    let mut doc = Doc::with_client(2);
    let map = doc.get_or_create_map("map").unwrap();
    for update in updates {
        doc.apply_update_from_binary_v1(update).unwrap();
    }
    map.get("x").unwrap().to_string()
}

#[test]
fn the_value_depends_on_the_order_of_the_updates() {
    let (a, b) = (put(1, "a"), put(3, "b"));
    assert_eq!(result_of([&a, &b]), "\"b\"");
    assert_eq!(result_of([&b, &a]), "\"a\"");
}
