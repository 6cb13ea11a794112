/** A card whose flushes stall, or which turns full or read-only, under a running executable. */
import assert from "node:assert/strict";
import { fileURLToPath } from "node:url";
import { executable, temporaryPlace } from "./broker_process.ts";

export class WornCard {
  readonly #built = temporaryPlace().directory;
  /** LD_PRELOAD cannot name a path with a space, which that of the clone may have. */
  readonly #folder = Deno.makeTempDirSync({ prefix: "saguin-card-" });
  readonly command = [
    "env",
    `LD_PRELOAD=${this.#folder}/card.so`,
    `WORN_CARD=${this.#folder}`,
    executable(),
  ];

  constructor() {
    const source = fileURLToPath(new URL("./worn_card.c", import.meta.url));
    const args = ["-shared", "-fPIC", "-o", `${this.#built}/card.so`, source];
    assert.ok(new Deno.Command("cc", { args, stderr: "inherit" }).outputSync().success);
    Deno.symlinkSync(`${this.#built}/card.so`, `${this.#folder}/card.so`);
  }

  /** Returns the function that ends the state. */
  turn(state: "stalled" | "full" | "read-only"): () => void {
    Deno.writeTextFileSync(`${this.#folder}/${state}`, "");
    return () => Deno.removeSync(`${this.#folder}/${state}`);
  }

  [Symbol.dispose](): void {
    for (const folder of [this.#built, this.#folder]) Deno.removeSync(folder, { recursive: true });
  }
}
