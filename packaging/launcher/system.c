#include "system.h"
#include <asm/fcntl.h>
#include <asm/resource.h>
#include <asm/unistd.h>

/* ---------------------------------------------------------------------------------- the kernel */

#if defined(__x86_64__)

static long call(long number, long a, long b, long c, long d, long e, long f) {
  register long r10 __asm__("r10") = d;
  register long r8 __asm__("r8") = e;
  register long r9 __asm__("r9") = f;
  long result;
  __asm__ volatile("syscall"
                   : "=a"(result)
                   : "a"(number), "D"(a), "S"(b), "d"(c), "r"(r10), "r"(r8), "r"(r9)
                   : "rcx", "r11", "memory");
  return result;
}

__asm__(".globl _start\n_start:\n  xor %ebp, %ebp\n  mov %rsp, %rdi\n  and $-16, %rsp\n  call begin\n");

#elif defined(__aarch64__)

static long call(long number, long a, long b, long c, long d, long e, long f) {
  register long x8 __asm__("x8") = number;
  register long x0 __asm__("x0") = a;
  register long x1 __asm__("x1") = b;
  register long x2 __asm__("x2") = c;
  register long x3 __asm__("x3") = d;
  register long x4 __asm__("x4") = e;
  register long x5 __asm__("x5") = f;
  __asm__ volatile("svc #0"
                   : "+r"(x0)
                   : "r"(x8), "r"(x1), "r"(x2), "r"(x3), "r"(x4), "r"(x5)
                   : "memory");
  return x0;
}

__asm__(".globl _start\n_start:\n  mov x29, #0\n  mov x30, #0\n  mov x0, sp\n  bl begin\n");

#else
#error "the runtime exists for x86_64 and aarch64 only"
#endif

enum {
  HERE = -100,          /* AT_FDCWD */
  LINK_ITSELF = 0x100,  /* AT_SYMLINK_NOFOLLOW */
  REMOVE_DIRECTORY = 0x200,
  WRITABLE = 2, /* W_OK */
  READ_AND_WRITE = 3,
  PRIVATE_ANONYMOUS = 0x22,
  SEEK_END_ = 2,
  HAS_RESTORER = 0x04000000, /* SA_RESTORER */
  PARENT_DEATH_SIGNAL = 1,   /* PR_SET_PDEATHSIG */
  KILL = 9,
};

static long at(long number, const char *path, long b, long c, long d) {
  return call(number, HERE, (long)path, b, c, d, 0);
}

long sys_open(const char *path, int flags, int mode) { return at(__NR_openat, path, flags, mode, 0); }
long sys_close(long file) { return call(__NR_close, file, 0, 0, 0, 0, 0); }

long sys_read(long file, void *into, size_t bytes) {
  return call(__NR_read, file, (long)into, (long)bytes, 0, 0, 0);
}

long sys_read_at(long file, void *into, size_t bytes, uint64_t offset) {
  return call(__NR_pread64, file, (long)into, (long)bytes, (long)offset, 0, 0);
}

long sys_write(long file, const void *from, size_t bytes) {
  return call(__NR_write, file, (long)from, (long)bytes, 0, 0, 0);
}

long sys_sync(long file) { return call(__NR_fsync, file, 0, 0, 0, 0, 0); }
long sys_lock(long file, bool wait) { return call(__NR_flock, file, LOCK_EX | (wait ? 0 : LOCK_NB), 0, 0, 0, 0); }

bool sys_is_locked(const char *path) {
  const long file = sys_open(path, OPEN_READ | OPEN_CLOSE_ON_EXEC, 0);
  if (file < 0) return false;
  struct flock lock = {.l_type = F_WRLCK};
  const long result = call(__NR_fcntl, file, F_GETLK, (long)&lock, 0, 0, 0);
  sys_close(file);
  return result == 0 && lock.l_type != F_UNLCK;
}

long sys_open_unnamed(const char *directory) { return sys_open(directory, O_TMPFILE | OPEN_READ_WRITE, 0600); }

long sys_allocate(long file, long bytes) {
  /* Beyond this limit, the kernel would end the process with a signal. */
  struct { uint64_t soft, hard; } limit = {0, 0};
  call(__NR_prlimit64, 0, RLIMIT_FSIZE, 0, (long)&limit, 0, 0);
  return (uint64_t)bytes > limit.soft ? TOO_LARGE : call(__NR_fallocate, file, 0, 0, bytes, 0, 0);
}

long sys_read_link(const char *path, char *into, size_t bytes) {
  return at(__NR_readlinkat, path, (long)into, (long)bytes, 0);
}

long sys_stat(const char *path, struct stat *into) {
  return at(__NR_newfstatat, path, (long)into, 0, 0);
}

long sys_stat_link(const char *path, struct stat *into) {
  return at(__NR_newfstatat, path, (long)into, LINK_ITSELF, 0);
}

long sys_file_size(long file) { return call(__NR_lseek, file, 0, SEEK_END_, 0, 0, 0); }

/* struct statfs of both processors: fifteen words, the flags in the eleventh. */
long sys_file_system_flags(const char *path) {
  long words[32];
  const long result = call(__NR_statfs, (long)path, (long)words, 0, 0, 0, 0);
  return result < 0 ? result : words[10];
}

/* The second word is the size of a block. The third counts all blocks, and the fifth the free ones. */
long sys_free_bytes(const char *path) {
  long words[32];
  const long result = call(__NR_statfs, (long)path, (long)words, 0, 0, 0, 0);
  return result < 0 || words[2] == 0 ? -1 : words[1] * words[4];
}

/* The sixth word counts all inodes, and the seventh the free ones. */
long sys_free_files(const char *path) {
  long words[32];
  const long result = call(__NR_statfs, (long)path, (long)words, 0, 0, 0, 0);
  return result < 0 || words[5] == 0 ? -1 : words[6];
}

long sys_list(long directory, void *into, size_t bytes) {
  return call(__NR_getdents64, directory, (long)into, (long)bytes, 0, 0, 0);
}

long sys_make_directory(const char *path, int mode) { return at(__NR_mkdirat, path, mode, 0, 0); }

long sys_rename(const char *from, const char *to) {
  return call(__NR_renameat2, HERE, (long)from, HERE, (long)to, 0, 0);
}

long sys_remove(const char *path, bool directory) {
  return at(__NR_unlinkat, path, directory ? REMOVE_DIRECTORY : 0, 0, 0);
}

long sys_writable(const char *path) { return at(__NR_faccessat, path, WRITABLE, 0, 0); }
long sys_umask(int mask) { return call(__NR_umask, mask, 0, 0, 0, 0, 0); }
long sys_user(void) { return call(__NR_geteuid, 0, 0, 0, 0, 0, 0); }

uint64_t sys_most_files(void) {
  struct { uint64_t soft, hard; } limit = {0, 0};
  return call(__NR_prlimit64, 0, RLIMIT_NOFILE, 0, (long)&limit, 0, 0) == 0 ? limit.hard : 0;
}

long sys_execute(const char *path, char *const arguments[], char *const environment[]) {
  return call(__NR_execve, (long)path, (long)arguments, (long)environment, 0, 0, 0);
}

long sys_process(void) { return call(__NR_getpid, 0, 0, 0, 0, 0, 0); }
long sys_fork(void) { return call(__NR_clone, CHILD_ENDED, 0, 0, 0, 0, 0); }

long sys_wait(long child) {
  int status = 0;
  const long result = call(__NR_wait4, child, (long)&status, 0, 0, 0, 0);
  return result < 0 ? result : status;
}

long sys_pipe(int ends[2]) { return call(__NR_pipe2, (long)ends, 0, 0, 0, 0, 0); }
long sys_duplicate(long file, long as) { return call(__NR_dup3, file, as, 0, 0, 0, 0); }

/* x86_64 calls no handler without the flag, although this one never returns to a restorer. */
long sys_on_signal(int signal, void (*handler)(int)) {
  const struct { void (*handler)(int); long flags, restorer, mask; } action = {handler, HAS_RESTORER, 0, 0};
  return call(__NR_rt_sigaction, signal, (long)&action, 0, sizeof action.mask, 0, 0);
}

long sys_alarm(long seconds) {
  const struct { long interval[2], first[2]; } timer = {{0, 0}, {seconds, 0}};
  return call(__NR_setitimer, 0, (long)&timer, 0, 0, 0, 0);
}

bool sys_end_with(long parent) {
  call(__NR_prctl, PARENT_DEATH_SIGNAL, KILL, 0, 0, 0, 0);
  return call(__NR_getppid, 0, 0, 0, 0, 0, 0) == parent;
}

long sys_seconds(void) {
  long time[2] = {0, 0};
  call(__NR_gettimeofday, (long)time, 0, 0, 0, 0, 0);
  return time[0];
}

void *sys_memory(size_t bytes) {
  const long result =
      call(__NR_mmap, 0, (long)bytes, READ_AND_WRITE, PRIVATE_ANONYMOUS, -1, 0);
  return result < 0 && result > -4096 ? NULL : (void *)result;
}

_Noreturn void sys_exit(int code) {
  for (;;) call(__NR_exit_group, code, 0, 0, 0, 0, 0);
}

/* ---------------------------------------------------- what a compiler calls without being asked */

void *memcpy(void *restrict into, const void *restrict from, size_t bytes) {
  uint8_t *to = into;
  const uint8_t *source = from;
  while (bytes-- > 0) *to++ = *source++;
  return into;
}

void *memset(void *into, int value, size_t bytes) {
  uint8_t *to = into;
  while (bytes-- > 0) *to++ = (uint8_t)value;
  return into;
}

/* ----------------------------------------------------------------------------------------- text */

size_t length(const char *text) {
  size_t count = 0;
  while (text[count] != 0) count++;
  return count;
}

bool equal(const char *a, const char *b) {
  while (*a != 0 && *a == *b) a++, b++;
  return *a == *b;
}

bool begins(const char *text, const char *prefix) {
  while (*prefix != 0 && *text == *prefix) text++, prefix++;
  return *prefix == 0;
}

bool contains(const char *text, const char *part) {
  while (*text != 0 && !begins(text, part)) text++;
  return *text != 0;
}

void say(const char *text) {
  while (*text != 0) {
    const long written = sys_write(2, text, length(text));
    if (written < 0 && written != INTERRUPTED) return; /* nobody listens */
    if (written > 0) text += written;
  }
}

/* Zeros follow the two parts, which end a text or a list. */
static void *concatenated(const void *first, size_t first_bytes, const void *second, size_t second_bytes) {
  char *result = sys_memory(first_bytes + second_bytes + sizeof(char *));
  if (result == NULL) say("saguin: out of memory\n"), sys_exit(1);
  memcpy(result + first_bytes, second, second_bytes);
  return memcpy(result, first, first_bytes);
}

char *joined(const char *first, const char *second) {
  return concatenated(first, length(first), second, length(second));
}

char *below(const char *directory, const char *name) { return joined(joined(directory, "/"), name); }

static size_t list_bytes(char *const list[]) {
  size_t count = 0;
  while (list[count] != NULL) count++;
  return count * sizeof *list;
}

char **joined_lists(char *const first[], char *const second[]) {
  return concatenated(first, list_bytes(first), second, list_bytes(second));
}

void add(struct text *text, const char *more) {
  for (; *more != 0; more++) {
    if (text->used + 1 >= sizeof text->bytes) {
      text->cut = true;
      break;
    }
    text->bytes[text->used++] = *more;
  }
  text->bytes[text->used] = 0;
}

void add_number(struct text *text, uint64_t number) {
  char digits[21];
  size_t at = sizeof digits - 1;
  digits[at] = 0;
  do {
    digits[--at] = (char)('0' + number % 10);
    number /= 10;
  } while (number > 0);
  add(text, digits + at);
}

static const char *const errors[] = {
    [1] = "not permitted",
    [2] = "no such file or directory",
    [5] = "input or output error",
    [6] = "no such device",
    [8] = "not an executable of this machine",
    [12] = "out of memory",
    [13] = "permission denied",
    [16] = "in use",
    [17] = "already there",
    [20] = "not a directory",
    [21] = "a directory",
    [22] = "not possible on this file system",
    [23] = "too many open files",
    [24] = "too many open files",
    [26] = "in use",
    [27] = "larger than is allowed",
    [28] = "no space left",
    [30] = "read-only file system",
    [36] = "the name is too long",
    [37] = "cannot be locked",
    [38] = "this kernel does not know how",
    [39] = "not empty",
    [40] = "too many symbolic links",
    [95] = "not possible on this file system",
    [122] = "the quota is used up",
};

void add_error(struct text *text, long error) {
  const uint64_t number = (uint64_t)-error;
  if (number < sizeof errors / sizeof *errors && errors[number] != NULL) {
    add(text, errors[number]);
    return;
  }
  add(text, "error ");
  add_number(text, number);
}
