/** A stopped broker's configuration and storage, with the commands that work on its channels. */
import assert from "node:assert/strict";
import {
  type BrokerOptions,
  configurationText,
  temporaryPlace,
} from "../../support/broker_process.ts";
import { outcomeOf } from "../../support/in_process.ts";

export const HOUR = 3_600_000;
export const NOW = Math.floor(Date.now() / 1_000) * 1_000;

/** Makes the default provider one of PostgreSQL if it is a URL. */
export type ProviderChoice = "sqlite" | "memory" | `postgres${string}`;

export type Line = Record<string, unknown>;

export function jsonLines(lines: readonly Line[]): string {
  return lines.map((line) => `${JSON.stringify(line)}\n`).join("");
}

export function parsed(text: string) {
  return text.split("\n").slice(0, -1).map((line) => JSON.parse(line));
}

export function numbered(count: number, more: (n: number) => Line = () => ({})): Line[] {
  return Array.from({ length: count }, (_, n) => ({
    id: "one id for all",
    topic: `log/${n % 50}`,
    time: NOW - HOUR + n,
    payload: `${n}`,
    ...more(n),
  }));
}

export function siteOn(provider: ProviderChoice, channels = "log: {type: append}") {
  const place = temporaryPlace();
  const snapshotDir = `${place.directory}/snapshots`;
  const [file, configuration] = ["lines.jsonl", "saguin.yaml"].map((name) =>
    `${place.directory}/${name}`
  );
  const storage = provider === "sqlite" || provider === "memory"
    ? { provider, snapshotDir }
    : { url: provider };
  const source = provider === "sqlite"
    ? place.database
    : provider === "memory"
    ? snapshotDir
    : provider;
  const text = (options: BrokerOptions) => configurationText(place, { ...storage, ...options });
  const configure = (channels: string, options: BrokerOptions = {}) =>
    Deno.writeTextFileSync(configuration, text({ channels, ...options }));
  configure(channels);
  const importing = (channel: string, content: string | Uint8Array) => {
    Deno.writeFileSync(
      file,
      typeof content === "string" ? new TextEncoder().encode(content) : content,
    );
    return ["--import", file, "--channel", channel, "--config", configuration];
  };
  const succeeding = async (args: string[]) => {
    const { code, stdout, stderr } = await outcomeOf(args);
    assert.equal(code, 0, stderr);
    return stdout;
  };
  return {
    place,
    source,
    text,
    configure,
    importing,
    imports: (channel: string, content: string | Uint8Array, ...flags: string[]) =>
      succeeding([...importing(channel, content), ...flags]),
    exports: (channel: string, ...flags: string[]) =>
      succeeding(["--export", source, "--channel", channel, ...flags]),
    lists: async () => JSON.parse(await succeeding(["--channels", source, "--json"])).channels,
    [Symbol.dispose]: () => Deno.removeSync(place.directory, { recursive: true }),
  };
}
