#include "processes.h"
#include "directory.h"
#include "package.h"

/* The launcher's own arguments come first, and have two paths at most. */
enum { COMMAND_BYTES = 16 * 1024 };

struct wanted {
  const char *name;
  bool exists;
  struct stat directory;
};

/* Whether a path of a process leads through the directory, and not through its copy in another cache. */
static bool leads_through(const char *process, const char *path, const struct wanted *wanted) {
  if (!contains(path, wanted->name)) return false;
  struct text seen;
  path_below(&seen, process, *path == '/' ? "root" : "cwd/");
  for (; !begins(path, wanted->name); path++) add(&seen, (const char[]){*path, 0});
  add(&seen, wanted->name);
  struct stat found;
  if (!wanted->exists || seen.cut || sys_stat(seen.bytes, &found) < 0) return true;
  return found.st_dev == wanted->directory.st_dev && found.st_ino == wanted->directory.st_ino;
}

/* A launcher that is still starting names its directories nowhere but in its own file. */
static bool is_launcher_of(const char *executable, const char *name) {
  const long file = sys_open(executable, OPEN_READ | OPEN_CLOSE_ON_EXEC, 0);
  if (file < 0) return false;
  const bool named = package_names(file, name);
  sys_close(file);
  return named;
}

static long read_command(const char *process, char command[COMMAND_BYTES]) {
  struct text path;
  const long file = sys_open(path_below(&path, process, "cmdline"), OPEN_READ | OPEN_CLOSE_ON_EXEC, 0);
  if (file < 0) return file;
  const long got = sys_read(file, command, COMMAND_BYTES - 1);
  sys_close(file);
  if (got >= 0) command[got] = 0;
  return got;
}

/* It looks in the order of a start, so that it finds a launcher which becomes the runtime meanwhile. */
static enum use use_by(const char *process, const struct wanted *wanted) {
  static char command[COMMAND_BYTES];
  struct text link, executable;
  if (is_launcher_of(path_below(&link, process, "exe"), wanted->name)) return USED;
  const long known = sys_read_link(link.bytes, executable.bytes, sizeof executable.bytes - 1);
  executable.bytes[known < 0 ? 0 : known] = 0;
  if (leads_through(process, executable.bytes, wanted)) return USED;
  const long got = read_command(process, command);
  /* The kernel shows a new executable a moment before its arguments. */
  if (got == 0 && (contains(executable.bytes, "/runtime-") || contains(executable.bytes, "/libc-"))) return USED;
  for (long at = 0; at < got; at += (long)length(command + at) + 1) {
    if (leads_through(process, command + at, wanted)) return known < 0 ? USED_WITH_UNKNOWN_RUNTIME : USED;
  }
  return UNUSED;
}

enum use processes_use(const char *base, const char *name) {
  struct text path;
  struct wanted wanted = {.name = name};
  wanted.exists = sys_stat(path_below(&path, base, name), &wanted.directory) == 0;
  struct listing listing;
  if (!listing_open(&listing, "/proc")) return USED_WITH_UNKNOWN_RUNTIME;
  enum use most = UNUSED;
  for (const char *id; (id = listing_next(&listing)) != NULL;) {
    if (*id < '0' || *id > '9') continue;
    const enum use use = use_by(path_below(&path, "/proc", id), &wanted);
    if (use > most) most = use;
  }
  sys_close(listing.file);
  return listing.got < 0 ? USED_WITH_UNKNOWN_RUNTIME : most;
}
