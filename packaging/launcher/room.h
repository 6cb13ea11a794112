/* Whether a directory has room. What cannot be found out counts as room. */
#pragma once
#include "system.h"

/* Whether the file system has fewer bytes or inodes free. It does not tell of a user's quota. */
bool room_is_short(const char *directory, long bytes, long files);

/* Also finds a quota, by taking the room for a moment. That writes no data. */
bool room_can_be_taken(const char *directory, long bytes, long files);

bool room_ran_out(long error);
