//! Lists all buckets and keys: `walk DB`. Reports corrupted pages, and continues after them.
use boltfs::bolt::{Db, ReadBucket};

fn walk(bucket: ReadBucket<'_>, depth: usize) {
    for item in bucket.iter() {
        match item {
            Err(e) => println!("{:depth$}damaged: {e}", ""),
            Ok((key, Some(value))) => {
                println!("{:depth$}\"{}\" = {} bytes", "", key.escape_ascii(), value.len());
            }
            Ok((name, None)) => {
                println!("{:depth$}\"{}\"/", "", name.escape_ascii());
                match bucket.open_bucket(name) {
                    Ok(inner) if depth < 200 => walk(inner, depth + 2),
                    Ok(_) => println!("{:depth$}…", ""),
                    Err(e) => println!("{:depth$}damaged: {e}", ""),
                }
            }
        }
    }
}

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let path = std::env::args().nth(1).ok_or("usage: walk DB")?;
    let db = Db::open_read_only(path)?;
    let tx = db.begin_read()?;
    walk(tx.root(), 0);
    Ok(tx.finish()?)
}
