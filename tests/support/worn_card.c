/* A library for LD_PRELOAD. Files in the folder WORN_CARD say how a database and its log behave. */
#define _GNU_SOURCE
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

static int is(const char *state, int file) {
  char name[4096], path[4096] = "";
  snprintf(name, sizeof name, "%s/%s", getenv("WORN_CARD"), state);
  if (access(name, F_OK)) return 0;
  snprintf(name, sizeof name, "/proc/self/fd/%d", file);
  return readlink(name, path, sizeof path - 1) > 0 && (strstr(path, "/broker.db") || strstr(path, "/saguin.db"));
}

int fsync(int file) {
  while (is("stalled", file)) usleep(10000);
  return is("read-only", file) ? (errno = EROFS, -1) : 0;
}

int fdatasync(int file) { return fsync(file); }

ssize_t pwrite64(int file, const void *bytes, size_t length, off_t at) {
  if (is("full", file)) return errno = ENOSPC, -1;
  return is("read-only", file) ? (errno = EROFS, -1) : syscall(SYS_pwrite64, file, bytes, length, at);
}

int ftruncate64(int file, off_t size) {
  return is("read-only", file) ? (errno = EROFS, -1) : syscall(SYS_ftruncate, file, size);
}
