/**
 * The default page size in bytes of a new database. It applies if the configuration sets
 * `file_path`; other databases have their own default. The value is a compromise between wear and
 * speed. Larger pages wear out an SD card faster, because even one small message writes three whole
 * pages. Smaller pages are slower: 1024 bytes would lower the maximum message rate by a fifth.
 */
export const PAGE_SIZE = 2048;

/**
 * The default page size of a new database that has a size limit (`max_bytes`). It is larger than
 * the normal default, because the same messages need a smaller file with large pages. Also, users
 * chose their existing `max_bytes` values for this page size, and fewer messages would fit with
 * smaller pages.
 */
export const BOUNDED_PAGE_SIZE = 4096;

/**
 * The size of an empty database of the oldest schema version. The smallest allowed `max_bytes` is
 * computed from this size. Never increase it, or a configuration that worked before could be
 * rejected.
 */
export const EMPTY_FILE_BYTES = 17 * BOUNDED_PAGE_SIZE;
