/** The name of a worker thread that ends at once, so that the runtime releases freed memory. */
export const TRIM_WORKER = "saguin-trim";
