import { existsSync } from "node:fs";

/** Docker and Podman put these files into every container. */
const MARKS = ["/.dockerenv", "/run/.containerenv"];

/**
 * Podman, LXC and systemd-nspawn set the first, and Kubernetes sets the second. The broker sees them
 * only because `packaging/run_flags` names them.
 */
const VARIABLES = ["container", "KUBERNETES_SERVICE_HOST"];

export function isInContainer(): boolean {
  return Deno.pid === 1 || VARIABLES.some((name) => Deno.env.has(name)) || MARKS.some(existsSync);
}
