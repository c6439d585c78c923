//! A small program with six ordinary uses of an embedded database.

use std::path::Path;
use std::str::Utf8Error;

use boltfs::bolt::{self, Db};

/// Use 1: `Debug` around a `Db`.
#[derive(Debug)]
struct Shop {
    db: Db,
}

/// The program's own error. It converts from only one type of the library.
#[derive(Debug)]
enum ShopError {
    Database(bolt::Error),
    NotText(Utf8Error),
}

impl From<bolt::Error> for ShopError {
    fn from(e: bolt::Error) -> Self {
        ShopError::Database(e)
    }
}

impl From<Utf8Error> for ShopError {
    fn from(e: Utf8Error) -> Self {
        ShopError::NotText(e)
    }
}

impl Shop {
    /// Use 2: one error type for opening, editing and `commit`.
    fn create(path: &Path) -> bolt::Result<Shop> {
        let mut db = Db::create(path)?;
        let tx = db.begin_write()?;
        tx.create_bucket("archive")?;
        let orders = tx.create_bucket("orders")?;
        // Use 3: string keys and values.
        orders.put("2023-12", "figs")?;
        orders.put(String::from("2024-01"), "apples")?;
        orders.put("2024-02", String::from("pears"))?;
        orders.put("2025-01", b"\xff")?;
        tx.commit()?;
        Ok(Shop { db })
    }

    /// Moves the orders of the months `from..to` to the archive.
    fn archive(&mut self, from: &str, to: &str) -> Result<(), ShopError> {
        let tx = self.db.begin_write()?;
        // Use 4: two open buckets.
        let orders = tx.open_bucket("orders")?;
        let archive = tx.open_bucket("archive")?;
        // Use 5: `range` while writing.
        for item in orders.range(from..to) {
            let (month, goods) = item?;
            // Use 6: `?` on the caller's own error.
            archive.put(&month, str::from_utf8(&goods.unwrap_or_default())?.to_uppercase())?;
            orders.delete(month)?;
        }
        Ok(tx.commit()?)
    }

    fn list(&self, bucket: &str) -> Result<Vec<&str>, ShopError> {
        let mut list = Vec::new();
        for item in self.db.begin_read()?.open_bucket(bucket)?.range(.."2025").rev() {
            let (_, goods) = item?;
            list.push(str::from_utf8(goods.unwrap_or_default())?);
        }
        Ok(list)
    }
}

#[test]
fn a_program_with_the_six_uses_runs() -> Result<(), ShopError> {
    let directory = tempfile::tempdir().unwrap();
    let mut shop = Shop::create(&directory.path().join("db"))?;
    shop.archive("2024", "2025")?;
    assert_eq!(shop.list("archive")?, ["PEARS", "APPLES"]);
    assert_eq!(shop.list("orders")?, ["figs"]);

    // The figs are moved before the error, which rolls the transaction back.
    let failed = shop.archive("2023", "2026");
    assert!(matches!(failed, Err(ShopError::NotText(e)) if e.valid_up_to() == 0));
    assert_eq!(shop.list("archive")?, ["PEARS", "APPLES"]);
    assert_eq!(shop.list("orders")?, ["figs"]);

    let missing = shop.list("returns");
    assert!(matches!(missing, Err(ShopError::Database(bolt::Error::Edit { .. }))));
    assert!(format!("{shop:?}").starts_with("Shop { db: Db { path: "));
    Ok(())
}
