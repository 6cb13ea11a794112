#include "analysis.h"
#include "cache.h"
#include "crc32.h"
#include "databases.h"
#include "room.h"

/*
 * The analysis is an SQLite database, and one wrong letter in it stops every start. SQLite has checksums
 * for its write-ahead log, and the launcher keeps one for the database file. That file stays as it is
 * once every module is analysed. Without a checksum it may have only its first page, which has no rows.
 */
static const char database[] = "dep_analysis_cache_v2";

enum {
  FIRST_PAGE_BYTES = 4096,
  /* A process keeps 35 bytes for each byte that it analyses, and should stay smaller than a broker. */
  BATCH_BYTES = 400 * 1000,
  /* The log takes half of this. A runtime that cannot store its analysis reports no failure. */
  NEEDED_BYTES = 8 << 20,
  NEEDED_FILES = 12,
  /* The compiled code follows the analysis, and grows with the features that are used. */
  WANTED_BYTES = 16 << 20,
  DIRECTORY_MODE = 0755,
  /* After so many attempts in a row have not finished, the next ones are an hour apart. */
  PROMPT_ATTEMPTS = 3,
  RETRY_SECONDS = 3600,
};

static bool removed(const char *path) {
  const long result = sys_remove(path, false);
  return result == 0 || result == NOT_FOUND;
}

/* The database goes last, so that the next start finishes what a killed one began. */
static bool discard(const char *directory) {
  const char *path = below(directory, database);
  return removed(below(directory, "checksum")) && removed(joined(path, "-wal")) &&
         removed(joined(path, "-shm")) && removed(path);
}

static bool append(const char *path, const void *bytes, size_t count) {
  const long file = sys_open(path, OPEN_READ_WRITE | OPEN_CREATE | OPEN_APPEND, 0644);
  if (file < 0) return false;
  const long written = sys_write(file, bytes, count);
  sys_close(file);
  return written == (long)count;
}

static bool matches_checksum(const char *directory) {
  uint32_t expected, found;
  const long file = sys_open(below(directory, "checksum"), OPEN_READ, 0);
  if (file < 0) return false;
  const long got = sys_read(file, &expected, sizeof expected);
  sys_close(file);
  return got == sizeof expected && crc32_of_file(below(directory, database), &found) && found == expected;
}

static bool write_checksum(const char *directory) {
  uint32_t crc;
  return crc32_of_file(below(directory, database), &crc) &&
         append(below(directory, "checksum"), &crc, sizeof crc);
}

/*
 * The file has one byte for each attempt. It is written first, because a supervisor's time limit may
 * kill the launcher, and must not do so at every start.
 */
static bool must_wait(const char *attempts) {
  struct stat found;
  if (sys_stat(attempts, &found) < 0 || found.st_size < PROMPT_ATTEMPTS) return false;
  const long age = sys_seconds() - (long)found.st_mtime;
  return -RETRY_SECONDS < age && age < RETRY_SECONDS;
}

/* The runtime's command `cache` runs none of the program, so it opens no data and no port. */
static bool analyse(const struct runtime *runtime, struct text *output) {
  char *const command[] = {"cache", "--quiet", "--no-config", "--no-lock", "--no-remote", "--no-npm", NULL};
  static char *batch[MOST_FILES + 1];
  const struct package *package = runtime->package;
  for (uint32_t next = 0; next < package->files;) {
    size_t taken = 0;
    for (uint64_t bytes = 0; next < package->files && bytes < BATCH_BYTES; next++) {
      const struct packed_file *file = &package->list[next];
      if (file->executable) continue;
      batch[taken++] = below(runtime->base, file->path);
      bytes += file->bytes;
    }
    batch[taken] = NULL;
    if (runtime_run(runtime, joined_lists(command, batch), output) != 0) return false;
  }
  return true;
}

static void say_skipped(const char *directory, const char *why) {
  say(joined(joined(joined("saguin: did not fill its cache in ", directory), joined(" (", why)),
             "), so this start may take more time and memory\n"));
}

/* Starts without a fill leave databases behind, which must not keep a later fill from its room. */
static bool find_room(const struct package *package, const char *cache, const char *directory) {
  if (room_is_short(directory, WANTED_BYTES, NEEDED_FILES) ||
      !room_can_be_taken(directory, NEEDED_BYTES, NEEDED_FILES)) {
    cache_make_room(package, cache, true);
    return room_can_be_taken(directory, NEEDED_BYTES - databases_removable_bytes(directory), NEEDED_FILES);
  }
  return true;
}

static void fill(const struct runtime *runtime, const char *cache, const char *directory) {
  const char *attempts = below(directory, "attempts");
  const char *obstacle = !find_room(runtime->package, cache, directory) ? "it needs room for 8 MiB in 12 files"
                         : must_wait(attempts) ? "after three failed attempts, it tries once an hour"
                         : !append(attempts, ".", 1) || !discard(directory) ? "it cannot write there"
                         : NULL;
  if (obstacle != NULL) {
    say_skipped(directory, obstacle);
    return;
  }
  if (!room_can_be_taken(directory, NEEDED_BYTES, NEEDED_FILES)) databases_remove(directory);
  struct text output = {.used = 0};
  if (analyse(runtime, &output) && write_checksum(directory)) {
    sys_remove(attempts, false);
    return;
  }
  say(output.bytes);
  say(joined(joined("saguin: could not fill its cache in ", directory),
             ", so this start takes more time and memory\n"));
}

static long make_and_lock(const char *cache, const char *directory) {
  long made = sys_make_directory(below(cache, "compiled"), DIRECTORY_MODE);
  if (made == 0 || made == EXISTS) made = sys_make_directory(directory, DIRECTORY_MODE);
  const long lock = cache_lock(directory, true);
  return lock == NOT_FOUND && made < 0 ? made : lock;
}

const char *analysis_directory(const struct package *package, const char *cache) {
  return below(below(cache, "compiled"), packed_directory(&package->list[package->files - 1]));
}

bool analysis_prepare(const struct runtime *runtime, const char *cache) {
  const char *directory = analysis_directory(runtime->package, cache);
  if (matches_checksum(directory)) {
    /* Another version may have been running at the time of the fill. */
    if (room_is_short(directory, NEEDED_BYTES, NEEDED_FILES)) cache_make_room(runtime->package, cache, false);
    return true;
  }
  long lock = make_and_lock(cache, directory);
  if (room_ran_out(lock)) {
    cache_make_room(runtime->package, cache, true);
    lock = make_and_lock(cache, directory);
  }
  if (lock < 0) {
    struct text why = {.used = 0};
    add_error(&why, lock);
    say_skipped(directory, why.bytes);
  } else if (!matches_checksum(directory)) {
    fill(runtime, cache, directory);
  }
  struct stat found;
  const bool sound = matches_checksum(directory) || sys_stat(below(directory, database), &found) < 0 ||
                     found.st_size <= FIRST_PAGE_BYTES || discard(directory);
  if (lock >= 0) sys_close(lock);
  return sound;
}
