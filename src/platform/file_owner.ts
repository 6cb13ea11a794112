/** Gives the files that root makes to the user who runs the broker, who could not open them otherwise. */
import { existsSync, lchownSync } from "node:fs";
import { dirname } from "node:path/posix";

/**
 * Gives `path` the owner and group of `model`, if this process is root's. It follows no link at
 * `path`, because the folder's owner could have put one there.
 * @throws the operating system's error
 */
export function demandOwner(path: string, model = dirname(path)): void {
  if (Deno.uid() !== 0) return;
  const now = Deno.lstatSync(path);
  const { uid, gid } = Deno.statSync(model);
  if (now.uid !== uid || now.gid !== gid) lchownSync(path, uid!, gid!);
}

/**
 * Like `demandOwner`, but leaves the owner where even root may not change it, as on NFS or in some
 * containers. A command reports that with `ownerWarning`.
 */
export function inheritOwner(path: string, model?: string): void {
  try {
    demandOwner(path, model);
  } catch (error) {
    if (!["EPERM", "EINVAL", "ENOTSUP", "ENOSYS"].includes(Object(error).code)) throw error;
  }
}

/** Returns a sentence if root could not give `path` the owner of its folder. */
export function ownerWarning(path: string): string | undefined {
  if (Deno.uid() !== 0) return undefined;
  const { uid } = Deno.statSync(dirname(path));
  if (Deno.statSync(path).uid === uid) return undefined;
  return `${path} cannot be given the owner of its folder; let the broker's user (${uid}) own it`;
}

/**
 * Makes a folder and its missing parents, each with the owner of the folder above it.
 * @throws the operating system's error, also if the folder exists
 */
export function makeOwnedFolder(path: string, mode = 0o700): void {
  if (!existsSync(dirname(path))) makeOwnedFolder(dirname(path), mode);
  Deno.mkdirSync(path, { mode });
  inheritOwner(path);
}
