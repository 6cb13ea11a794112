/** Checks the flags of `--channels` and `--export`. */
import { visible } from "../../platform/text/visible.ts";
import type { Target } from "../../storage/postgresql/client/connection.ts";
import type { Flag } from "../flags.ts";

export interface ChannelsCommand {
  readonly kind: "channels";
  readonly source: string | Target;
  readonly json: boolean;
}

export interface ExportCommand {
  readonly kind: "export";
  readonly source: string | Target;
  readonly channel: string;
  readonly from: string | undefined;
  readonly to: string | undefined;
  readonly filters: readonly string[];
}

type GivenFlags = ReadonlyMap<string, { readonly flag: Flag; readonly value: string | undefined }>;

export function readChannelCommand(
  kind: "channels" | "export",
  given: GivenFlags,
  operands: readonly string[],
  filters: readonly string[],
  sourceOf: (text: string) => string | Target | { readonly refusal: string },
): ChannelsCommand | ExportCommand | { readonly refusal: string } {
  for (const { flag: { name, operands }, value } of given.values()) {
    const values = name === "filter" ? filters : [value];
    if (operands !== "" && values.some((each) => !each || each.startsWith("--"))) {
      return { refusal: `--${name} needs a value; write --${name} ${operands}` };
    }
  }
  if (operands.length > 0) {
    return { refusal: `--${kind} takes nothing more; remove ${visible(operands[0])}` };
  }
  const of = (name: string) => given.get(name)?.value;
  const source = sourceOf(of(kind)!);
  if (typeof source === "object" && "refusal" in source) return source;
  if (kind === "channels") return { kind, source, json: given.has("json") };
  const channel = of("channel");
  if (channel === undefined) {
    return { refusal: "--export needs a channel; add --channel NAME, which --channels lists" };
  }
  return { kind, source, channel, from: of("from"), to: of("to"), filters };
}
