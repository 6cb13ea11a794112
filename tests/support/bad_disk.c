/* A library for LD_PRELOAD that fails reads and writes. bad_disk.ts sets its variables. */
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

static long setting(const char *name) { return atol(getenv(name)); }

/* Returns how many bytes come before the bad range, or -1 if the access does not touch it. */
static long before_bad(int file, size_t length, off_t at) {
  struct stat found;
  long from = setting("BAD_FROM");
  if (fstat(file, &found) || found.st_ino != setting("BAD_INODE")) return -1;
  if (found.st_dev != setting("BAD_DEVICE") || found.st_size <= from) return -1;
  if (at < 0) at = lseek(file, 0, SEEK_CUR);
  if (at >= setting("BAD_END") || at + (off_t)length <= from) return -1;
  return at < from ? from - at : 0;
}

/* The length of a file counts the reads, so that the count outlasts a process. */
static int fails(void) {
  if (access(getenv("BAD_UNWRITTEN"), F_OK)) return 0;
  int counter = open(getenv("BAD_COUNTER"), O_WRONLY | O_APPEND);
  syscall(SYS_write, counter, ".", 1);
  long number = lseek(counter, 0, SEEK_CUR) - setting("BAD_SKIP");
  close(counter);
  errno = setting("BAD_ERRNO");
  return number >= 1 && number <= setting("BAD_TIMES");
}

/* As in the kernel, a read that begins before the bad range is short, and the next one fails. */
static ssize_t read_at(int file, void *bytes, size_t length, off_t at) {
  long good = before_bad(file, length, at);
  if ((good == 0 || (good > 0 && setting("BAD_WHOLE"))) && fails()) return -1;
  if (good > 0) length = good;
  return syscall(at < 0 ? SYS_read : SYS_pread64, file, bytes, length, at);
}

static int is_unwritable(int file) {
  const char *prefix = getenv("BAD_UNWRITABLE");
  char link[32], path[4096] = "";
  if (!*prefix) return 0;
  snprintf(link, sizeof link, "/proc/self/fd/%d", file);
  return readlink(link, path, sizeof path - 1) > 0 && !strncmp(path, prefix, strlen(prefix));
}

static ssize_t write_at(int file, const void *bytes, size_t length, off_t at) {
  if (is_unwritable(file)) return errno = EIO, -1;
  if (before_bad(file, length, at) >= 0) unlink(getenv("BAD_UNWRITTEN"));
  return syscall(at < 0 ? SYS_write : SYS_pwrite64, file, bytes, length, at);
}

ssize_t read(int file, void *bytes, size_t length) { return read_at(file, bytes, length, -1); }
ssize_t pread64(int file, void *bytes, size_t length, off_t at) { return read_at(file, bytes, length, at); }
ssize_t write(int file, const void *bytes, size_t length) { return write_at(file, bytes, length, -1); }
ssize_t pwrite64(int file, const void *bytes, size_t length, off_t at) { return write_at(file, bytes, length, at); }

ssize_t copy_file_range(int from, off64_t *at, int to, off64_t *to_at, size_t length, unsigned flags) {
  if (before_bad(from, length, at ? *at : -1) >= 0 && fails()) return -1;
  return syscall(SYS_copy_file_range, from, at, to, to_at, length, flags);
}
