//! Creates a database, stores two keys, and reads them back.
use boltfs::bolt::Db;

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let path = std::env::temp_dir().join(format!("first-{}.db", std::process::id()));
    let mut db = Db::create(&path)?;

    let tx = db.begin_write()?;
    let users = tx.create_bucket("users")?;
    users.put("alice", "admin")?;
    users.put("bob", "editor")?;
    tx.commit()?;

    let users = db.begin_read()?.open_bucket("users")?;
    assert_eq!(users.get("alice")?, Some("admin".as_bytes()));
    for item in users.iter() {
        let (name, _role) = item?;
        println!("{}", str::from_utf8(name)?);
    }
    Ok(std::fs::remove_file(path)?)
}
