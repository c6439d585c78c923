//! Reads a key of an etcd database: `read_key member/snap/db meta confState`.
use boltfs::bolt::Db;

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let [path, bucket, key] = &args[..] else {
        return Err("usage: read_key DB BUCKET KEY".into());
    };
    Db::open_read_only(path)?.view(|root| {
        let value = match root.bucket(bucket.as_bytes())? {
            Some(bucket) => bucket.value(key.as_bytes())?,
            None => None,
        };
        println!("{:?}", value.map(String::from_utf8_lossy));
        Ok(())
    })?;
    Ok(())
}
