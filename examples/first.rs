//! Creates a database, stores three keys, and reads them back.
use boltfs::bolt::{Db, Error};

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let path = std::env::temp_dir().join(format!("first-{}.db", std::process::id()));
    let mut db = Db::create(&path)?;

    db.update(|root| {
        let mut users = root.create_bucket(b"users")?;
        users.put(b"alice", b"admin")?;
        users.put(b"bob", b"editor")?;
        users.put(b"carol", b"guest")
    })?;

    db.view(|root| {
        let users = root.bucket(b"users")?;
        let users = users.ok_or_else(|| Error::other("there is no bucket users"))?;
        assert_eq!(users.value(b"alice")?, Some("admin".as_bytes()));
        // Prints carol, then bob.
        for user in users.range("b".as_bytes()..).rev() {
            println!("{}", String::from_utf8_lossy(user?.key));
        }
        Ok(())
    })?;

    Ok(std::fs::remove_file(path)?)
}
