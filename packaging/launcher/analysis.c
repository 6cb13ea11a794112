#include "analysis.h"
#include "system.h"

/*
 * The analysis is an SQLite database, and one wrong letter in it stops every start. Its rows have
 * checksums only while they are in the write-ahead log. They stay there until the log has a thousand
 * pages, and until then the database file has just its first page.
 */
enum { FIRST_PAGE_BYTES = 4096 };

static const char *path_of(const char *directory, const char *suffix) {
  static struct text path;
  path.used = 0;
  add(&path, directory);
  add(&path, "/dep_analysis_cache_v2");
  add(&path, suffix);
  return path.bytes;
}

static bool removed(const char *path) {
  const long result = sys_remove(path, false);
  return result == 0 || result == NOT_FOUND;
}

/* The database goes last, so that the next start finishes what a killed one began. */
static bool discard(const char *directory) {
  return removed(path_of(directory, "-wal")) && removed(path_of(directory, "-shm")) &&
         removed(path_of(directory, ""));
}

/* Leaves an empty file with the name of the program's directory. True if it was not there. */
static bool first_start(const char *directory, const struct packed_file *program) {
  static struct text path;
  add(&path, directory);
  add(&path, "/");
  for (size_t i = 0; i < program->directory; i++) add(&path, (const char[]){program->path[i], 0});
  sys_make_directory(directory, 0755);
  const long file = sys_open(path.bytes, OPEN_CREATE | OPEN_EXCLUSIVE | OPEN_CLOSE_ON_EXEC, 0644);
  if (file >= 0) sys_close(file);
  return file >= 0;
}

bool analysis_prepare(const struct package *package, const char *directory) {
  /* The log has no room for two versions. The runtime is the first file, and the program follows. */
  if (first_start(directory, &package->list[package->files - 1])) return discard(directory);
  struct stat found;
  if (sys_stat(path_of(directory, ""), &found) < 0 || found.st_size <= FIRST_PAGE_BYTES) return true;
  return discard(directory);
}
