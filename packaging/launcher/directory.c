#include "directory.h"

bool listing_open(struct listing *listing, const char *path) {
  listing->got = listing->at = 0;
  listing->file = sys_open(path, OPEN_READ | OPEN_CLOSE_ON_EXEC, 0);
  return listing->file >= 0;
}

const char *listing_next(struct listing *listing) {
  for (;;) {
    if (listing->at >= listing->got) {
      listing->at = 0;
      listing->got = sys_list(listing->file, listing->entries, sizeof listing->entries);
      if (listing->got <= 0) return NULL;
    }
    /* struct linux_dirent64: u64 inode, u64 offset, u16 length of the entry, u8 type, name */
    const uint8_t *entry = listing->entries + listing->at;
    listing->at += entry[16] | entry[17] << 8;
    const char *name = (const char *)entry + 19;
    if (!equal(name, ".") && !equal(name, "..")) return name;
  }
}

const char *path_below(struct text *path, const char *directory, const char *name) {
  path->used = 0;
  path->cut = false;
  add(path, directory);
  add(path, "/");
  add(path, name);
  return path->cut ? "" : path->bytes;
}

void remove_directory(const char *path) {
  struct stat found;
  struct listing listing;
  struct text text;
  if (sys_stat_link(path, &found) < 0 || (found.st_mode & KIND) != DIRECTORY) return;
  if (!listing_open(&listing, path)) return;
  for (const char *name; (name = listing_next(&listing)) != NULL;) {
    const char *inside = path_below(&text, path, name);
    if (sys_remove(inside, false) < 0) sys_remove(inside, true);
  }
  sys_close(listing.file);
  sys_remove(path, true);
}
