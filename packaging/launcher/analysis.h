/* The runtime's cache of what each module imports. V8 checks the compiled code beside it. */
#pragma once
#include "package.h"
#include <stdbool.h>

/*
 * Removes the analysis in `directory` if damage to it would go unnoticed, or if it is of another
 * version. The runtime then makes it again. False if it cannot be removed, and so the runtime must not
 * use that directory.
 */
bool analysis_prepare(const struct package *package, const char *directory);
