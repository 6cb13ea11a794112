import { errorText } from "../platform/log/log.ts";

/** A listener cannot bind its address. The cause is the error of the system. */
export class CannotListen extends Error {
  /** The port is taken, or this user may not have it. */
  readonly isAboutPort: boolean;

  constructor(
    listener: { readonly path: string; readonly kind: string },
    where: string,
    cause: unknown,
  ) {
    super(`${listener.path}: cannot listen on ${where}: ${errorText(cause)}${adviceFor(cause)}`, {
      cause,
    });
    this.isAboutPort = listener.kind !== "unix" &&
      (cause instanceof Deno.errors.AddrInUse || cause instanceof Deno.errors.PermissionDenied);
  }
}

function adviceFor(cause: unknown): string {
  if (cause instanceof Deno.errors.AddrInUse) {
    return "; stop what listens there, or write another address";
  }
  return cause instanceof Deno.errors.AddrNotAvailable
    ? "; this machine does not have that address now, so start the broker once it has, " +
      "or write one that it has"
    : "";
}
