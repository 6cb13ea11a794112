/** Modules of the runtime that most brokers never use, and that take memory in each thread that loads them. */

let loadedZlib: typeof import("node:zlib") | undefined;
let loadedTls: typeof import("node:tls") | undefined;

export const zlib = () => loadedZlib ??= globalThis.process.getBuiltinModule("node:zlib");

export const nodeTls = () => loadedTls ??= globalThis.process.getBuiltinModule("node:tls");
