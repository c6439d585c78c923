//! Lists all buckets and keys: `walk DB`. Reports corrupted pages, and continues after them.
use boltfs::bolt::check::show_key;
use boltfs::bolt::{Bucket, Db};

fn walk(bucket: Bucket<'_>, depth: usize) {
    for element in bucket.iter() {
        match element {
            Err(e) => println!("{:depth$}damaged: {e}", ""),
            Ok(e) if !e.is_bucket() => {
                println!("{:depth$}{} = {} bytes", "", show_key(e.key), e.value.len());
            }
            Ok(e) => {
                println!("{:depth$}{}/", "", show_key(e.key));
                match bucket.sub_bucket(&e) {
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
    Db::open_read_only(path)?.view(|root| {
        walk(root, 0);
        Ok(())
    })?;
    Ok(())
}
