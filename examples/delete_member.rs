//! Deletes a member from a copy of an etcd database: `delete_member COPY dd212e7b59732e04`.
use boltfs::bolt::Db;

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let [path, member] = &args[..] else {
        return Err("usage: delete_member COPY ID".into());
    };
    let mut db = Db::open(path)?;
    let tx = db.begin_write()?;
    let members = tx.open_bucket("members")?;
    if members.get(member)?.is_none() {
        return Err("there is no such member".into());
    }
    members.delete(member)?;
    tx.commit()?;
    println!("deleted");
    Ok(())
}
