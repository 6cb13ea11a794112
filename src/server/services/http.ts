/** Starts, reloads and stops the HTTP listeners for applications. */
import { refusedHandshake } from "../../broker/refusals/refusing.ts";
import type { Configuration, HttpConfiguration } from "../../config/configuration.ts";
import { HttpLogins } from "../../http/logins.ts";
import { ApplicationRouter } from "../../http/router.ts";
import { APPLICATION_ROUTES } from "../../http/routes.ts";
import { type Admission, ConnectRate } from "../../listeners/admission.ts";
import { type AdmittedHttpSocket, HttpListener } from "../../listeners/http/listener.ts";
import type { Listener } from "../../listeners/listener.ts";
import type { Family } from "../../platform/exposition.ts";
import { memory, NO_MEMORY } from "../../platform/memory/account.ts";
import type { Timers } from "../../platform/time/timers.ts";
import type { Identities } from "../identities.ts";
import type { PreparedReload } from "../../config/prepared_reload.ts";
import { renewCertificates } from "./certificates.ts";
import type { Scrape } from "../../operations/stats.ts";
import type { HttpCore } from "../../http/core.ts";

/** How long the requests in progress have to be answered when the broker stops. */
const GOODBYE_MS = 2_000;

/** The name under which memory statistics count HTTP connections, and the estimate for one. */
const HOLDER = "http_connections";
const CONNECTION_BYTES = 8_000;

const TOO_MANY = "the broker has as many connections as limits.max_connections allows";

export class HttpService {
  readonly sockets: readonly Listener[];
  readonly #listeners: readonly HttpListener[];
  #router: ApplicationRouter | undefined;

  /** @throws Error that names the listener, the configuration key and the file */
  constructor(private configuration: HttpConfiguration, private readonly identities: Identities) {
    this.#listeners = configuration.listeners.map((listener) => new HttpListener(listener));
    this.sockets = this.#listeners.map(({ socket }) => socket);
  }

  get #open(): number {
    return this.#listeners.reduce((sum, listener) => sum + listener.open, 0);
  }

  serve(broker: HttpCore, admission: Admission): void {
    const { context } = broker;
    const { clock, timers, log, limits } = context;
    const logins = new HttpLogins(broker, this.identities, () => this.configuration.allowedHosts);
    const origins = () => this.configuration.allowedOrigins;
    this.#router = new ApplicationRouter(APPLICATION_ROUTES, broker, logins, origins);
    memory.add({
      name: HOLDER,
      measure: (report) => report(this.#open * CONNECTION_BYTES, "broker", "http"),
    });
    // An HTTP client connects again when it has a request, so any new client may take its slot.
    admission.makeRoom = () => this.#listeners.some((listener) => listener.closeUnused());
    for (const listener of this.#listeners) {
      const { name } = listener.configuration;
      listener.accept({
        clock,
        timers,
        log,
        staysOpenAfterBody: true,
        limitsBodyMemory: true,
        handshakeMs: limits.connectTimeoutMs,
        firstRequestMs: limits.connectTimeoutMs,
        rate: new ConnectRate(limits.maxConnectRate, clock),
        onRefused: (code, address, reason) => refusedHandshake(context, address, { code, reason }),
        admit: () => this.#admit(listener.socket, admission),
        failed: (error) =>
          log.error("an HTTP request failed on an internal error", { listener: name, error }),
      });
      log.info("listening for HTTP", { listener: name, address: listener.socket.address });
    }
  }

  /**
   * Counts a new socket against `limits.max_connections`. At that limit, an HTTP connection without
   * a request makes room. If there is none, the new socket gets one refusal and is closed.
   */
  #admit(listener: Listener, admission: Admission): AdmittedHttpSocket | undefined {
    const place = admission.enter();
    if (place === undefined) return undefined;
    place.stopWaiting();
    const hasMemory = memory.admitsReceiver(HOLDER, CONNECTION_BYTES, "broker", "http");
    const busy = !place.hasSlot ? TOO_MANY : hasMemory ? undefined : NO_MEMORY;
    return {
      refused: busy !== undefined,
      answer: (request, peer) => this.#router!.answer(request, { listener, peer }, busy),
      closed: () => place.leave(),
    };
  }

  /** @throws Error that names the listener, the configuration key and the file */
  reread({ http }: Configuration): PreparedReload {
    const certificates = renewCertificates("certificate of an HTTP listener", this.sockets);
    return {
      apply: () => {
        certificates.apply();
        const { allowedOrigins, allowedHosts } = http ?? this.configuration;
        this.configuration = { ...this.configuration, allowedOrigins, allowedHosts };
      },
      report: certificates.report,
    };
  }

  get families(): readonly Family<Scrape>[] {
    return [{
      name: "saguin_http_connections",
      type: "gauge",
      labels: [],
      help: "Open connections of the HTTP listeners for applications.",
      samples: (_scrape, add) => add(this.#open),
    }, {
      name: "saguin_http_requests_total",
      type: "counter",
      labels: ["route", "status"],
      help: "Requests that the HTTP listeners for applications answered, by route and status.",
      samples: (_scrape, add) => {
        for (const [route, statuses] of this.#router?.answered ?? []) {
          for (const [status, count] of statuses) add(count, route, `${status}`);
        }
      },
    }];
  }

  /** Answers the requests in progress and closes every connection. Storage must still be open. */
  async drain(timers: Timers): Promise<void> {
    await Promise.all(this.#listeners.map((listener) => listener.drain(GOODBYE_MS, timers)));
  }

  stop(): void {
    for (const listener of this.#listeners) listener.stop();
  }
}
