#include "crc32.h"

enum { AT_ONCE = 8, READ_PIECE = 64 * 1024 };
static const uint32_t POLYNOMIAL = 0xedb88320;

/* table[n][byte] is the remainder of the byte followed by n zero bytes. */
static uint32_t table[AT_ONCE][256];

static void fill_table(void) {
  for (uint32_t byte = 0; byte < 256; byte++) {
    uint32_t remainder = byte;
    for (int n = 0; n < AT_ONCE; n++) {
      for (int bit = 0; bit < 8; bit++) remainder = remainder >> 1 ^ (remainder & 1 ? POLYNOMIAL : 0);
      table[n][byte] = remainder;
    }
  }
}

static uint32_t crc32_add(uint32_t crc, const uint8_t *bytes, size_t count) {
  if (table[0][1] == 0) fill_table();
  uint32_t rest = ~crc;
  for (; count >= AT_ONCE; bytes += AT_ONCE, count -= AT_ONCE) {
    rest = table[7][bytes[0] ^ (rest & 0xff)] ^ table[6][bytes[1] ^ (rest >> 8 & 0xff)] ^
           table[5][bytes[2] ^ (rest >> 16 & 0xff)] ^ table[4][bytes[3] ^ rest >> 24] ^
           table[3][bytes[4]] ^ table[2][bytes[5]] ^ table[1][bytes[6]] ^ table[0][bytes[7]];
  }
  for (size_t i = 0; i < count; i++) rest = rest >> 8 ^ table[0][bytes[i] ^ (rest & 0xff)];
  return ~rest;
}

bool crc32_of_file(const char *path, uint32_t *crc) {
  static uint8_t piece[READ_PIECE];
  const long file = sys_open(path, OPEN_READ | OPEN_CLOSE_ON_EXEC, 0);
  if (file < 0) return false;
  *crc = 0;
  long got;
  while ((got = sys_read(file, piece, sizeof piece)) > 0 || got == INTERRUPTED) {
    if (got > 0) *crc = crc32_add(*crc, piece, (size_t)got);
  }
  sys_close(file);
  return got == 0;
}
