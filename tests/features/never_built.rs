//! Empty, because this package only selects features; see its manifest.
