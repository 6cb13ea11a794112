/* Finds in /proc whether a process uses an unpacked directory. In doubt, it does. */
#pragma once
#include "system.h"

enum use {
  UNUSED,
  USED,
  /* The process's executable cannot be seen, as with another user's, so it may be any runtime. */
  USED_WITH_UNKNOWN_RUNTIME,
};

/* `name` is that of a directory in `base`, such as program-HASH. The directory need not exist. */
enum use processes_use(const char *base, const char *name);
