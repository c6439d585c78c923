//! The hidden set-up of the examples in the documentation.

/// Expands to the first or the last lines of a doctest.
///
/// Every example has its own database `db` at `path`. The bucket `users` holds the keys `alice`,
/// `bob` and `carol`, and the bucket `teams` holds the empty bucket `red`. With `read` or `write`,
/// the example also has the transaction `tx`, and its buckets `users` and `teams`.
macro_rules! example {
    (db) => {
        r#"```
# use boltfs::bolt::{Db, Error};
# let directory = tempfile::tempdir()?;
# let path = directory.path().join("app.db");
# let mut db = Db::create(&path)?;
# let tx = db.begin_write()?;
# let users = tx.create_bucket("users")?;
# users.put("alice", "admin")?;
# users.put("bob", "editor")?;
# users.put("carol", "guest")?;
# tx.create_bucket("teams")?.create_bucket("red")?;
# tx.commit()?;"#
    };
    (read) => {
        concat!(example!(db), "\n# let tx = db.begin_read()?;", example!(@open))
    };
    (write) => {
        concat!(example!(db), "\n# let tx = db.begin_write()?;", example!(@open))
    };
    (@open) => {
        r#"
# let users = tx.open_bucket("users")?;
# let teams = tx.open_bucket("teams")?;"#
    };
    (end) => {
        "# Ok::<(), Box<dyn std::error::Error>>(())\n```"
    };
}

pub(super) use example;
