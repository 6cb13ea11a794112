/**
 * The name of the worker thread that parses one YAML file. A worker selects its role by its name.
 */
export const DOCUMENT_WORKER = "saguin-document";
