/**
 * After an upgrade of the Debian package, the service may still run the earlier executable
 * (packaging/debian/preinst). These are the files of that state.
 */
import { existsSync } from "node:fs";
import { ifThere, replaceFile } from "../../platform/files.ts";

export const KEPT_DROP_IN = "/etc/systemd/system/saguin.service.d/zz-kept-version.conf";
export const KEPT_EXECUTABLE = "/usr/libexec/saguin/saguin";
const WAITING_SCOPES = "/usr/libexec/saguin/waiting-scopes.json";

/** Scopes with which the kept executable would not start. The end of the upgrade writes them. */
export interface WaitingScopes {
  /** Without links. */
  readonly file: string;
  readonly user: string;
  readonly routes: string;
}

export function isVersionKept(): boolean {
  return existsSync(KEPT_DROP_IN);
}

export function waitingScopes(): WaitingScopes[] {
  return JSON.parse(ifThere(() => Deno.readTextFileSync(WAITING_SCOPES)) ?? "[]");
}

export function hasWaitingScopes(file: string, user: string): boolean {
  return waitingScopes().some((each) =>
    each.user === user && each.file === Deno.realPathSync(file)
  );
}

/** @param routes undefined to forget those that wait */
export function setWaitingScopes(path: string, user: string, routes: string | undefined): void {
  if (routes === undefined && !hasWaitingScopes(path, user)) return;
  const file = Deno.realPathSync(path);
  const all = waitingScopes().filter((each) => each.user !== user || each.file !== file);
  if (routes !== undefined) all.push({ file, user, routes });
  const bytes = new TextEncoder().encode(JSON.stringify(all));
  // The check reads it as the service's user, whatever root's umask is.
  replaceFile(WAITING_SCOPES, bytes, 0o644, (beside) => Deno.chmodSync(beside, 0o644));
}
