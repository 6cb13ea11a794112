/** Modules of the runtime that most brokers never use. Each takes about 0.3 MiB once it is loaded. */

export const zlib = () => globalThis.process.getBuiltinModule("node:zlib");

export const nodeTls = () => globalThis.process.getBuiltinModule("node:tls");
