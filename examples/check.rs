//! Checks a database: `check DB`. Exit status: 0 sound, 1 not.
use boltfs::bolt::Db;
use boltfs::bolt::error::ErrorKind;
use std::process::ExitCode;

fn main() -> Result<ExitCode, Box<dyn std::error::Error>> {
    let path = std::env::args().nth(1).ok_or("usage: check DB")?;
    let db = match Db::open_read_only(path) {
        Ok(db) => db,
        Err(e) if e.kind() == ErrorKind::Locked => {
            return Err("the database is in use; stop its application first".into());
        }
        Err(e) if e.kind() == ErrorKind::Corrupted => {
            println!("error: {e}");
            return Ok(ExitCode::FAILURE);
        }
        Err(e) => return Err(e.into()),
    };
    let report = db.check();
    for finding in &report.findings {
        println!("{finding}");
    }
    Ok(ExitCode::from(u8::from(!report.is_sound())))
}
