/* Starts the unpacked runtime, on the machine's C library or on the packed one. */
#pragma once
#include "package.h"
#include "system.h"

struct runtime {
  const struct package *package;
  const char *base; /* where the package is unpacked */
  char **environment;
};

/* Whether the machine has a glibc and a libgcc_s that are new enough. */
bool runtime_fits_machine(const struct runtime *runtime);

/* Becomes the runtime. It returns only an error. */
long runtime_execute(const struct runtime *runtime, char *const arguments[]);

/* Runs the runtime to its end, as `child_run` does. */
long runtime_run(const struct runtime *runtime, char *const arguments[], struct text *output);
