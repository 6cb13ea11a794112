import { createHash, createHmac } from "node:crypto";
import { Buffer } from "node:buffer";
import { unescape } from "node:querystring";
import type { WebhookConfiguration } from "../../config/resolve/webhooks.ts";
import { toMilliseconds } from "../../platform/time/clock.ts";
import { ClosedBeforeAnswer, HttpClient, HttpTimeout } from "../../platform/http/client.ts";
import { errorText } from "../../platform/log/log.ts";
import { openTunnel } from "../client/proxy.ts";
import { currentSecrets, ownCertificateFault, type Secrets } from "../client/secrets.ts";
import type { BridgeContext } from "../context.ts";
import { excerptOf } from "./excerpt.ts";
import { outcomeOf, type WebhookOutcome } from "./outcome.ts";
import type { WebhookContent } from "./record.ts";

/** The files are read again after this time, so that a renewal needs no reload. */
const SECRETS_MS = 60_000;
/** After a request without an answer, a larger body waits for `BODY_AFTER_MS` behind its head. */
const SMALL_BODY_BYTES = 16 * 1024;
const BODY_AFTER_MS = 2_000;

export class WebhookReceiver {
  readonly #url: URL;
  readonly #client: HttpClient;
  #secrets!: Secrets;
  #readAt = -Infinity;
  #wasCutOff = false;

  constructor(
    private readonly deps: BridgeContext,
    private readonly webhook: WebhookConfiguration,
  ) {
    const { settings } = deps;
    const tunnel = (signal: AbortSignal) => openTunnel(settings, this.#secrets, signal);
    this.#url = new URL(webhook.url);
    this.#client = new HttpClient({
      url: this.#url,
      maxConnections: 1,
      tls: () => this.#secrets,
      connect: settings.proxy === undefined ? undefined : tunnel,
    });
  }

  /** The promise never rejects. */
  async post(
    content: WebhookContent,
    timeoutMs: number,
    signal: AbortSignal,
  ): Promise<WebhookOutcome> {
    const now = () => toMilliseconds(this.deps.context.clock.wall());
    const pauses = this.#wasCutOff;
    this.#wasCutOff = false;
    let outcome: WebhookOutcome;
    let isSent = false;
    try {
      const secrets = await this.#currentSecrets();
      const credentials = {
        ...this.#login(secrets),
        ...this.webhook.headers,
        ...signatureHeaders(content, secrets.signingKeys, now()),
      };
      const headers = { ...content.headers, ...credentials };
      const { body } = content;
      // The receiver may have answered 413 and hung up, which only a pause lets this side hear.
      const bodyAfterMs = pauses && body.length > SMALL_BODY_BYTES ? BODY_AFTER_MS : 0;
      const answer = await this.#client.request({
        method: "POST",
        headers,
        body,
        bodyAfterMs,
        timeoutMs: timeoutMs + bodyAfterMs,
        ignoresBody: true,
        signal,
        sending: () => isSent = true,
      });
      outcome = outcomeOf(answer, this.webhook.format === "batch", now());
      if (outcome.kind !== "accepted") {
        const hidden = [...Object.values(credentials), new TextDecoder().decode(secrets.password)];
        outcome = { ...outcome, excerpt: excerptOf(answer.body, this.#url, hidden) };
      }
    } catch (error) {
      // Every other try has no pause, because some receivers hang up on a client that is silent.
      this.#wasCutOff = !pauses;
      outcome = this.#failure(error);
      // No record is to blame if no connection came about.
      if (outcome.isLate && isSent) outcome = { ...outcome, kind: "timed out" };
    }
    if (outcome.kind !== "accepted") this.forgetSecrets();
    return outcome;
  }

  /** Connects without sending a request, and returns the failure if there is one. */
  async tryConnection(timeoutMs: number): Promise<WebhookOutcome | undefined> {
    try {
      await this.#currentSecrets();
      await this.#client.tryConnection(timeoutMs);
    } catch (error) {
      this.forgetSecrets();
      return { ...this.#failure(error), kind: "failed" };
    }
  }

  #failure(error: unknown): WebhookOutcome {
    const nowMs = toMilliseconds(this.deps.context.clock.wall());
    const expired = this.#secrets && ownCertificateFault(this.#secrets, nowMs);
    const reason = errorText(error) + (expired ? `; ${expired}` : "");
    if (error instanceof ClosedBeforeAnswer) return { kind: "crashed", reason, pauseMs: 0 };
    return { kind: "failed", reason, pauseMs: 0, isLate: error instanceof HttpTimeout };
  }

  forgetSecrets(): void {
    this.#readAt = -Infinity;
  }

  close(): void {
    this.#client.close();
  }

  /** @throws Error if a file is unusable, so that no request leaves without its signature */
  async #currentSecrets(): Promise<Secrets> {
    const now = this.deps.context.clock.monotonic();
    if (now - this.#readAt < SECRETS_MS) return this.#secrets;
    this.#secrets = await currentSecrets(this.deps.settings);
    this.#readAt = now;
    return this.#secrets;
  }

  #login({ password: inFile }: Secrets): { authorization?: string } {
    const { username, password } = this.#url;
    const { user } = this.deps.settings;
    if (user === undefined && username + password === "") return {};
    const login = user === undefined
      ? unescape(`${username}:${password}`)
      : `${user}:${new TextDecoder().decode(inFile)}`;
    return { authorization: `Basic ${Buffer.from(login).toString("base64")}` };
  }
}

/**
 * Returns the headers of the Standard Webhooks specification.
 *
 * The id is a digest of the content. It is therefore the same on every try without being stored,
 * and a batch that is split or made up differently after a restart gets another id.
 * @param keys one signature is made with each, so that a receiver can change its secret at any time
 */
function signatureHeaders(
  { body, headers }: WebhookContent,
  keys: readonly Uint8Array[],
  nowMs: number,
): Record<string, string> {
  const digest = createHash("sha256").update(JSON.stringify(headers)).update(body).digest("hex");
  const id = `msg_${digest.slice(0, 40)}`;
  const timestamp = String(Math.floor(nowMs / 1_000));
  const signatures = keys.map((key) =>
    `v1,${createHmac("sha256", key).update(`${id}.${timestamp}.`).update(body).digest("base64")}`
  );
  return {
    "webhook-id": id,
    "webhook-timestamp": timestamp,
    ...keys.length > 0 && { "webhook-signature": signatures.join(" ") },
  };
}
