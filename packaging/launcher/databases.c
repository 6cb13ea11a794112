#include "databases.h"
#include "directory.h"

/* Each database goes before its log. SQLite ignores a log without a database, so a kill does no harm. */
static const char *const names[] = {
    "dep_analysis_cache_v2",  "dep_analysis_cache_v2-wal",  "dep_analysis_cache_v2-shm",
    "node_analysis_cache_v2", "node_analysis_cache_v2-wal", "node_analysis_cache_v2-shm",
    "v8_code_cache_v2",       "v8_code_cache_v2-wal",       "v8_code_cache_v2-shm",
};

enum { NAMES = sizeof names / sizeof *names };

static bool is_own_file(const char *path, struct stat *found) {
  return sys_stat_link(path, found) == 0 && (found->st_mode & KIND) == REGULAR &&
         (long)found->st_uid == sys_user();
}

bool databases_in_use(const char *directory) {
  struct text path;
  struct stat found;
  for (int i = 0; i < NAMES; i++) {
    if (is_own_file(path_below(&path, directory, names[i]), &found) && sys_is_locked(path.bytes)) return true;
  }
  return false;
}

long databases_removable_bytes(const char *directory) {
  if (databases_in_use(directory)) return 0;
  struct text path;
  struct stat found;
  long bytes = 0;
  for (int i = 0; i < NAMES; i++) {
    if (is_own_file(path_below(&path, directory, names[i]), &found)) bytes += found.st_size;
  }
  return bytes;
}

bool databases_remove(const char *directory) {
  if (databases_in_use(directory)) return false;
  struct text path;
  struct stat found;
  bool removed = false;
  for (int i = 0; i < NAMES; i++) {
    if (is_own_file(path_below(&path, directory, names[i]), &found)) removed |= sys_remove(path.bytes, false) == 0;
  }
  return removed;
}
