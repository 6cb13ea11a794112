/* Deletes other versions from a cache. Its callers decide when room is short. */
#pragma once
#include "package.h"

/*
 * Deletes what this user's other versions left in `base`, unless it is in use. False if there was nothing
 * to delete. The caller trusts `base` and holds its lock, so no version is unpacking there.
 *
 * A kill may leave half a directory. The launcher of every release finds that, and unpacks it again.
 */
bool evict_other_versions(const struct package *package, const char *base);
