/**
 * The default page size in bytes of a new database, if `file_path` is set in the configuration.
 * Small pages reduce the wear on an SD card, because even one small message writes three whole
 * pages. Pages of 1024 bytes would lower the maximum message rate by a fifth.
 */
export const PAGE_SIZE = 2048;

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
