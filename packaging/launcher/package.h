/*
 * What is behind the launcher in the one file, as packaging/single_file.ts writes it:
 *
 *     launcher | packed files | index | footer
 *
 * footer: "SAGUPACK", u64 offset of the index, u32 its length, SHA-256 of it. All little-endian.
 * index:  u32 files, each: path, u8 executable, u64 offset, u64 packed bytes, u64 bytes, SHA-256,
 *         u32 CRC-32
 *         u32 arguments, each a text. A text is u16 length and its bytes with a NUL at the end.
 *
 * A path is `<directory>/<name>`, its directory named after the hashes of what is in it, so that a
 * directory that exists is complete and never changes. An argument that begins with "@/" is a path.
 *
 * The runtime is the first file. The C library may follow, with its loader first. The program comes last,
 * and only its files are not executable.
 */
#pragma once
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum { MOST_FILES = 2048, MOST_ARGUMENTS = 64, DIGEST = 32, RUNTIME_FILE = 0 };

struct packed_file {
  const char *path;
  size_t directory; /* bytes of the path before its slash */
  bool executable;
  uint64_t offset, packed, bytes;
  const uint8_t *sha256;
  uint32_t crc;
};

struct package {
  long file; /* open for reading */
  uint32_t files;
  struct packed_file list[MOST_FILES];
  uint32_t arguments;
  const char *argument[MOST_ARGUMENTS];
  bool with_libraries; /* whether the packed C library is unpacked and used */
};

/* False when the file is not what was built. */
bool package_read(struct package *package, long file);
/* Whether an open file is a package of any release, with `name` in its index. */
bool package_names(long file, const char *name);
/* What it takes when unpacked. */
uint64_t package_bytes(const struct package *package);
/* The loader of the packed C library, or NULL if the build had none. */
const struct packed_file *package_loader(const struct package *package);
char *packed_directory(const struct packed_file *file);
