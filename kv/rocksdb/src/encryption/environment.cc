// The C++ half of the encrypted environment, because RocksDB's C interface has no encryption. ../encryption.rs has the
// picture and the invariants. Keys and cryptography stay in Rust, behind `Callbacks`.

#include <cstddef>
#include <cstdint>
#include <limits>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "rocksdb/env.h"
#include "rocksdb/env_encryption.h"
#include "rocksdb/file_system.h"
#include "rocksdb/version.h"

// The C interface's handle. RocksDB defines it in db/c.cc, and in no header.
struct rocksdb_env_t {
  rocksdb::Env* rep;
  bool is_default;
};
static_assert(ROCKSDB_MAJOR == 11 && ROCKSDB_MINOR == 8,
              "compare rocksdb_env_t with db/c.cc, and GuardedFileSystem with env/env_encryption.cc");

namespace meridian {

struct StoreKey;
struct FileCipher;

// Mirrors `Callbacks` in callbacks.rs, which documents the functions.
struct Callbacks {
  size_t header_bytes;
  void (*new_header)(const StoreKey* key, char* header);
  FileCipher* (*open_header)(const StoreKey* key, const char* header, size_t length, char* error, size_t capacity);
  bool (*encrypt)(const FileCipher* cipher, uint64_t offset, char* data, size_t length);
  void (*decrypt)(const FileCipher* cipher, uint64_t offset, char* data, size_t length);
  void (*drop_cipher)(FileCipher* cipher);
  void (*drop_key)(StoreKey* key);
};

namespace {

using namespace rocksdb;

class CipherStream final : public BlockAccessCipherStream {
 public:
  CipherStream(const Callbacks& callbacks, FileCipher* cipher)
      : callbacks_(callbacks), cipher_(cipher, callbacks.drop_cipher) {}

  Status Encrypt(uint64_t offset, char* data, size_t length) override {
    if (!callbacks_.encrypt(cipher_.get(), offset, data, length)) {
      return Status::IOError("nonce_once: cannot write twice at one offset of an encrypted file");
    }
    return Status::OK();
  }

  Status Decrypt(uint64_t offset, char* data, size_t length) override {
    callbacks_.decrypt(cipher_.get(), offset, data, length);
    return Status::OK();
  }

  // Only the base class's Encrypt and Decrypt work block by block.
  size_t BlockSize() override { return 16; }
  void AllocateScratch(std::string&) override {}
  Status EncryptBlock(uint64_t, char*, char*) override { return Status::NotSupported(); }
  Status DecryptBlock(uint64_t, char*, char*) override { return Status::NotSupported(); }

 private:
  const Callbacks& callbacks_;
  std::unique_ptr<FileCipher, void (*)(FileCipher*)> cipher_;
};

class Provider final : public EncryptionProvider {
 public:
  Provider(const Callbacks& callbacks, StoreKey* key) : callbacks_(callbacks), key_(key, callbacks.drop_key) {}

  const char* Name() const override { return "MeridianAes256Ctr"; }

  size_t GetPrefixLength() const override { return callbacks_.header_bytes; }

  Status CreateNewPrefix(const std::string& path, char* header, size_t length) const override {
    if (length != callbacks_.header_bytes) {
      return Status::InvalidArgument(path, "wrong length for an encryption header");
    }
    callbacks_.new_header(key_.get(), header);
    return Status::OK();
  }

  Status CreateCipherStream(const std::string& path, const EnvOptions&, Slice& header,
                            std::unique_ptr<BlockAccessCipherStream>* stream) override {
    char error[256] = {};
    FileCipher* cipher = callbacks_.open_header(key_.get(), header.data(), header.size(), error, sizeof error - 1);
    if (cipher == nullptr) {
      return Status::Corruption(path, error);
    }

    *stream = std::make_unique<CipherStream>(callbacks_, cipher);
    return Status::OK();
  }

  Status AddCipher(const std::string&, const char*, size_t, bool) override { return Status::NotSupported(); }

 private:
  const Callbacks& callbacks_;
  std::unique_ptr<StoreKey, void (*)(StoreKey*)> key_;
};

class DiscardingLogger final : public Logger {
 public:
  using Logger::Logv;
  void Logv(const char*, va_list) override {}

  // The logger that rolls files by size rejects one without a size.
  size_t GetLogFileSize() const override { return 0; }
};

// Wraps RocksDB's encrypted file system, and closes the gaps in it.
class GuardedFileSystem final : public FileSystemWrapper {
 public:
  GuardedFileSystem(const std::shared_ptr<FileSystem>& encrypted, uint64_t header_bytes)
      : FileSystemWrapper(encrypted), header_bytes_(header_bytes) {}

  const char* Name() const override { return "MeridianGuardedFileSystem"; }

  // key_before_data: the encrypted file system has written the header, but does not sync it.
  IOStatus NewWritableFile(const std::string& path, const FileOptions& options, std::unique_ptr<FSWritableFile>* file,
                           IODebugContext* debug) override {
    IOStatus status = target()->NewWritableFile(path, options, file, debug);
    if (status.ok()) {
      status = (*file)->Sync(options.io_options, debug);
    }
    if (!status.ok()) {
      file->reset();
    }
    return status;
  }

  // nonce_once: a crash may have cut off a tail that was already encrypted. Recovery reopens the last WAL only to free
  // its preallocated space, and accepts NotSupported. Ingestion syncs through SyncFile, below the encryption.
  IOStatus ReopenWritableFile(const std::string& path, const FileOptions&, std::unique_ptr<FSWritableFile>*,
                              IODebugContext*) override {
    return IOStatus::NotSupported(path, "cannot reopen an encrypted file for writing");
  }

  // A recycled file is not empty while its new header is written, so a torn header could not be told from damage.
  IOStatus ReuseWritableFile(const std::string& path, const std::string&, const FileOptions&,
                             std::unique_ptr<FSWritableFile>*, IODebugContext*) override {
    return IOStatus::NotSupported(path, "cannot recycle an encrypted file");
  }

  // nonce_once. Ingestion accepts NotSupported, and keeps the file's sequence number in the manifest alone.
  IOStatus NewRandomRWFile(const std::string& path, const FileOptions&, std::unique_ptr<FSRandomRWFile>*,
                           IODebugContext*) override {
    return IOStatus::NotSupported(path, "cannot overwrite an encrypted file");
  }

  IOStatus GetFileSize(const std::string& path, const IOOptions& options, uint64_t* size,
                       IODebugContext* debug) override {
    IOStatus status = target()->GetFileSize(path, options, size, debug);
    if (status.ok() && HasWrapped(*size)) {
      *size = 0;
      return IOStatus::Corruption(path, "the file is shorter than its encryption header");
    }
    return status;
  }

  // A listing includes directories and the empty lock file, so a short entry is no error here.
  IOStatus GetChildrenFileAttributes(const std::string& directory, const IOOptions& options,
                                     std::vector<FileAttributes>* children, IODebugContext* debug) override {
    IOStatus status = target()->GetChildrenFileAttributes(directory, options, children, debug);
    for (FileAttributes& child : *children) {
      if (HasWrapped(child.size_bytes)) {
        child.size_bytes = 0;
      }
    }
    return status;
  }

  // no_plaintext_on_disk: the info log quotes keys, and the encrypted file system would write it in the clear.
  IOStatus NewLogger(const std::string&, const IOOptions&, std::shared_ptr<Logger>* logger, IODebugContext*) override {
    *logger = std::make_shared<DiscardingLogger>();
    return IOStatus::OK();
  }

 private:
  // The encrypted file system subtracts the header from a file's size without a check.
  bool HasWrapped(uint64_t size) const { return size > std::numeric_limits<uint64_t>::max() - header_bytes_; }

  const uint64_t header_bytes_;
};

}  // namespace

// Takes ownership of `key`. Returns null if the linked RocksDB is not the release of these headers.
extern "C" rocksdb_env_t* meridian_encrypted_environment(const Callbacks* callbacks, StoreKey* key) noexcept {
  auto provider = std::make_shared<Provider>(*callbacks, key);

  auto release = std::to_string(ROCKSDB_MAJOR) + "." + std::to_string(ROCKSDB_MINOR);
  if (GetRocksVersionAsString(/*with_patch=*/false) != release) {
    return nullptr;
  }

  auto encrypted = NewEncryptedFS(FileSystem::Default(), provider);
  if (encrypted == nullptr) {
    return nullptr;
  }

  auto guarded = std::make_shared<GuardedFileSystem>(encrypted, callbacks->header_bytes);
  return new rocksdb_env_t{.rep = NewCompositeEnv(guarded).release(), .is_default = false};
}

}  // namespace meridian
