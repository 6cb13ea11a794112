#include "cache.h"
#include "crc32.h"
#include "directory.h"
#include "eviction.h"
#include "inflate.h"
#include "room.h"
#include "sha256.h"

enum { DIRECTORY_MODE = 0755 };

/* ---------------------------------------------------------------------------------------- paths */

static void path_to(struct text *path, const char *base, const char *before, const char *name,
                    size_t bytes) {
  path->used = 0;
  path->cut = false;
  add(path, base);
  add(path, "/");
  add(path, before);
  for (size_t i = 0; i < bytes && !path->cut; i++) {
    const char one[2] = {name[i], 0};
    add(path, one);
  }
}

static void path_of(struct text *path, const char *base, const struct packed_file *file) {
  path_to(path, base, "", file->path, length(file->path));
}

/* Whether the file is the first one of a directory that is needed: directories are handled by these. */
static bool opens_directory(const struct package *package, uint32_t at) {
  const struct packed_file *file = &package->list[at];
  if (file == package_loader(package)) return package->with_libraries;
  for (uint32_t i = 0; i < at; i++) {
    const struct packed_file *other = &package->list[i];
    if (other->directory != file->directory) continue;
    size_t same = 0;
    while (same < file->directory && other->path[same] == file->path[same]) same++;
    if (same == file->directory) return false;
  }
  return true;
}

static bool in_directory(const struct packed_file *file, const struct packed_file *first) {
  if (file->directory != first->directory) return false;
  for (size_t i = 0; i < file->directory; i++) {
    if (file->path[i] != first->path[i]) return false;
  }
  return true;
}

/* ---------------------------------------------------------------------------------------- trust */

static bool ours(const struct stat *found) {
  return found->st_uid == 0 || (long)found->st_uid == sys_user();
}

static bool same_digest(const uint8_t *a, const uint8_t *b) {
  for (int i = 0; i < DIGEST; i++) {
    if (a[i] != b[i]) return false;
  }
  return true;
}

/* Every start tests the program for damage. With SHA-256, that took a twelfth of the start. */
static bool crc_matches(const char *path, uint32_t expected) {
  uint32_t crc;
  return crc32_of_file(path, &crc) && crc == expected;
}

static bool directory_holds(const struct package *package, const char *base, uint32_t first) {
  static struct text path;
  struct stat found;
  path_to(&path, base, "", package->list[first].path, package->list[first].directory);
  if (path.cut || sys_stat_link(path.bytes, &found) < 0) return false;
  if ((found.st_mode & KIND) != DIRECTORY) return false;
  if (!ours(&found) || (found.st_mode & WRITABLE_BY_OTHERS) != 0) return false;
  for (uint32_t i = first; i < package->files; i++) {
    const struct packed_file *file = &package->list[i];
    if (!in_directory(file, &package->list[first])) continue;
    path_of(&path, base, file);
    if (path.cut || sys_stat_link(path.bytes, &found) < 0) return false;
    if ((found.st_mode & KIND) != REGULAR || (uint64_t)found.st_size != file->bytes) return false;
    if (!ours(&found) || (found.st_mode & WRITABLE_BY_OTHERS) != 0) return false;
    if (i != RUNTIME_FILE && !crc_matches(path.bytes, file->crc)) return false;
  }
  return true;
}

/* Whether nobody but this user and root can put other files into the place of those in `base`. */
static bool trusted(const char *base, struct text *why) {
  struct stat found;
  const long result = sys_stat(base, &found);
  if (result < 0) {
    add_error(why, result);
    return false;
  }
  if ((found.st_mode & KIND) != DIRECTORY) {
    add(why, "not a directory");
    return false;
  }
  if (!ours(&found)) {
    add(why, "belongs to another user");
    return false;
  }
  if ((found.st_mode & WRITABLE_BY_OTHERS) != 0) {
    add(why, "others may write there too");
    return false;
  }
  return true;
}

bool cache_holds(const struct package *package, const char *base) {
  static struct text ignored;
  ignored.used = 0;
  if (!trusted(base, &ignored)) return false;
  for (uint32_t i = 0; i < package->files; i++) {
    if (opens_directory(package, i) && !directory_holds(package, base, i)) return false;
  }
  return true;
}

/* ------------------------------------------------------------------------------------ unpacking */

/* Where inflated bytes go. */
struct sink {
  long file;
  uint64_t bytes;
  struct sha256 hash;
  long error;
};

static bool sink_take(void *with, const uint8_t *bytes, size_t count) {
  struct sink *sink = with;
  sink->bytes += count;
  sha256_add(&sink->hash, bytes, count);
  while (count > 0) {
    const long written = sys_write(sink->file, bytes, count);
    if (written == INTERRUPTED) continue;
    if (written < 0) {
      sink->error = written;
      return false;
    }
    bytes += written, count -= (size_t)written;
  }
  return true;
}

/* Errors of unpacking, in the form of the kernel's. */
enum { OUT_OF_MEMORY = -12, NAME_TOO_LONG = -36, DAMAGED = -4096 };

static bool fails(struct text *why, long error) {
  if (error == DAMAGED) add(why, "this file is damaged: what is packed in it does not match its hash");
  else add_error(why, error);
  return false;
}

static long unpack_file(const struct package *package, const struct packed_file *packed, const char *path) {
  static struct sink sink;
  const int flags = OPEN_READ_WRITE | OPEN_CREATE | OPEN_EXCLUSIVE | OPEN_CLOSE_ON_EXEC;
  sink.file = sys_open(path, flags, packed->executable ? 0755 : 0644);
  if (sink.file < 0) return sink.file;
  sink.bytes = 0, sink.error = 0;
  sha256_begin(&sink.hash);
  const enum inflated inflated =
      inflate(package->file, packed->offset, packed->packed, sink_take, &sink);
  const long synced = inflated == INFLATED ? sys_sync(sink.file) : 0;
  sys_close(sink.file);
  uint8_t digest[DIGEST];
  sha256_end(&sink.hash, digest);
  if (inflated == NOT_TAKEN) return sink.error;
  if (synced < 0) return synced;
  if (inflated != INFLATED || sink.bytes != packed->bytes || !same_digest(digest, packed->sha256)) {
    return inflated == NO_MEMORY ? OUT_OF_MEMORY : DAMAGED;
  }
  return 0;
}

static long sync_directory(const char *path) {
  const long directory = sys_open(path, OPEN_READ | OPEN_CLOSE_ON_EXEC, 0);
  if (directory < 0) return directory;
  const long result = sys_sync(directory);
  sys_close(directory);
  return result;
}

/* Unpacks one directory beside its place and moves it there whole. The lock is held. */
static long unpack_directory(const struct package *package, const char *base, uint32_t first) {
  static struct text beside, place, inside;
  const struct packed_file *opening = &package->list[first];
  path_to(&beside, base, ".unpacking-", opening->path, opening->directory);
  path_to(&place, base, "", opening->path, opening->directory);
  if (beside.cut || place.cut) return NAME_TOO_LONG;
  remove_directory(beside.bytes);
  long result = sys_make_directory(beside.bytes, DIRECTORY_MODE);
  if (result < 0) return result;
  for (uint32_t i = first; result >= 0 && i < package->files; i++) {
    const struct packed_file *file = &package->list[i];
    if (!in_directory(file, opening)) continue;
    path_to(&inside, beside.bytes, "", file->path + file->directory + 1,
            length(file->path) - file->directory - 1);
    result = inside.cut ? NAME_TOO_LONG : unpack_file(package, file, inside.bytes);
  }
  if (result >= 0) result = sync_directory(beside.bytes);
  /* What is there under that name is not what belongs there: see cache_holds. */
  if (result >= 0) remove_directory(place.bytes);
  if (result >= 0) result = sys_rename(beside.bytes, place.bytes);
  if (result >= 0) result = sync_directory(base);
  if (result < 0) remove_directory(beside.bytes);
  return result;
}

/* Makes a directory and those above it; one that is there already is as good. */
static long make_directories(const char *path, int mode) {
  static struct text above;
  above.used = 0;
  above.cut = false;
  for (size_t i = 0; path[i] != 0; i++) {
    if (path[i] == '/' && i > 0) {
      const long result = sys_make_directory(above.bytes, mode);
      /* Reported by what comes below it, if it matters: a parent may be there and closed to us. */
      if (result < 0 && result != EXISTS && result != -30 && result != -13) return result;
    }
    const char one[2] = {path[i], 0};
    add(&above, one);
  }
  const long result = sys_make_directory(path, mode);
  return result == EXISTS ? 0 : result;
}

static bool directory_fits(const struct package *package, const char *base, uint32_t first) {
  long bytes = 0, files = 1;
  for (uint32_t i = first; i < package->files; i++) {
    if (in_directory(&package->list[i], &package->list[first])) bytes += (long)package->list[i].bytes, files++;
  }
  return !room_is_short(base, bytes, files);
}

static bool fill_locked(const struct package *package, const char *base, struct text *why) {
  for (uint32_t i = 0; i < package->files; i++) {
    if (!opens_directory(package, i) || directory_holds(package, base, i)) continue;
    /* Asking first spares the disk from running full. A quota shows only in the attempt. */
    if (!directory_fits(package, base, i)) evict_other_versions(package, base);
    long result = unpack_directory(package, base, i);
    if (room_ran_out(result) && evict_other_versions(package, base)) result = unpack_directory(package, base, i);
    if (result < 0) return fails(why, result);
  }
  return true;
}

long cache_lock(const char *directory, bool wait) {
  const long lock = sys_open(below(directory, ".lock"), OPEN_READ_WRITE | OPEN_CREATE | OPEN_CLOSE_ON_EXEC, 0600);
  if (lock < 0) return lock;
  long locked;
  do locked = sys_lock(lock, wait);
  while (locked == INTERRUPTED);
  if (locked < 0) sys_close(lock);
  return locked < 0 ? locked : lock;
}

void cache_make_room(const struct package *package, const char *base, bool wait) {
  struct text ignored = {.used = 0};
  if (!trusted(base, &ignored)) return;
  const long lock = cache_lock(base, wait);
  /* If there is no room even for the lock's file, nobody holds it. */
  if (lock >= 0 || room_ran_out(lock)) evict_other_versions(package, base);
  if (lock >= 0) sys_close(lock);
}

bool cache_fill(const struct package *package, const char *base, int mode, struct text *why) {
  const long made = make_directories(base, mode);
  if (made < 0) return fails(why, made);
  if (!trusted(base, why)) return false;
  const long flags = sys_file_system_flags(base);
  if (flags >= 0 && (flags & MOUNTED_NOEXEC) != 0) {
    add(why, "is mounted noexec");
    return false;
  }
  const long lock = cache_lock(base, true);
  if (lock < 0) return fails(why, lock);
  const bool filled = fill_locked(package, base, why);
  sys_close(lock);
  return filled;
}
