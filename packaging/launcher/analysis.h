/* The runtime's cache of what each module imports. V8 checks the compiled code beside it. */
#pragma once
#include "runtime.h"

/*
 * Has the runtime analyse the whole program into `directory`, which is its DENO_DIR, unless a sound
 * analysis is there. False if one that may be damaged cannot be removed, and so the runtime must not use
 * that directory.
 */
bool analysis_prepare(const struct runtime *runtime, const char *directory);
