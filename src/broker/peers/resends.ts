/**
 * Recognises the records that another saguin's bridge sends again, because their acknowledgements or its
 * own position were lost. Each sender has its own fingerprints, which no other's traffic displaces. A
 * message that comes by two routes is left to `Relays`.
 */
import { invariant } from "../../platform/invariant.ts";
import { errorText, type Log } from "../../platform/log/log.ts";
import type { Provider } from "../../storage/contract.ts";
import type { OptionalSpace } from "../publishing/optional_space.ts";
import type { ClientLink } from "../session/link.ts";
import type { Session } from "../session/session.ts";
import type { ConnectedSenders } from "./connected_senders.ts";
import { FingerprintStore, type SenderFingerprints } from "./fingerprint_store.ts";
import { fingerprintOf } from "./fingerprints.ts";
import { senderOf } from "./progress_format.ts";
import type { ProgressStore } from "./progress_store.ts";
import { receiptKey, type RelayedRequest } from "./relays.ts";

const FEWEST_OF_SENDER = 512;
const MOST_OF_SENDER = 4_096;

export class Resends {
  /** The first is for memory providers, and for the messages that are stored nowhere. */
  readonly #stores: readonly FingerprintStore[];

  constructor(
    databases: readonly ProgressStore[],
    roomIn: (provider: Provider) => OptionalSpace,
    private readonly senders: ConnectedSenders,
    log: Log,
  ) {
    const failed = (error: unknown) =>
      log.warn("a bridge cannot check for repeated messages", { error: errorText(error) });
    this.#stores = [undefined, ...databases]
      .map((each) => new FingerprintStore(each && roomIn(each.provider), each, failed));
  }

  get bytes(): number {
    return this.#stores.reduce((sum, { bytes }) => sum + bytes, 0);
  }

  async start(): Promise<void> {
    await Promise.all(this.#stores.map((store) => store.open()));
  }

  /** Returns a function that finds the fingerprints of a sender in a database, once it has any. */
  finder(provider: Provider, sender: string): () => SenderFingerprints | undefined {
    const store = this.#stores.find(({ room }) => room?.provider === provider)!;
    return () => store.get(sender);
  }

  connected(session: Session, link: ClientLink): void {
    const { clientId, outbox } = session;
    const sender = this.senders.getOrAdd(clientId);
    sender.fingerprints?.close();
    // A bridge has one `receive_maximum` for both directions.
    const window = outbox.window.receiveMaximum;
    sender.fingerprints = new SenderLink(this.#stores, senderOf(session), link, window);
  }

  /** Returns undefined for a message that is never sent again, or that has no id. */
  arrived(clientId: string, request: RelayedRequest): Resendable | undefined {
    const sender = this.senders.get(clientId)?.fingerprints;
    const key = sender && receiptKey(request);
    if (sender === undefined || key === undefined) return undefined;
    const { record, receivedMs } = request.arrival!;
    sender.streams = record?.stream.count ?? sender.streams;
    // A rule that begins anew or has moved back sends on purpose, perhaps what was erased here.
    const isReplay = record?.wasConfirmed === true;
    return new Resendable(sender, `${record?.place ?? receivedMs} ${key}`, isReplay);
  }
}

/** The fingerprints of one sender, as one of its connections uses them. */
export class SenderLink {
  /** One for each store that has had a record of the sender. */
  readonly homes: SenderFingerprints[];
  streams = 0;
  isClosed = false;

  constructor(
    private readonly stores: readonly FingerprintStore[],
    private readonly name: string,
    readonly link: ClientLink,
    private readonly window: number,
  ) {
    this.homes = stores.flatMap((store) => store.returned(name) ?? []);
  }

  homeIn(provider: Provider | undefined): SenderFingerprints | undefined {
    const store = this.stores.find(({ room }) => room?.provider === provider) ?? this.stores[0];
    let home = this.homes.find((each) => each.store === store);
    if (home === undefined) {
      home = store.admit(this.name);
      if (home === undefined) return undefined;
      this.homes.push(home);
    }
    // A crash repeats a window of each stream. One more is for the sender's buffers and values.
    const needed = this.window * (Math.max(1, this.streams) + 1);
    home.most = Math.max(home.most, FEWEST_OF_SENDER, Math.min(MOST_OF_SENDER, needed));
    return home;
  }

  close(): void {
    this.isClosed = true;
    for (const home of this.homes) {
      if (!home.isStored) home.save();
      home.store.left(home);
    }
  }
}

/** One record, from its arrival to its answer. */
export class Resendable {
  /** Set if one write stores all of the record, so that the same commit may store the fingerprint. */
  onlyHome: SenderFingerprints | undefined;
  #homes: readonly SenderFingerprints[] = [];
  /** The fingerprint that a commit has added before the answer. */
  #added: string | undefined;
  #isAnswered = false;

  constructor(
    private readonly sender: SenderLink,
    private readonly identity: string,
    private readonly isReplay: boolean,
  ) {}

  /** True if an earlier connection has brought the record, and no store has lost it since. */
  get isKnown(): boolean {
    if (this.isReplay) return false;
    let found = 0;
    let needed = 1;
    for (const { kept, store } of this.sender.homes) {
      const stores = kept.hasEarlier ? kept.storesOf(store.hashOf(this.identity)) : undefined;
      if (stores === undefined) continue;
      found++;
      needed = Math.max(needed, stores);
    }
    return found >= needed;
  }

  /**
   * Also submits the fingerprints that are due, so that they share the commit of the record.
   * @param isAtomic false if a provider stores the record in several writes
   */
  goesTo(providers: readonly Provider[], isAtomic: boolean): void {
    invariant(!this.#isAnswered, "a record's providers are chosen before its answer");
    const homes: SenderFingerprints[] = [];
    for (const provider of providers.length > 0 ? providers : [undefined]) {
      const home = this.sender.homeIn(provider);
      if (home === undefined) return;
      if (!homes.includes(home)) homes.push(home);
    }
    for (const home of homes) home.saveIfDue();
    this.#homes = homes;
    if (isAtomic && homes.length === 1) this.onlyHome = homes[0];
  }

  /** Adds the fingerprint to the commit that is being formed. `takeBack` undoes that. */
  addEarly(): void {
    invariant(this.onlyHome !== undefined, "only a record of one write gets its fingerprint early");
    this.onlyHome!.kept.add(this.#added = this.#fingerprintIn(this.onlyHome!));
  }

  takeBack(): void {
    if (this.#added !== undefined) this.onlyHome!.kept.remove(this.#added);
    this.#added = undefined;
  }

  answered(accepted: boolean): void {
    this.#isAnswered = true;
    if (!accepted) return this.takeBack();
    if (this.#added !== undefined) return;
    for (const home of this.#homes) {
      home.kept.add(this.#fingerprintIn(home));
      home.isStored = false;
      if (this.sender.isClosed) home.save();
    }
  }

  #fingerprintIn({ store }: SenderFingerprints): string {
    return fingerprintOf(store.hashOf(this.identity), this.#homes.length);
  }
}
