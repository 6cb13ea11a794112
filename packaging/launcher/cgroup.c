#include "cgroup.h"

/* Without a limit, a file says "max" or holds a number of more digits than this. */
enum { MOST_DIGITS = 18 };

static const char *const limit_files[] = {"/memory.max", "/memory.high", "/memory.limit_in_bytes"};

/* A file that cannot be read gives an empty text. */
static void read_text(const char *path, char *into, size_t room) {
  size_t used = 0;
  const long file = sys_open(path, OPEN_READ | OPEN_CLOSE_ON_EXEC, 0);
  if (file >= 0) {
    for (long got; (got = sys_read(file, into + used, room - 1 - used)) > 0;) used += (size_t)got;
    sys_close(file);
  }
  into[used] = 0;
}

static void lower_to_file(uint64_t *least, const char *top, const char *group, const char *name) {
  struct text path = {.used = 0};
  add(&path, top);
  add(&path, group);
  add(&path, name);
  char text[32];
  read_text(path.bytes, text, sizeof text);
  uint64_t bytes = 0;
  size_t digits = 0;
  while (text[digits] >= '0' && text[digits] <= '9') bytes = 10 * bytes + (uint64_t)(text[digits++] - '0');
  if (bytes > 0 && digits <= MOST_DIGITS && (*least == 0 || bytes < *least)) *least = bytes;
}

/* Ends the text at the first `separator`, and returns what follows it. */
static char *split(char *text, char separator) {
  while (*text != 0 && *text != separator) text++;
  if (*text != 0) *text++ = 0;
  return text;
}

/* Where the hierarchy with these controllers is mounted, if it can limit memory. */
static const char *top_of(char *controllers) {
  if (*controllers == 0) return "/sys/fs/cgroup";
  for (char *rest; *controllers != 0; controllers = rest) {
    rest = split(controllers, ',');
    if (equal(controllers, "memory")) return "/sys/fs/cgroup/memory";
  }
  return NULL;
}

uint64_t cgroup_memory_limit(void) {
  static char lines[16 * 1024];
  read_text("/proc/self/cgroup", lines, sizeof lines);
  uint64_t least = 0;
  for (char *line = lines, *rest; *line != 0; line = rest) {
    rest = split(line, '\n');
    char *controllers = split(line, ':');
    char *group = split(controllers, ':');
    const char *top = top_of(controllers);
    if (top == NULL) continue;
    /* A container under cgroup v1 has its own group at the top, and not under the host's path. */
    for (size_t end = length(group) + 1; end-- > 0;) {
      if (group[end] != '/' && group[end] != 0) continue;
      group[end] = 0;
      for (size_t i = 0; i < sizeof limit_files / sizeof *limit_files; i++) {
        lower_to_file(&least, top, group, limit_files[i]);
      }
    }
  }
  return least;
}
