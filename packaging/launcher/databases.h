/* The SQLite databases that the runtime keeps in its DENO_DIR. */
#pragma once
#include "system.h"

/* Whether a runtime has one open. SQLite's locks show that even for a process in another container. */
bool databases_in_use(const char *directory);

/* These two take only the files of this user, and none while a database is in use. */
long databases_removable_bytes(const char *directory);
bool databases_remove(const char *directory); /* false if it removed nothing */
