//! With the `rocksdb` feature, compiles the C++ half of the encrypted environment.

fn main() {
    println!("cargo::rerun-if-changed=build.rs");

    #[cfg(feature = "rocksdb")]
    {
        compile_environment();
        add_library_path();
    }
}

#[cfg(feature = "rocksdb")]
fn compile_environment() {
    const SOURCE: &str = "src/encryption/environment.cc";
    println!("cargo::rerun-if-changed={SOURCE}");

    let bindings = std::env::var("DEP_ROCKSDB_CARGO_MANIFEST_DIR").expect("librocksdb-sys exports its directory");
    cc::Build::new()
        .cpp(true)
        .std("c++20")
        // The library is built with NDEBUG in every profile, and its headers must see the same.
        .define("NDEBUG", None)
        // As system headers, they cause no warnings.
        .flag(format!("-isystem{bindings}/rocksdb/include"))
        .file(SOURCE)
        .compile("meridian_encrypted_environment");
}

/// Lets this crate's tests find a shared RocksDB at run time.
#[cfg(feature = "rocksdb")]
fn add_library_path() {
    println!("cargo::rerun-if-env-changed=ROCKSDB_LIB_DIR");
    if let Ok(directory) = std::env::var("ROCKSDB_LIB_DIR") {
        println!("cargo::rustc-link-arg=-Wl,-rpath,{directory}");
    }
}
