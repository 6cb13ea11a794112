#pragma once
#include "system.h"

/* The CRC-32 of zlib. False if the file cannot be read. */
bool crc32_of_file(const char *path, uint32_t *crc);
