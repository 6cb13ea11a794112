/* The CRC-32 of zlib (RFC 1952). */
#pragma once
#include <stddef.h>
#include <stdint.h>

/* Returns the CRC of the earlier bytes, whose CRC is `crc`, followed by these. No bytes have the CRC 0. */
uint32_t crc32_add(uint32_t crc, const uint8_t *bytes, size_t count);
