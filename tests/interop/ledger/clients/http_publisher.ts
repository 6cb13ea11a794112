/**
 * Publishes with one request for each message, and repeats a request that got no answer. Several
 * requests are under way at once, but only one for each topic, because only that keeps its order.
 */
import type { Message } from "../ledger.ts";
import type { Run } from "../run.ts";
import { type Publisher, TurnedAway } from "./client.ts";
import { HttpClient, overLink, type Requests } from "./http_client.ts";

const REQUESTS_AT_ONCE = 4;
/** The statuses of a denied publish, and of a broker that has no room or cannot store. */
const REFUSALS = [403, 429, 503, 507];

export interface HttpPublisherOptions {
  readonly name: string;
  readonly user?: string;
  /** It uses EMQX's route. */
  readonly emqx?: boolean;
}

export class HttpPublisher extends HttpClient implements Publisher {
  /** Oldest first. A message stays here until it has its answer. */
  readonly #unanswered = new Set<Message>();
  readonly #underWay = new Set<Promise<void>>();
  #sendWaiting = () => {};

  constructor(run: Run, private readonly options: HttpPublisherOptions) {
    super(run, options.name, options.user);
  }

  get unfinished(): number {
    return this.#unanswered.size;
  }

  publish(message: Message): void {
    this.#unanswered.add(message);
    this.#sendWaiting();
  }

  /** It waits for its answers, because the broker does not count it among its connected clients. */
  override async leave(): Promise<void> {
    this.#sendWaiting = () => {};
    if (this.run.ledger.violations.length === 0) await Promise.allSettled(this.#underWay);
    await super.leave();
  }

  protected override async serve(requests: Requests): Promise<void> {
    // Any answer but that of a standby shows that the listener is there.
    const probe = await requests.fetch("/");
    await overLink(probe.text());
    if (probe.status === 503) throw new TurnedAway("status 503");
    if (!this.isCurrent(requests)) return;
    this.online = true;
    const { promise: broken, reject } = Promise.withResolvers<void>();
    const busy = new Set<Message["stream"]>();
    this.#sendWaiting = () => {
      for (const message of this.#unanswered) {
        if (!this.isCurrent(requests) || busy.size === REQUESTS_AT_ONCE) return;
        if (busy.has(message.stream)) continue;
        busy.add(message.stream);
        const request = this.#send(requests, message).then(() => {
          busy.delete(message.stream);
          this.#sendWaiting();
        }, reject).finally(() => this.#underWay.delete(request));
        this.#underWay.add(request);
      }
    };
    this.#sendWaiting();
    await broken;
  }

  async #send(requests: Requests, message: Message): Promise<void> {
    const { ledger } = this.run;
    const { stream: { topic, qos, area: { retain = false } }, payload } = message;
    message.mayBeOvertaken ||= message.sends > 0 && ledger.refusing;
    ledger.sent(message);
    // Nothing is promised at QoS 0, so such a message is sent only once.
    if (qos === 0) this.#unanswered.delete(message);
    const response = this.options.emqx
      ? await requests.fetch("/api/v5/publish", {
        method: "POST",
        headers: { "content-type": "application/json" },
        body: JSON.stringify({ topic, payload, qos, retain }),
      })
      : await requests.fetch(`/v1/topics/${topic}?qos=${qos}&retain=${retain}`, {
        method: "POST",
        body: payload,
      });
    const answer = `status ${response.status} ${await overLink(response.text())}`;
    if (!this.isCurrent(requests)) return;
    if (!response.ok && !REFUSALS.includes(response.status)) {
      ledger.fail(`${this.name} got status ${response.status}`, message);
    }
    if (qos === 0) return ledger.note(message, answer);
    ledger.answered(message, response.ok, answer);
    message.finished = true;
    this.#unanswered.delete(message);
  }
}
