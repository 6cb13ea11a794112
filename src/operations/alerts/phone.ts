/** Keeps the one topic of ntfy that the page offers. Whoever knows that topic can read it. */
import type { Context } from "../../broker/context.ts";
import type { Block, Settings } from "../../config/settings.ts";
import { errorText } from "../../platform/log/log.ts";
import { type Provider, StorageFailure } from "../../storage/contract.ts";
import { PHONE_TOPIC } from "../../storage/notes/broker_kinds.ts";
import { NoteStore } from "../../storage/notes/store.ts";
import type { PhoneOffer } from "./answers.ts";

const NOTE = "phone";

/** Nobody can guess 80 bits through a server, and a user can still type them on a phone. */
const RANDOM_BYTES = 10;

/** A webhook's URL is a secret, so its topic is shown only if saguin has made it up. */
const OWN_PATH = /^\/(saguin-[\da-z]{8,57})$/;

/** A server of the user's own is known by its name, or by ntfy's parameter for templates. */
function ntfyUrlOf(bridge: Block): URL | undefined {
  const url = URL.parse(bridge.text("peer") ?? "");
  if (url === null || !url.protocol.startsWith("http")) return undefined;
  return /\bntfy\b/.test(url.hostname) || url.searchParams.has("tpl") ? url : undefined;
}

function freeName(bridges: readonly Block[]): string {
  let free = "phone";
  for (let i = 2; bridges.some(({ name }) => name === free); i++) free = `phone_${i}`;
  return free;
}

export class PhoneTopic {
  readonly #notes: NoteStore<string>;
  #topic: string | undefined;
  #isStored = false;
  /** Requests that come at once share it, and so get the same topic. */
  #keeping: Promise<void> | undefined;

  constructor(private readonly context: Context, provider: Provider) {
    this.#notes = new NoteStore(provider, PHONE_TOPIC);
  }

  /**
   * A phone listens where the configuration already posts, so that outranks the stored topic.
   * @param receivers the names of the bridges that take alerts
   */
  async offer(
    settings: Settings,
    receivers: readonly string[],
    maySave: boolean,
  ): Promise<PhoneOffer> {
    const bridges = settings.list("bridges");
    const blank = { topic: null, free_name: freeName(bridges) };
    const toNtfy = bridges.filter(ntfyUrlOf);
    const bridge = toNtfy.find(({ name }) => receivers.includes(name)) ?? toNtfy.at(0);
    if (bridge !== undefined) {
      const { hostname, pathname } = ntfyUrlOf(bridge)!;
      return {
        ...blank,
        topic: maySave && OWN_PATH.exec(pathname)?.[1] || null,
        configured: { name: maySave ? bridge.name : null, is_public: hostname === "ntfy.sh" },
      };
    }
    if (!maySave) return blank;
    if (!this.#isStored) {
      await (this.#keeping ??= this.#keep().finally(() => this.#keeping = undefined));
    }
    return { ...blank, topic: this.#topic ?? null, is_stored: this.#isStored };
  }

  /** A failed read makes up no topic, since storage may have one. The next request tries again. */
  async #keep(): Promise<void> {
    const { ids, clock, log } = this.context;
    try {
      const stored = await this.#notes.read(NOTE);
      this.#topic = stored ?? this.#topic ?? `saguin-${ids.token(RANDOM_BYTES)}`;
      if (stored === undefined) await this.#notes.writeWithReserve(NOTE, this.#topic, clock.wall());
      this.#isStored = true;
    } catch (error) {
      if (!(error instanceof StorageFailure)) throw error;
      log.warn("cannot keep the topic for a phone", { error: errorText(error) });
    }
  }
}
