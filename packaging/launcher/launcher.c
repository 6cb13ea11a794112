/*
 * The beginning of the portable single file: unpacks the runtime and the program behind it into a
 * directory, once, and becomes the runtime. rfcs/0008-one-file.md tells why it is done so.
 */
#include "analysis.h"
#include "cache.h"
#include "cgroup.h"
#include "package.h"
#include "runtime.h"
#include "system.h"

enum {
  REFUSED = 1,
  SIGNALLED = 128,
  SHARED_MODE = 0755,
  PRIVATE_MODE = 0700,
  FILE_MASK = 0022,
  MEBIBYTE = 1 << 20,
};

/* Where an installation unpacks for everybody; a start only looks here. */
static const char installed[] = "/usr/lib/saguin";

static _Noreturn void refuse(const char *message) {
  say(message);
  sys_exit(REFUSED);
}

static const char *variable(char *const environment[], const char *name) {
  const size_t bytes = length(name);
  for (; *environment != NULL; environment++) {
    if (begins(*environment, name) && (*environment)[bytes] == '=' &&
        (*environment)[bytes + 1] != 0) {
      return *environment + bytes + 1;
    }
  }
  return NULL;
}

/* --------------------------------------------------------------------------- where it is unpacked */

/* The search for a directory: what was tried in vain, a line each. */
struct search {
  const struct package *package;
  struct text base;
  struct text tried;
};

static bool in_vain(struct search *search, const char *base, const char *why) {
  add(&search->tried, "  ");
  add(&search->tried, base);
  add(&search->tried, ": ");
  add(&search->tried, why);
  add(&search->tried, "\n");
  return false;
}

static bool usable(struct search *search, const char *first, const char *second, int mode) {
  search->base.used = 0;
  search->base.cut = false;
  add(&search->base, first);
  add(&search->base, second);
  if (search->base.cut) return in_vain(search, first, "the name is too long");
  if (cache_holds(search->package, search->base.bytes)) return true;
  static struct text why;
  why.used = 0;
  why.cut = false;
  if (cache_fill(search->package, search->base.bytes, mode, &why)) return true;
  return in_vain(search, search->base.bytes, why.bytes);
}

/*
 * A directory of this user's own below one that everybody may write to. It is made before it is looked
 * at: once it is a directory of ours, the sticky bit above it keeps everybody else from replacing it,
 * and a symbolic link of theirs is never followed.
 */
static bool usable_for_user(struct search *search, const char *parent) {
  struct text path = {.used = 0};
  add(&path, parent);
  add(&path, "/saguin-");
  add_number(&path, (uint64_t)sys_user());
  sys_make_directory(path.bytes, PRIVATE_MODE);
  struct stat found;
  if (sys_stat_link(path.bytes, &found) == 0 &&
      ((found.st_mode & KIND) != DIRECTORY || (long)found.st_uid != sys_user())) {
    return in_vain(search, path.bytes, "is not a directory of this user");
  }
  return usable(search, path.bytes, "", PRIVATE_MODE);
}

static bool find_directory(struct search *search, char *const environment[]) {
  const char *chosen = variable(environment, "SAGUIN_CACHE");
  if (chosen != NULL) return usable(search, chosen, "", SHARED_MODE);
  search->base.used = 0;
  add(&search->base, installed);
  if (cache_holds(search->package, installed)) return true;
  const char *service = variable(environment, "CACHE_DIRECTORY"); /* systemd.exec(5) */
  if (service != NULL && *service == '/' && usable(search, service, "", SHARED_MODE)) return true;
  const char *cache = variable(environment, "XDG_CACHE_HOME");
  if (cache != NULL && *cache == '/' && usable(search, cache, "/saguin", PRIVATE_MODE)) return true;
  const char *home = variable(environment, "HOME");
  if (home != NULL && *home == '/') {
    struct stat found; /* A home that is not there is not made. */
    if (sys_stat(home, &found) == 0 && usable(search, home, "/.cache/saguin", PRIVATE_MODE)) return true;
  }
  return usable_for_user(search, "/var/tmp") || usable_for_user(search, "/tmp");
}

static _Noreturn void refuse_directories(const struct search *search) {
  struct text message = {.used = 0};
  add(&message, "saguin: unpacks itself once, and no directory can take it:\n");
  add(&message, search->tried.bytes);
  add(&message, "name one with SAGUIN_CACHE=DIRECTORY: this user writes there, ");
  add_number(&message, package_bytes(search->package) / MEBIBYTE + 1);
  add(&message, " MiB are free, and programs may run from it\n");
  refuse(message.bytes);
}

/* Returns the directory that has all that is needed of the package. */
static const char *unpacked(const struct package *package, char *const environment[]) {
  struct search search = {.package = package};
  const long mask = sys_umask(FILE_MASK);
  if (!find_directory(&search, environment)) refuse_directories(&search);
  sys_umask((int)mask);
  return joined(search.base.bytes, "");
}

/* ------------------------------------------------------------------------------ what is executed */

/*
 * The runtime reads variables of its own, and some of them would change what it runs or send what it
 * does elsewhere. It sees none but those for V8, by which an operator bounds its memory.
 */
static bool kept(const struct package *package, const char *entry) {
  /* What the machine preloads was made for its own C library. */
  if (begins(entry, "LD_PRELOAD=")) return !package->with_libraries;
  if (begins(entry, "DENO_V8_FLAGS=")) return entry[length("DENO_V8_FLAGS=")] != 0; /* empty is refused */
  /* The launcher sets these two. */
  if (begins(entry, "SAGUIN_CGROUP_BYTES=") || begins(entry, "SAGUIN_OPEN_FILES=")) return false;
  return !begins(entry, "DENO_") && !begins(entry, "NODE_") && !begins(entry, "OTEL_");
}

static char *numbered(const char *name, uint64_t number) {
  struct text digits = {.used = 0};
  add_number(&digits, number);
  return joined(name, digits.bytes);
}

/* What the runtime keeps for its next start: beside the program, or where the service manager says. */
static const char *compiled_code(const char *base, char *const environment[]) {
  if (sys_writable(base) == 0) return base;
  const char *service = variable(environment, "CACHE_DIRECTORY");
  return service != NULL && *service == '/' ? service : base;
}

/* The first variable is DENO_DIR. */
static char **runtime_environment(const struct package *package, const char *cache,
                                  char *const environment[]) {
  char *const own[] = {
      joined("DENO_DIR=", cache),
      "DENO_NO_UPDATE_CHECK=1",
      "DENO_NO_PACKAGE_JSON=1",
      "DENO_TOKIO_EVENT_INTERVAL=1",
      numbered("SAGUIN_CGROUP_BYTES=", cgroup_memory_limit()),
      /* The runtime raises the soft limit to the hard one. */
      numbered("SAGUIN_OPEN_FILES=", sys_most_files()),
      NULL,
  };
  char **variables = joined_lists(own, environment);
  size_t at = sizeof own / sizeof *own - 1;
  for (; *environment != NULL; environment++) {
    if (kept(package, *environment)) variables[at++] = *environment;
  }
  variables[at] = NULL;
  return variables;
}

static _Noreturn void execute(const struct runtime *runtime, char *const given[]) {
  static char *own[MOST_ARGUMENTS + 1];
  for (size_t i = 0; i < runtime->package->arguments; i++) {
    const char *argument = runtime->package->argument[i];
    own[i] = begins(argument, "@/") ? joined(runtime->base, argument + 1) : joined(argument, "");
  }
  const long error = runtime_execute(runtime, joined_lists(own + 1, given));
  struct text message = {.used = 0};
  add(&message, "saguin: ");
  add(&message, own[0]);
  add(&message, " cannot be executed: ");
  if (error == NOT_FOUND) add(&message, "this machine has no GNU C library (glibc), which the runtime needs");
  else add_error(&message, error);
  add(&message, "\n");
  refuse(message.bytes);
}

/* ----------------------------------------------------------------------------------------- start */

static long open_itself(const char *called) {
  static const char itself[] = "/proc/self/exe";
  const long file = sys_open(itself, OPEN_READ | OPEN_CLOSE_ON_EXEC, 0);
  if (file >= 0) return file;
  /* The runtime reads this link too, and panics without it. */
  struct stat found;
  if (sys_stat_link(itself, &found) == NOT_FOUND) {
    refuse("saguin: needs /proc, which is not mounted; mount it with: mount -t proc proc /proc\n");
  }
  return sys_open(called, OPEN_READ | OPEN_CLOSE_ON_EXEC, 0);
}

static void end_by(int signal) { sys_exit(SIGNALLED + signal); }

/* `stack` is what the kernel puts there: argument count, arguments, NULL, environment, NULL. */
_Noreturn void begin(long *stack);
_Noreturn void begin(long *stack) {
  char **given = (char **)(stack + 1);
  char **environment = given + stack[0] + 1;
  /* The first process of a container gets only the signals that it handles. */
  if (sys_process() == 1) sys_on_signal(TERMINATE, end_by), sys_on_signal(INTERRUPT, end_by);
  static struct package package;
  const long file = open_itself(stack[0] > 0 ? given[0] : "");
  if (file < 0 || !package_read(&package, file)) {
    struct text message = {.used = 0};
    add(&message, "saguin: this file cannot be read, or is cut short or damaged");
    if (file < 0) add(&message, ": "), add_error(&message, file);
    add(&message, "; copy it again and compare its checksum\n");
    refuse(message.bytes);
  }
  struct runtime runtime = {&package, unpacked(&package, environment), environment};
  if (package_loader(&package) != NULL && !runtime_fits_machine(&runtime)) {
    package.with_libraries = true;
    runtime.base = unpacked(&package, environment);
  }
  const char *cache = compiled_code(runtime.base, environment);
  runtime.environment = runtime_environment(&package, analysis_directory(&package, cache), environment);
  /* Whoever may use the unpacked files must be able to read their analysis. */
  const long mask = sys_umask(FILE_MASK);
  /* No directory can be made below /dev/null, so the runtime then works without a cache. */
  if (!analysis_prepare(&runtime, cache)) runtime.environment[0] = "DENO_DIR=/dev/null/compiled";
  sys_umask((int)mask);
  execute(&runtime, stack[0] > 0 ? given + 1 : given);
}
