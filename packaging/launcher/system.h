/*
 * The kernel and nothing else: system calls, and the few memory routines that a compiler expects to
 * find. There is no C library below this, so one launcher runs on every Linux of its processor, however
 * old or small.
 */
#pragma once
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <asm/stat.h>

/* System calls answer like the kernel: a result, or minus the error number. */

long sys_open(const char *path, int flags, int mode);
long sys_close(long file);
long sys_read(long file, void *into, size_t bytes);
long sys_read_at(long file, void *into, size_t bytes, uint64_t offset);
long sys_write(long file, const void *from, size_t bytes);
long sys_sync(long file);
long sys_lock(long file, bool wait);
bool sys_is_locked(const char *path); /* as SQLite locks, which `sys_lock` does not */
long sys_open_unnamed(const char *directory);
long sys_allocate(long file, long bytes);
long sys_read_link(const char *path, char *into, size_t bytes);
long sys_stat(const char *path, struct stat *into);
long sys_stat_link(const char *path, struct stat *into); /* of the link itself, where it is one */
long sys_file_size(long file);
long sys_file_system_flags(const char *path);
long sys_free_bytes(const char *path); /* 0 on a full file system, and negative when it is not known */
long sys_free_files(const char *path); /* the same for inodes */
long sys_list(long directory, void *into, size_t bytes);
long sys_make_directory(const char *path, int mode);
long sys_rename(const char *from, const char *to);
long sys_remove(const char *path, bool directory);
long sys_writable(const char *path); /* 0 when this process may write it */
long sys_umask(int mask);
long sys_user(void);
uint64_t sys_most_files(void); /* the hard limit on open files; 0 when it is not known */
long sys_execute(const char *path, char *const arguments[], char *const environment[]);
long sys_process(void);
long sys_fork(void);
long sys_wait(long child); /* its status */
long sys_pipe(int ends[2]);
long sys_duplicate(long file, long as);
long sys_on_signal(int signal, void (*handler)(int)); /* which must not return; NULL is the default action */
long sys_alarm(long seconds);
bool sys_end_with(long parent); /* false when that has ended already */
long sys_seconds(void);
void *sys_memory(size_t bytes); /* zeroed; NULL when there is none */
_Noreturn void sys_exit(int code);

/* The kernel's own names for what the calls above take and answer. */
enum {
  OPEN_READ = 00,
  OPEN_READ_WRITE = 02,
  OPEN_CREATE = 0100,
  OPEN_EXCLUSIVE = 0200,
  OPEN_APPEND = 02000,
  OPEN_CLOSE_ON_EXEC = 02000000,
  KIND = 0170000,      /* of st_mode: S_IFMT, S_IFREG, S_IFDIR */
  REGULAR = 0100000,
  DIRECTORY = 0040000,
  WRITABLE_BY_OTHERS = 0022,
  MOUNTED_NOEXEC = 8, /* ST_NOEXEC of statfs(2) */
  INTERRUPT = 2, /* SIGINT, SIGTERM, SIGCHLD */
  TERMINATE = 15,
  CHILD_ENDED = 17,
  INTERRUPTED = -4,
  NOT_FOUND = -2,
  BUSY = -16,
  EXISTS = -17,
  TOO_LARGE = -27,
  NO_SPACE = -28,
  OVER_QUOTA = -122,
};

size_t length(const char *text);
bool equal(const char *a, const char *b);
bool begins(const char *text, const char *prefix);
bool contains(const char *text, const char *part);
/* Writes to standard error. */
void say(const char *text);

/* These return new memory, and end the process if there is none. A list ends with NULL. */
char *joined(const char *first, const char *second);
char *below(const char *directory, const char *name);
char **joined_lists(char *const first[], char *const second[]);

/* A text of bounded length that is built up; what does not fit is cut, and `cut` says so. */
struct text {
  char bytes[4096];
  size_t used;
  bool cut;
};

void add(struct text *text, const char *more);
void add_number(struct text *text, uint64_t number);
/* A negative answer of a system call in words. */
void add_error(struct text *text, long error);
