#include "room.h"

bool room_ran_out(long error) { return error == NO_SPACE || error == OVER_QUOTA; }

bool room_is_short(const char *directory, long bytes, long files) {
  const long free_bytes = sys_free_bytes(directory), free_files = sys_free_files(directory);
  return (free_bytes >= 0 && free_bytes < bytes) || (free_files >= 0 && free_files < files);
}

/* The files have no names, so a kill leaves nothing behind. */
static long take(const char *directory, long bytes_each, long files) {
  const long file = sys_open_unnamed(directory);
  if (file < 0) return file;
  long result = bytes_each > 0 ? sys_allocate(file, bytes_each) : 0;
  if (result == 0 && files > 1) result = take(directory, bytes_each, files - 1);
  sys_close(file);
  return result;
}

bool room_can_be_taken(const char *directory, long bytes, long files) {
  return !room_is_short(directory, bytes, files) && !room_ran_out(take(directory, bytes / files, files));
}
