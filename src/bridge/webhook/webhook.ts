import { createHash } from "node:crypto";
import { setImmediate as nextTurn } from "node:timers/promises";
import { isWithdrawnCertificate } from "../../broker/sparkplug_sender.ts";
import type { BridgeConfiguration } from "../../config/resolve/bridges.ts";
import type { WebhookConfiguration } from "../../config/resolve/webhooks.ts";
import { ageOf, toMilliseconds } from "../../platform/time/clock.ts";
import type { Provider } from "../../storage/contract.ts";
import { BRIDGE_NOTES } from "../../storage/notes/rows.ts";
import { VALUES_RECEIVER } from "../../storage/notes/bridge_kinds.ts";
import { BridgeBase } from "../base.ts";
import { Note } from "../notes.ts";
import type { TopicBackoff } from "../outbound/parking.ts";
import { PublishRate } from "../outbound/publish_rate.ts";
import type { OutboundRule } from "../outbound/rule.ts";
import type { AddedAt } from "../outbound/sources.ts";
import { Retry } from "../retry.ts";
import { BacklogTrend } from "./backlog.ts";
import { WebhookBatches } from "./batches.ts";
import { ExistingValues } from "./existing_values.ts";
import { explanationOf, type WebhookOutcome } from "./outcome.ts";
import { WebhookReceiver } from "./receiver.ts";
import type { WebhookContent } from "./record.ts";
import { Slowdown } from "./slowdown.ts";
import { coalesced } from "../../platform/async/coalesced.ts";
import type { BridgeCore } from "../core.ts";

/** After a time-out, the next try gets as long as its body needs at this speed, in addition. */
const SLOWEST_BYTES_PER_MS = 1;
/** A receiver that fails now and then is logged at most this often. */
const SAID_EVERY_MS = 60_000;
const MOST_REASONS = 8;
const INTERRUPTED = "the receiver had not answered when an operator skipped the record";
/** After so many crashes or time-outs in a row, the webhook looks for a record that causes them. */
const SUSPECT_AFTER = 5;
/** A 503 that comes sooner is no time limit of the receiver's. */
const SLOW_503_MS = 200;
/** The batch shrinks when slow answers of 503 in a row have taken this long together. */
const GIVEN_UP_MS = 1_000;

/**
 * A bridge that posts its records to an HTTP receiver, one request at a time. HTTP has no lasting
 * link, so a webhook counts as connected unless its last request has failed. Until it has something
 * to send, it finds out whether it can connect.
 */
export class Webhook extends BridgeBase {
  readonly outbox: WebhookBatches;
  readonly retry: Retry;
  readonly #receiver: WebhookReceiver;
  readonly #rate: PublishRate;
  readonly #slowdown = new Slowdown(this.deps.settings.retryMaxMs);
  readonly #backlog = new BacklogTrend();
  /** The reasons of failures that have been logged since `#saidAt`. */
  readonly #said = new Set<string>();
  #saidAt = -Infinity;
  #saidDown = false;
  #started = false;
  /** Sends in the next turn of the event loop, so that the records of one commit share a batch. */
  readonly #plan = coalesced(setImmediate, () => this.#send());
  #posting = false;
  #request: { readonly end: AbortController; readonly ended: Promise<void> } | undefined;
  #hasPosted = false;
  #timedOut = false;
  #slow503Ms = 0;
  /** The number of requests that have crashed or timed out since the last clear answer. */
  #crashes = 0;
  /** The ACL under which the topics that wait for it were last tried. */
  #acl = this.broker.access.acl;

  constructor(
    settings: BridgeConfiguration,
    webhook: WebhookConfiguration,
    broker: BridgeCore,
    home: Provider,
  ) {
    super(settings, broker, home);
    const { deps, deps: { context } } = this;
    const { localUser, name, maxPublishRate } = settings;
    deps.perTopic = Infinity;
    deps.unsent.denied = 0;
    if (localUser !== undefined) {
      const access = broker.access.client(localUser, name);
      // A consumer of a channel, too, waits at a record unless the ACL narrows wide filters.
      deps.rightTo = (topic, clientId) => {
        if (isWithdrawnCertificate(context, { topic, clientId })) return "skip";
        const channel = broker.routes.holder(topic)?.name;
        if (access.rules.mayRead(topic, channel)) return "send";
        broker.access.refusedRead(access.rules, topic, channel);
        return access.rules.narrows || broker.routes.isCertificate(topic) ? "skip" : "wait";
      };
    }
    this.outbox = new WebhookBatches(deps, webhook, () => this.#plan());
    this.outbox.parking.interrupt = (backoff) => this.#interrupt(backoff);
    this.retry = new Retry(settings, context.timers, () => this.#plan());
    this.#receiver = new WebhookReceiver(deps, webhook);
    this.#rate = new PublishRate(maxPublishRate ?? Infinity, context, () => this.#plan());
  }

  override get protocol(): "http" | undefined {
    return this.deps.connected ? "http" : undefined;
  }

  override async open(addedAt: AddedAt): Promise<void> {
    await super.open(addedAt);
    const { sendExistingValues, webhook, localUser } = this.deps.settings;
    if (!sendExistingValues) return;
    const receiver = createHash("sha256").update(`${webhook!.url} ${localUser}`).digest("hex");
    for (const rule of this.rules) {
      const note = this.#valuesNote(rule);
      if (await note.read() === receiver) continue;
      const lane = this.outbox.lane(rule.filter, true);
      rule.sources.push(new ExistingValues(rule, this.broker, note, receiver, lane));
    }
  }

  /** If the webhook is added again, it has missed the changes in between. */
  override async removed(): Promise<void> {
    for (const rule of this.deps.settings.sendExistingValues ? this.rules : []) {
      await rule.guarded(BRIDGE_NOTES, () => this.#valuesNote(rule).write(""));
    }
  }

  #valuesNote({ reader }: OutboundRule): Note<string> {
    return new Note(this.home, VALUES_RECEIVER, reader, "values", "receiver");
  }

  override get isRateLimited(): boolean {
    return this.#slowdown.lasts(this.deps.context.clock.monotonic());
  }

  override get isFallingBehind(): boolean {
    return this.#backlog.isBehind;
  }

  override reloaded(): void {
    this.#receiver.forgetSecrets();
    if (!this.deps.gone) return;
    this.deps.gone = false;
    this.#plan();
  }

  protected override begin(): void {
    this.#started = true;
    this.#plan();
  }

  protected override tick(): void {
    super.tick();
    this.#followBacklog();
    if (this.#acl === this.broker.access.acl) return;
    this.#acl = this.broker.access.acl;
    this.outbox.retryUnreadable();
  }

  #followBacklog(): void {
    const { unsent, context: { clock } } = this.deps;
    const sources = this.rules.flatMap(({ sources }) => sources)
      .map((source) => source.unheld ?? source);
    const wall = clock.wall();
    const ages = sources.map(({ since }) => toMilliseconds(ageOf(since || wall, wall)));
    this.#backlog.take({
      records: sources.reduce((sum, { lag }) => sum + lag, 0),
      oldestMs: Math.max(0, ...ages),
      dropped: unsent.keep_full + unsent.live_queue_full + unsent.retention + unsent.expired,
      stalledMs: this.stall.ms,
    }, clock.monotonic());
  }

  protected override get awaitsAnswer(): boolean {
    return this.#posting;
  }

  protected override end(): Promise<void> {
    this.#receiver.close();
    this.outbox.abandon();
    return Promise.resolve();
  }

  /** Gives up the retry of a held record, which would otherwise hang until its time-out. */
  async #interrupt(backoff: TopicBackoff): Promise<void> {
    if (!this.#posting || !this.outbox.retries(backoff)) return;
    this.#request!.end.abort();
    await this.#request!.ended;
    // The record's source ends the try a few microtasks later.
    await nextTurn();
  }

  #send(): void {
    const { deps } = this;
    if (!this.#started || deps.stopped || deps.gone || this.#posting) return;
    // The first record does not wait for the pause between two attempts to connect.
    if (this.retry.waiting && this.#hasPosted) return;
    if (!this.#rate.allows()) return;
    const content = this.outbox.next();
    // If the failed request has been withdrawn, only another record can show that the link is up.
    deps.probing = content === undefined && !deps.connected;
    if (content !== undefined) {
      const end = new AbortController();
      this.#request = { end, ended: this.#post(content, end.signal) };
      return;
    }
    if (deps.connected) return;
    this.outbox.probe();
    this.tick();
    if (!this.#hasPosted && !this.retry.waiting) void this.#tryConnection();
  }

  async #tryConnection(): Promise<void> {
    this.#posting = true;
    const failure = await this.#receiver.tryConnection(this.deps.settings.publishTimeoutMs);
    this.#posting = false;
    if (this.deps.stopped) return;
    if (failure !== undefined) this.#failed(failure);
    else this.#recovered();
    this.#plan();
  }

  async #post(content: WebhookContent, signal: AbortSignal): Promise<void> {
    const { settings: { publishTimeoutMs }, context: { clock } } = this.deps;
    // A held record may have timed out because it is large and the link is slow.
    const mayBeSlow = this.#timedOut || this.outbox.isRetry;
    const slowMs = mayBeSlow ? Math.ceil(content.body.length / SLOWEST_BYTES_PER_MS) : 0;
    if (!this.#hasPosted) this.retry.reset();
    this.#posting = this.#hasPosted = true;
    this.#rate.sent();
    const began = clock.monotonic();
    const outcome = await this.#receiver.post(content, publishTimeoutMs + slowMs, signal);
    const tookMs = clock.monotonic() - began;
    this.#posting = false;
    const { kind, pauseMs } = outcome;
    if (kind === "accepted") this.outbox.accepted(tookMs);
    if (this.deps.stopped) return;
    if (outcome.isRateLimited) {
      const gapMs = this.#slowdown.limited(began);
      if (pauseMs === 0) this.#rate.pause(gapMs);
    }
    if (kind === "accepted") this.#rate.pause(this.#slowdown.accepted(began));
    if (signal.aborted && kind === "failed") {
      this.outbox.refused({ kind: "timed out", reason: INTERRUPTED, pauseMs });
      return this.#plan();
    }
    const isSlow503 = outcome.mayHaveGivenUp && tookMs >= SLOW_503_MS;
    this.#slow503Ms = isSlow503 ? this.#slow503Ms + tookMs : 0;
    if (this.#slow503Ms >= GIVEN_UP_MS) this.outbox.timedOut(tookMs);
    if (kind === "failed" || kind === "gone") return this.#failed(outcome);
    if (kind === "timed out") this.outbox.timedOut(Math.min(tookMs, publishTimeoutMs));
    if (kind === "crashed" || kind === "timed out") return this.#crashed(outcome);
    if (kind !== "accepted") this.outbox.refused(outcome);
    // A receiver that has needed the additional time gets it again.
    this.#timedOut = tookMs > publishTimeoutMs;
    this.#crashes = 0;
    this.retry.reset();
    if (pauseMs > 0) this.retry.failed(pauseMs);
    if (!this.deps.connected) this.#recovered();
    this.#plan();
  }

  /**
   * A receiver that cannot handle one record looks like one that is broken. So the webhook is down
   * and keeps its pauses, but it also narrows down the record, which lets other topics pass it.
   */
  #crashed(outcome: WebhookOutcome): void {
    const { isRetry } = this.outbox;
    // A batch that has timed out becomes smaller anyway.
    const shrinks = outcome.kind === "timed out" && this.outbox.inFlight > 1;
    if (isRetry || ++this.#crashes >= SUSPECT_AFTER && !shrinks) this.outbox.refused(outcome);
    // That a held record fails again says nothing new about the receiver.
    if (isRetry && this.deps.connected && outcome.pauseMs === 0) return this.#plan();
    this.#failed(outcome);
    const { parking } = this.outbox;
    const suspect = parking.backoffs.values().find(({ refusal }) =>
      refusal.reason.startsWith(outcome.reason)
    );
    parking.suspect = suspect;
    if (suspect === undefined) return;
    this.deps.whyDown += `; if the next record of ${suspect.topic} causes that, ` +
      "the action skip-parked skips it";
  }

  #failed(outcome: WebhookOutcome): void {
    const { kind, pauseMs, isLate = false } = outcome;
    const reason = explanationOf(outcome);
    const { deps, deps: { settings, context: { clock } } } = this;
    this.#timedOut ||= isLate;
    if (deps.connected) this.change(false);
    deps.whyDown = reason;
    this.withdrawUnstored("the request failed");
    this.outbox.parking.suspect = undefined;
    if (kind === "gone") {
      deps.gone = this.#saidDown = true;
      return deps.callOperator(reason);
    }
    this.retry.failed(pauseMs);
    if (!this.#saidDown && clock.monotonic() - this.#saidAt >= SAID_EVERY_MS) {
      this.#said.clear();
      this.#saidAt = clock.monotonic();
    }
    if (this.#said.has(outcome.reason) || this.#said.size >= MOST_REASONS) return;
    this.#said.add(outcome.reason);
    this.#saidDown = true;
    deps.warn("a webhook cannot deliver and keeps trying", { peer: settings.peer.text, reason });
  }

  #recovered(): void {
    const { deps } = this;
    const fields = { peer: deps.settings.peer.text, down_ms: this.change(true) };
    if (this.#saidDown) deps.warn("a webhook delivers again", fields);
    this.#saidDown = false;
    deps.whyDown = this.outbox.parking.suspect = undefined;
    this.connections++;
    this.outbox.parking.recovered();
    this.tick();
  }
}
