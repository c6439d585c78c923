//! Deletes a member from a copy of an etcd database: `delete_member COPY dd212e7b59732e04`.
use boltfs::bolt::Db;

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let [path, member] = &args[..] else {
        return Err("usage: delete_member COPY ID".into());
    };
    let found = Db::open(path)?.update(|tx| {
        let Some(mut members) = tx.bucket(b"members")? else {
            return Ok(false);
        };
        let found = members.value(member.as_bytes())?.is_some();
        members.delete(member.as_bytes())?;
        Ok(found)
    })?;
    if found {
        println!("deleted");
    } else {
        println!("there is no such member");
    }
    Ok(())
}
