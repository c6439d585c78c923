//! Checks a database: `check DB`. Exit status: 0 sound, 1 not.
use boltfs::bolt::Db;
use std::process::ExitCode;

fn main() -> Result<ExitCode, Box<dyn std::error::Error>> {
    let path = std::env::args().nth(1).ok_or("usage: check DB")?;
    let report = Db::open_read_only(path)?.check();
    for finding in report.findings.iter() {
        println!("{finding}");
    }
    Ok(ExitCode::from(u8::from(!report.is_sound())))
}
