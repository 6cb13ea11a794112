/** The sources of settings other than the configuration file: flags and environment variables. */
import { dirname, resolve } from "node:path/posix";
import { fromStartFolder } from "../../platform/start_folder.ts";
import type { Place } from "../yaml/finding.ts";

/** The name of the configuration in messages, when the broker runs without a file. */
export const NO_FILE = "(no configuration file)";

export type Variables = Readonly<Record<string, string>>;

export interface Overrides {
  readonly variables: Variables;
  /** The flag `--port`. `data` is the flag `--data`. */
  readonly port?: string;
  readonly data?: string;
}

export const NO_OVERRIDES: Overrides = { variables: {} };

/**
 * Leaves out empty variables, and the port variables that Kubernetes generates. For example, a
 * Service named `saguin-mqtt` produces `SAGUIN_MQTT_PORT=tcp://10.0.0.1:1883`.
 */
export function variablesOf(environment: Variables): Variables {
  return Object.fromEntries(
    Object.entries(environment).filter(([name, value]) =>
      name.startsWith("SAGUIN_") && value !== "" &&
      !(name.endsWith("_PORT") && /^(tcp|udp|sctp):\/\//.test(value))
    ),
  );
}

/**
 * A path from a configuration file is relative to that file's folder. A path from a flag, an
 * environment variable or a piped configuration is relative to the working directory of the start.
 */
export function absolutePath(path: string, { file, line }: Place): string {
  if (path.startsWith("/")) return path;
  const hasFolder = line > 0 && !isPiped(file);
  return resolve(fromStartFolder(hasFolder ? dirname(file) : "."), path);
}

export function isPiped(file: string): boolean {
  return /^\/(dev\/(stdin$|null$|fd\/)|proc\/\w+\/fd\/)/.test(file);
}
