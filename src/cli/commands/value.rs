//! `boltfs value`: prints a number as the bytes that an application stores.

use std::io::{self, IsTerminal, Write};

use clap::{ArgGroup, Args};

use crate::cli::exit::SUCCESS;
use crate::host::failure::{Failure, Result};
use crate::host::terminal::stdout::printed;
use crate::host::text::plural::count;
use crate::value::binary_number::ByteOrder;

/// Print a number as a binary value
///
/// The output has no final newline: redirect it to a file in a mount, or pipe it to boltfs put. The
/// default is Go's binary.BigEndian.PutUint64. Exit status: 0 done; 1 the number does not fit.
#[derive(Debug, Args)]
#[command(after_help = "Example: boltfs value --int 8 | boltfs put db settings/schema")]
#[command(group(ArgGroup::new("number").required(true)))]
pub struct ValueArgs {
    /// An integer; a negative one is stored in two's complement
    #[arg(long, value_name = "N", group = "number", allow_negative_numbers = true)]
    int: Option<i128>,

    /// A float64
    #[arg(long, value_name = "X", group = "number", allow_negative_numbers = true)]
    float: Option<f64>,

    /// Length of the integer, 1 to 8
    #[arg(long, value_name = "N", default_value = "8", conflicts_with = "float")]
    #[arg(value_parser = clap::value_parser!(u8).range(1..=8))]
    bytes: u8,

    /// Least significant byte first
    #[arg(long)]
    little_endian: bool,
}

impl ValueArgs {
    /// Prints the bytes. Returns the exit status.
    pub fn run(self) -> Result<u8> {
        let bits = match self.int {
            Some(number) => self.bits_of(number)?,
            None => self.float.unwrap_or_default().to_bits(),
        };
        let order = if self.little_endian { ByteOrder::LittleEndian } else { ByteOrder::BigEndian };
        let mut out = io::stdout().lock();
        if out.is_terminal() {
            return Err(Failure::new(
                "the value is binary, and standard output is a terminal",
                "add `> MOUNTPOINT/BUCKET/KEY`, or `| boltfs put DB BUCKET/KEY`",
            ));
        }
        let written = out.write_all(&order.write(bits, self.bytes.into()));
        printed(written.and_then(|()| out.flush()))?;
        Ok(SUCCESS)
    }

    /// Returns the two's complement of `number` if it fits, signed or unsigned.
    fn bits_of(&self, number: i128) -> Result<u64> {
        let bits = 8 * self.bytes;
        let min_signed = -(1i128 << (bits - 1));
        let max_unsigned = (1i128 << bits) - 1;
        if !(min_signed..=max_unsigned).contains(&number) {
            let length = count(self.bytes.into(), "byte");
            return Err(Failure::new(
                format!("{number} does not fit into {length}"),
                format!("give a number from {min_signed} to {max_unsigned}"),
            ));
        }
        Ok(number as u64)
    }
}
