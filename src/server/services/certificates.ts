/** Renews the listeners' certificates, and reports those that expire or cannot work. */
import type { Context } from "../../broker/context.ts";
import type { Listener, Renewal } from "../../listeners/listener.ts";
import { certificateState } from "../../listeners/tls/files.ts";
import { PairWatch } from "../../listeners/tls/pair_watch.ts";
import { type Problem, warning } from "../../platform/problem.ts";
import type { Family } from "../../platform/exposition.ts";
import { toMilliseconds } from "../../platform/time/clock.ts";
import type { PreparedReload } from "../../config/prepared_reload.ts";
import type { Scrape } from "../../operations/stats.ts";

const CHECK_EVERY_MS = 6 * 3_600_000;

/**
 * Reads the listeners' TLS files again for a reload, without applying them yet.
 * @param message what to log with the expiry of each certificate
 * @throws Error that names the listener, the configuration key and the file
 */
export function renewCertificates(
  message: string,
  listeners: readonly { readonly configuration: { readonly name: string }; renew(): Renewal }[],
): PreparedReload {
  const renewals = listeners.map((each) => [each.configuration.name, each.renew()] as const);
  return {
    apply() {
      for (const [, renewal] of renewals) renewal.apply();
    },
    report(log) {
      for (const [listener, { expires }] of renewals) {
        if (expires !== undefined) log.info(message, { listener, expires: expires.toISOString() });
      }
    },
  };
}

export class CertificateWatch {
  readonly #watches: readonly PairWatch[];

  constructor(
    private readonly listeners: readonly Listener[],
    private readonly context: Pick<Context, "clock" | "timers" | "log">,
  ) {
    this.#watches = listeners.flatMap((each) =>
      each.tls?.watch ? new PairWatch(each, each.tls, context, () => this.warn([each])) : []
    );
  }

  watchFiles(): void {
    for (const watch of this.#watches) watch.start();
  }

  stop(): void {
    for (const watch of this.#watches) watch.stop();
  }

  start(): void {
    if (this.#certificates().length === 0) return;
    this.warn();
    this.context.timers.after(CHECK_EVERY_MS, () => this.start());
  }

  warn(listeners = this.listeners): void {
    const { log } = this.context;
    for (const { listener, expires, state, renewedBy } of this.#certificates(listeners)) {
      const fields = {
        listener,
        expires: expires.toISOString(),
        ...renewedBy && { renew_with: renewedBy },
      };
      if (state === "expired") log.warn("the certificate of a listener has expired", fields);
      if (state === "expiring") log.warn("the certificate of a listener expires soon", fields);
    }
    for (const { configuration: { path }, validity } of listeners) {
      for (const { key, file, says } of validity?.warnings ?? []) {
        const fields = { key: `${path}.tls.${key}`, file, reason: says };
        log.warn("a TLS file of a listener cannot work as written", fields);
      }
    }
  }

  *problems(): Iterable<Problem> {
    yield* this.#expiries();
    for (const { isFailing, listener: { configuration: { path } } } of this.#watches) {
      if (!isFailing) continue;
      const text = `The certificate or key file of ${path} is unusable, so the old pair is still ` +
        "served, and a restart would fail. Correct what the log names";
      // With the listener as its subject, this alert would hide a later one of the expiry.
      yield { ...warning("certificate", "", text), alert: { subject: `${path}.tls` } };
    }
  }

  #expiries(): Problem[] {
    return this.#certificates().filter(({ state }) => state !== "valid").map((
      { listener, expires, state, renewedBy },
    ) => ({
      kind: "certificate",
      severity: state === "expired" ? "critical" : "warning",
      subject: "",
      alert: { subject: listener },
      text: `The certificate of ${listener} ${state === "expired" ? "expired" : "expires"} on ` +
        expires.toISOString().slice(0, 10) + (renewedBy ? `. Renew it with: ${renewedBy}` : ""),
    }));
  }

  get families(): readonly Family<Scrape>[] {
    return [{
      name: "saguin_certificate_expiry_timestamp_seconds",
      type: "gauge",
      labels: ["listener"],
      help: "Unix time at which the certificate of a listener expires.",
      samples: (_scrape, add) => {
        for (const { listener, expires } of this.#certificates()) {
          add(expires.getTime() / 1_000, listener);
        }
      },
    }];
  }

  /**
   * Listeners are identified by their configuration path, because an MQTT and an AMQP listener can
   * have the same name.
   */
  #certificates(listeners = this.listeners) {
    const now = toMilliseconds(this.context.clock.wall());
    return listeners.flatMap(({ configuration: { path }, validity }) =>
      validity === undefined ? [] : [{
        listener: path,
        expires: validity.expires,
        renewedBy: validity.renewedBy,
        state: certificateState(validity, now),
      }]
    );
  }
}
