/**
 * The default page size in bytes of a new database. Small pages reduce the wear on an SD card,
 * because even a small commit writes three whole pages. Pages of 512 bytes would lower the maximum
 * throughput by a quarter.
 */
export const PAGE_SIZE = 1024;

/**
 * The default page size of a new database that has a size limit (`max_bytes`). It is larger than
 * the normal default, because large pages waste less of the limit. Existing `max_bytes` settings
 * were also chosen for this page size.
 */
export const BOUNDED_PAGE_SIZE = 4096;

/**
 * The size of an empty database of the oldest schema version. The smallest allowed `max_bytes` is
 * computed from this size. Never increase it, or a configuration that worked before could be
 * rejected.
 */
export const EMPTY_FILE_BYTES = 17 * BOUNDED_PAGE_SIZE;
