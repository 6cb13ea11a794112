/**
 * The default page size in bytes of a new database. A commit of one small message writes three
 * whole pages, so small pages spare an SD card. Pages of 512 bytes would cost a quarter of the
 * highest rate.
 */
export const PAGE_SIZE = 1024;

/**
 * The default page size of a new database that has `max_bytes`. Large pages waste less space, and
 * existing values of `max_bytes` were chosen for this page size.
 */
export const BOUNDED_PAGE_SIZE = 4096;

/**
 * The size of an empty database of the oldest schema version. The smallest allowed `max_bytes` is
 * computed from this size. Never increase it, or a configuration that worked before could be
 * rejected.
 */
export const EMPTY_FILE_BYTES = 17 * BOUNDED_PAGE_SIZE;
