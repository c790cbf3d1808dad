//! Lets binaries find a prebuilt RocksDB at run time.
//!
//! `ROCKSDB_LIB_DIR` makes `librocksdb-sys` link the library in that directory. conda-forge's build
//! also needs the newer libstdc++ beside it, so the directory becomes the binary's run path. Cargo
//! applies linker arguments only to the package that emits them, so every package that links
//! RocksDB uses this build script.

#![allow(clippy::print_stdout, reason = "Cargo reads the script's output")]

fn main() {
    println!("cargo::rerun-if-env-changed=ROCKSDB_LIB_DIR");
    println!("cargo::rerun-if-env-changed=ROCKSDB_STATIC");
    if let Ok(directory) = std::env::var("ROCKSDB_LIB_DIR")
        && std::env::var_os("ROCKSDB_STATIC").is_none()
    {
        println!("cargo::rustc-link-arg=-Wl,-rpath,{directory}");
    }
}
