/**
 * The name of the worker thread that parses one YAML file. A new worker thread reads its own name
 * to decide which task to run.
 */
export const DOCUMENT_WORKER = "saguin-document";
