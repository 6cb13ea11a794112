/* The memory limit that the runtime misses in some layouts, and that the program may not read. */
#pragma once
#include "system.h"

/* The least limit of this process's cgroup and its parents in bytes, or 0 if none has one. */
uint64_t cgroup_memory_limit(void);
