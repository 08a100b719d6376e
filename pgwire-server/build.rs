//! Lets the binary find a shared RocksDB at run time. Cargo does not pass on the linker arguments of a dependency.

fn main() {
    println!("cargo::rerun-if-changed=build.rs");

    if cfg!(feature = "rocksdb") {
        println!("cargo::rerun-if-env-changed=ROCKSDB_LIB_DIR");
        if let Ok(directory) = std::env::var("ROCKSDB_LIB_DIR") {
            println!("cargo::rustc-link-arg=-Wl,-rpath,{directory}");
        }
    }
}
