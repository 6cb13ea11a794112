#include "child.h"

enum { MOST_SECONDS = 60, NOT_EXECUTED = 127 };

static void read_all(long file, struct text *output) {
  char piece[512];
  for (long got; (got = sys_read(file, piece, sizeof piece - 1)) > 0;) {
    piece[got] = 0;
    add(output, piece);
  }
}

long child_run(const char *path, char *const arguments[], char *const environment[], struct text *output) {
  int ends[2];
  const long piped = sys_pipe(ends);
  if (piped < 0) return piped;
  /* While this signal is ignored, the kernel keeps no status. */
  sys_on_signal(CHILD_ENDED, NULL);
  const long parent = sys_process();
  const long child = sys_fork();
  if (child == 0) {
    sys_duplicate(ends[1], 1);
    sys_duplicate(ends[1], 2);
    sys_alarm(MOST_SECONDS);
    if (sys_end_with(parent)) sys_execute(path, arguments, environment);
    sys_exit(NOT_EXECUTED);
  }
  sys_close(ends[1]);
  read_all(ends[0], output);
  sys_close(ends[0]);
  return child < 0 ? child : sys_wait(child);
}
