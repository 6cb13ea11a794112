/* Lists and removes directories. */
#pragma once
#include "system.h"

struct listing {
  long file, got, at;
  uint8_t entries[4096];
};

/* After it has returned true, the caller closes `file`. */
bool listing_open(struct listing *listing, const char *path);
/* The next name other than "." and "..", or NULL. It is valid until the next call. */
const char *listing_next(struct listing *listing);

/* Like `below`, without new memory. A path that is too long becomes empty, and so names no file. */
const char *path_below(struct text *path, const char *directory, const char *name);

/* Removes a directory of files and empty directories, and follows no link. What cannot be removed stays. */
void remove_directory(const char *path);
