#include "runtime.h"
#include "child.h"

#if defined(__x86_64__)
static char machine_loader[] = "/lib64/ld-linux-x86-64.so.2";
#else
static char machine_loader[] = "/lib/ld-linux-aarch64.so.1";
#endif

static char *runtime_path(const struct runtime *runtime) {
  return below(runtime->base, runtime->package->list[RUNTIME_FILE].path);
}

/*
 * With this variable, glibc's loader lists the libraries and the missing versions, and runs nothing.
 * musl's loader, also behind gcompat, ignores it or names itself as libc.so.6.
 */
static bool loads_glibc(char *const command[], char *const environment[]) {
  struct text listed = {.used = 0};
  char **tracing = joined_lists((char *[]){"LD_TRACE_LOADED_OBJECTS=1", NULL}, environment);
  const long status = child_run(command[0], command, tracing, &listed);
  if (status < 0) return true; /* Nothing is known against the machine's library. */
  return status == 0 && contains(listed.bytes, "/libc.so.6 (") &&
         !contains(listed.bytes, "=> not found") && !contains(listed.bytes, "' not found");
}

bool runtime_fits_machine(const struct runtime *runtime) {
  char *const command[] = {machine_loader, runtime_path(runtime), "--version", NULL};
  /* For a runtime that was given capabilities, the loader answers only if it is called itself. */
  return loads_glibc(command + 1, runtime->environment) || loads_glibc(command, runtime->environment);
}

struct command {
  const char *path;
  char **arguments;
};

static struct command command_for(const struct runtime *runtime, char *const arguments[]) {
  if (!runtime->package->with_libraries) {
    return (struct command){runtime_path(runtime), joined_lists((char *[]){"saguin", NULL}, arguments)};
  }
  const struct packed_file *loader = package_loader(runtime->package);
  /* The loader would split an absolute path at a colon. */
  char *libraries = joined("$ORIGIN/../", packed_directory(loader));
  char *const before[] = {"saguin", "--library-path", libraries, runtime_path(runtime), NULL};
  return (struct command){below(runtime->base, loader->path), joined_lists(before, arguments)};
}

long runtime_execute(const struct runtime *runtime, char *const arguments[]) {
  const struct command command = command_for(runtime, arguments);
  return sys_execute(command.path, command.arguments, runtime->environment);
}

long runtime_run(const struct runtime *runtime, char *const arguments[], struct text *output) {
  const struct command command = command_for(runtime, arguments);
  return child_run(command.path, command.arguments, runtime->environment, output);
}
