import { type Target, TARGETS } from "./targets.ts";

/** Returns the image's recipe. A builder that names no architecture gets that of `machine`. */
export function containerfileOn(machine: Target["arch"]): string {
  const { debian } = TARGETS.find(({ os, arch }) => os === "linux" && arch === machine)!;
  return Deno.readTextFileSync(new URL("oci/Containerfile", import.meta.url))
    .replace("${TARGETARCH:-amd64}", `\${TARGETARCH:-${debian}}`);
}
