/**
 * Fetches the issuer's key set and keeps it in storage. The keys stay in use, however old they are,
 * until the server gives a good answer without them.
 */
import { createHash } from "node:crypto";
import type { SourceContext } from "../source.ts";
import { HttpClient } from "../../platform/http/client.ts";
import { errorText } from "../../platform/log/log.ts";
import type { Timer } from "../../platform/time/timers.ts";
import type { ClientTls } from "../../platform/tls/client_files.ts";
import type { Provider } from "../../storage/contract.ts";
import { TOKEN_KEYS } from "../../storage/notes/broker_kinds.ts";
import { NoteStore } from "../../storage/notes/store.ts";
import {
  keysOfSet,
  logSkippedKey,
  NOT_FOR_SIGNATURES,
  readKeySet,
  setOfKeys,
  type SkippedKey,
  type TokenKey,
} from "./keys.ts";

/** The topic of the one stored key set. The note says which address it came from. */
const NOTE = "jwks";
/** The deadline of a request. It is below the time that a client has for its login. */
const TIMEOUT_MS = 5_000;
const MOST_ANSWER_BYTES = 1024 * 1024;
/** The least time between two requests that tokens with an unknown key cause. */
const ASK_AGAIN_MS = 10_000;
/** After a failure the next request comes after the first delay, which doubles up to the second. */
const FIRST_RETRY_MS = 1_000;
const LAST_RETRY_MS = 60_000;

interface KeyServerSettings {
  readonly refreshMs: number;
  readonly tls: ClientTls;
}

interface KeyServerHost extends Pick<SourceContext, "clock" | "timers" | "log"> {
  readonly provider: Provider;
  /** Called after a key has left the set. */
  keyRemoved(): Promise<void>;
  fetched(outcome: "ok" | "failed"): void;
}

export class KeyServer {
  keys: readonly TokenKey[] = [];
  /** Why the last request failed, or undefined if it did not. */
  failure: string | undefined;
  /** True while the keys in use are not those in storage. */
  unstored = false;
  readonly #client: HttpClient;
  /** A digest of the address, which may have a secret in its query. */
  readonly #origin: string;
  #fetching: Promise<void> | undefined;
  #storing = Promise.resolve();
  #timer: Timer | undefined;
  #retryMs = FIRST_RETRY_MS;
  #askedAt = -Infinity;
  /** The skipped keys of the last answer, which have been logged. */
  #skipped = "[]";
  #closed = false;

  constructor(
    readonly url: string,
    public settings: KeyServerSettings,
    private readonly host: KeyServerHost,
  ) {
    this.#origin = createHash("sha256").update(url).digest("base64url");
    const tls = () => this.settings.tls;
    this.#client = new HttpClient({ url: new URL(url), maxConnections: 1, tls });
  }

  /** The address without its query, for the log. */
  get shownUrl(): string {
    const { origin, pathname } = new URL(this.url);
    return origin + pathname;
  }

  /**
   * Loads the stored keys, if they came from this address.
   * @throws StorageFailure
   */
  async load(): Promise<void> {
    const note = await (await NoteStore.open(this.host.provider, TOKEN_KEYS)).read(NOTE);
    const keys = note?.origin === this.#origin ? keysOfSet(note) : [];
    if (typeof keys !== "string") this.keys = keys;
  }

  /** Requests the keys, unless a request is under way, and resolves when it has ended. It never rejects. */
  refresh(): Promise<void> {
    return this.#fetching ??= this.#fetch().finally(() => this.#fetching = undefined);
  }

  /** True if a token may not cause a request now, because another one just did. */
  get isResting(): boolean {
    return this.#fetching === undefined &&
      this.host.clock.monotonic() - this.#askedAt < ASK_AGAIN_MS;
  }

  /** Requests the keys because of a token that none of them verifies, unless it `isResting`. */
  async lookAgain(): Promise<void> {
    if (this.isResting) return;
    if (this.#fetching === undefined) this.#askedAt = this.host.clock.monotonic();
    await this.refresh();
  }

  async #fetch(): Promise<void> {
    this.#timer?.cancel();
    const answer = await this.#request().catch((error) => errorText(error));
    if (this.#closed) return;
    const failed = typeof answer === "string";
    this.host.fetched(failed ? "failed" : "ok");
    if (failed) this.#failed(answer);
    else await this.#take(answer);
    if (this.#closed) return;
    const { refreshMs } = this.settings;
    const again = failed || this.unstored;
    this.#timer = this.host.timers.after(
      again ? Math.min(this.#retryMs, refreshMs) : refreshMs,
      () => void this.refresh(),
    );
    this.#retryMs = again ? Math.min(2 * this.#retryMs, LAST_RETRY_MS) : FIRST_RETRY_MS;
  }

  async #request(): Promise<readonly TokenKey[] | string> {
    const { status, body } = await this.#client.request({
      method: "GET",
      headers: { accept: "application/json, application/jwk-set+json" },
      timeoutMs: TIMEOUT_MS,
      maxAnswerBytes: MOST_ANSWER_BYTES,
    });
    if (status >= 300 && status < 400) return `status ${status}, and no redirect is followed`;
    if (status !== 200) return `status ${status}`;
    const skipped: SkippedKey[] = [];
    // Issuers such as Keycloak always list a key for encryption, and their users cannot change that.
    const keys = readKeySet(body, (each) => each.why === NOT_FOR_SIGNATURES || skipped.push(each));
    const logged = this.#skipped;
    this.#skipped = JSON.stringify(skipped);
    if (this.#skipped !== logged) {
      for (const each of skipped) logSkippedKey(this.host.log, this.shownUrl, each);
    }
    return typeof keys === "string" ? `the answer ${keys}` : keys;
  }

  #failed(error: string): void {
    if (error !== this.failure) {
      this.host.log.warn("cannot fetch the keys for tokens; the known ones stay in use", {
        url: this.shownUrl,
        keys: this.keys.length,
        error,
      });
    }
    this.failure = error;
  }

  async #take(keys: readonly TokenKey[]): Promise<void> {
    const written = (set: readonly TokenKey[]) =>
      setOfKeys(set).keys.map((key) => JSON.stringify(key)).sort().join();
    const changed = written(keys) !== written(this.keys);
    const removed = this.keys.some((old) => !keys.some(({ digest }) => digest === old.digest));
    const news = changed || this.failure !== undefined;
    this.failure = undefined;
    if (changed) this.keys = keys;
    // An unchanged set is not written again, which spares an SD card.
    if (changed || this.unstored) this.#storing = this.#store();
    await Promise.all([this.#storing, removed && this.host.keyRemoved()]);
    if (news) this.host.log.info("keys for tokens", { url: this.shownUrl, keys: keys.length });
  }

  async #store(): Promise<void> {
    const { provider, clock, log } = this.host;
    const note = { origin: this.#origin, ...setOfKeys(this.keys) };
    try {
      const notes = new NoteStore(provider, TOKEN_KEYS);
      // A provider fills up during an outage, which is when a restart needs the right keys.
      const stored = notes.writeWithReserve(NOTE, note, clock.wall());
      provider.hurry?.();
      await stored;
      await provider.flush?.();
      this.unstored = false;
    } catch (error) {
      this.unstored = true;
      log.error("cannot store the keys for tokens; a restart would use the earlier ones", {
        error: errorText(error),
      });
    }
  }

  close(): void {
    this.#closed = true;
    this.#timer?.cancel();
    this.#client.close();
  }
}
