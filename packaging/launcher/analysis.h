/* The runtime's cache of what each module imports. V8 checks the compiled code beside it. */
#pragma once
#include "runtime.h"

/* The runtime's DENO_DIR in `cache`. Each version has its own, so that versions can run in turn. */
const char *analysis_directory(const struct package *package, const char *cache);

/*
 * Has the runtime analyse the whole program into that directory, unless a sound analysis is there, and
 * makes room in `cache` if that is short. False if an analysis that may be damaged cannot be removed, and
 * so the runtime must not use the directory.
 */
bool analysis_prepare(const struct runtime *runtime, const char *cache);
