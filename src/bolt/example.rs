//! The hidden set-up of the examples in the documentation.

/// Expands to the first or the last lines of a doctest.
///
/// Every example has its own database `db` at `path`. The bucket `users` holds the keys `alice`,
/// `bob` and `carol`, and the bucket `teams` holds the empty bucket `red`. With `read` or `write`,
/// the example also has the transaction `tx`; with `view` or `update`, it has `root`. In all four,
/// `users` and `teams` are open, except that `update` can open only `users`.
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
    (view) => {
        concat!(
            example!(db),
            r#"
# db.view(|root| {
# let users = root.bucket(b"users")?.unwrap();
# let teams = root.bucket(b"teams")?.unwrap();"#
        )
    };
    (update) => {
        concat!(
            example!(db),
            r#"
# db.update(|root| {
# let mut users = root.bucket(b"users")?.unwrap();"#
        )
    };
    (end) => {
        "# Ok::<(), Box<dyn std::error::Error>>(())\n```"
    };
    (end_closure) => {
        concat!("# Ok(()) })?;\n", example!(end))
    };
}

pub(super) use example;
