#include "eviction.h"
#include "databases.h"
#include "directory.h"
#include "processes.h"

enum { HASH_DIGITS = 16 };

struct eviction {
  const struct package *package;
  const char *base, *compiled;
  enum use programs; /* the highest use that was found of another version's program */
  bool deleted;
};

static bool is_hashed(const char *name, const char *prefix) {
  if (!begins(name, prefix) || length(name) != length(prefix) + HASH_DIGITS) return false;
  for (name += length(prefix); *name != 0; name++) {
    if ((*name < '0' || *name > '9') && (*name < 'a' || *name > 'f')) return false;
  }
  return true;
}

static bool is_of_package(const struct package *package, const char *name) {
  for (uint32_t i = 0; i < package->files; i++) {
    if (begins(package->list[i].path, name)) return true;
  }
  return false;
}

static bool is_own_directory(const char *path) {
  struct stat found;
  return sys_stat_link(path, &found) == 0 && (found.st_mode & KIND) == DIRECTORY &&
         (long)found.st_uid == sys_user() && (found.st_mode & WRITABLE_BY_OTHERS) == 0;
}

static bool is_empty(const char *directory) {
  struct listing listing;
  if (!listing_open(&listing, directory)) return false;
  const bool empty = listing_next(&listing) == NULL;
  sys_close(listing.file);
  return empty;
}

/* A rest that stayed would keep its version from unpacking again. The runtime makes an empty directory. */
static bool can_go_whole(const char *directory) {
  struct listing listing;
  struct text path;
  struct stat outer, found;
  if (sys_stat(directory, &outer) < 0 || !listing_open(&listing, directory)) return false;
  bool can = true;
  for (const char *name; can && (name = listing_next(&listing)) != NULL;) {
    can = sys_stat_link(path_below(&path, directory, name), &found) == 0 && found.st_uid == outer.st_uid &&
          ((found.st_mode & KIND) != DIRECTORY || (found.st_dev == outer.st_dev && is_empty(path.bytes)));
  }
  sys_close(listing.file);
  return can;
}

/* A cached program without a directory of its own has its databases in `compiled` itself. */
static const char *databases_of(const struct eviction *eviction, const char *program) {
  const char *own = below(eviction->compiled, program);
  return is_own_directory(own) ? own : eviction->compiled;
}

static bool in_use(struct eviction *eviction, const char *name) {
  if (begins(name, ".unpacking-")) return false;
  enum use use = processes_use(eviction->base, name);
  if (!begins(name, "program-")) return use != UNUSED;
  if (use == UNUSED && databases_in_use(databases_of(eviction, name))) use = USED_WITH_UNKNOWN_RUNTIME;
  if (use > eviction->programs) eviction->programs = use;
  return use != UNUSED;
}

/* Deletes the directories in `parent` whose names are the prefix and a hash. */
static void evict(struct eviction *eviction, const char *parent, const char *prefix) {
  struct listing listing;
  if (!listing_open(&listing, parent)) return;
  for (const char *name; (name = listing_next(&listing)) != NULL;) {
    if (!is_hashed(name, prefix) || is_of_package(eviction->package, name)) continue;
    const char *path = below(parent, name);
    const bool removable = is_own_directory(path) && can_go_whole(path);
    /* The use is looked up last, to leave another start the least time to slip in. */
    if (in_use(eviction, name) || !removable) continue;
    /* This tells a mount point, even one of the same file system. */
    if (sys_remove(path, true) == BUSY) continue;
    /* A kill must not leave a checksum that vouches for half an analysis. */
    sys_remove(below(path, "checksum"), false);
    remove_directory(path);
    eviction->deleted = true;
  }
  sys_close(listing.file);
}

bool evict_other_versions(const struct package *package, const char *base) {
  struct eviction eviction = {package, base, below(base, "compiled"), UNUSED, false};
  evict(&eviction, base, ".unpacking-program-");
  evict(&eviction, base, ".unpacking-runtime-");
  evict(&eviction, base, ".unpacking-libc-");
  /* These go first, because only the program tells whether a process runs from this cache or another. */
  if (is_own_directory(eviction.compiled)) {
    evict(&eviction, eviction.compiled, "program-");
    eviction.deleted |= databases_remove(eviction.compiled);
  }
  evict(&eviction, base, "program-");
  if (eviction.programs != USED_WITH_UNKNOWN_RUNTIME) {
    evict(&eviction, base, "runtime-");
    evict(&eviction, base, "libc-");
  }
  return eviction.deleted;
}
