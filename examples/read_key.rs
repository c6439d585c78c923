//! Reads a key of an etcd database: `read_key member/snap/db meta confState`.
use boltfs::bolt::Db;

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let [path, bucket, key] = &args[..] else {
        return Err("usage: read_key DB BUCKET KEY".into());
    };
    let db = Db::open_read_only(path)?;
    let value = db.begin_read()?.open_bucket(bucket)?.get(key)?;
    println!("{:?}", value.map(String::from_utf8_lossy));
    Ok(())
}
