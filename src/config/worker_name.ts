/** The name that makes a thread of this program parse one YAML file. */
export const DOCUMENT_WORKER = "saguin-document";
