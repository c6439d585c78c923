//! Compresses the table of Kubernetes' types that the program carries, and says whether the program
//! can mount: `cfg(mounts)`.

#[cfg(feature = "cli")]
use std::path::Path;
#[cfg(feature = "cli")]
use std::{env, fs, io};

/// The library alone needs neither.
#[cfg(not(feature = "cli"))]
fn main() {
    println!("cargo::rustc-check-cfg=cfg(mounts)");
}

#[cfg(feature = "cli")]
fn main() {
    println!("cargo::rustc-check-cfg=cfg(mounts)");
    // Mounting is Linux's own; elsewhere the program has all the other commands.
    if cfg!(feature = "mount") && env::var("CARGO_CFG_TARGET_OS").is_ok_and(|os| os == "linux") {
        println!("cargo::rustc-cfg=mounts");
    }
    compress_types();
}

#[cfg(feature = "cli")]
fn compress_types() {
    let mut text = Vec::new();
    for table in ["kubernetes", "openshift"] {
        let path = format!("src/k8s/types/{table}.txt");
        println!("cargo::rerun-if-changed={path}");
        text.extend(fs::read(&path).unwrap_or_else(|e| panic!("cannot read {path}: {e}")));
    }
    let directory = env::var_os("OUT_DIR").expect("cargo sets OUT_DIR");
    let target = Path::new(&directory).join("kubernetes-types.z");
    let mut encoder = flate2::read::ZlibEncoder::new(&text[..], flate2::Compression::best());
    fs::File::create(&target)
        .and_then(|mut file| io::copy(&mut encoder, &mut file))
        .unwrap_or_else(|e| panic!("cannot write {}: {e}", target.display()));
}
