/**
 * Starts, reloads and stops AMQP in a running broker: its listeners, their credentials and its
 * stored state.
 */
import { Amqp } from "../../amqp/amqp.ts";
import { ListenerLogins } from "../../amqp/connection/access.ts";
import { type DefinitionsFile, parseDefinitions } from "../../amqp/definitions/document.ts";
import { importDefinitions } from "../../amqp/definitions/import.ts";
import { AmqpListener } from "../../amqp/listener.ts";
import type { Broker } from "../../broker/broker.ts";
import type { ReportedAmqpConnection } from "../../broker/presence/connections.ts";
import type { Context } from "../../broker/context.ts";
import type { AmqpConfiguration, Configuration } from "../../config/configuration.ts";
import type { Admission } from "../../listeners/admission.ts";
import type { Listener } from "../../listeners/listener.ts";
import { errorText } from "../../platform/log/log.ts";
import { critical, type Problem } from "../../platform/problem.ts";
import type { Provider } from "../../storage/contract.ts";
import { managementRoutes } from "../../amqp/management/routes.ts";
import type { ApiRoute } from "../../operations/api.ts";
import type { Family } from "../../platform/exposition.ts";
import { amqpFamilies } from "./amqp_metrics.ts";
import { amqpView } from "./amqp_overview.ts";
import type { Identities } from "../identities.ts";
import type { PreparedReload } from "../../config/prepared_reload.ts";
import type { AmqpView } from "../../operations/views.ts";
import { countAmqp } from "../../amqp/memory_use.ts";
import { renewCertificates } from "./certificates.ts";
import type { Scrape } from "../../operations/stats.ts";
import { descriptorsForClients } from "../descriptors.ts";
import { unlessLocked } from "../../platform/locked_files.ts";

/** How long clients have to answer connection.close when the broker stops. */
const GOODBYE_MS = 5_000;

export class AmqpService {
  readonly sockets: readonly Listener[];
  readonly #listeners: readonly AmqpListener[];
  /** In the order of the listeners. */
  readonly #logins: readonly ListenerLogins[];
  /** The content of `broker.amqp.definitions_file`, until it has been imported. */
  #definitions: DefinitionsFile | undefined;
  #amqp: Amqp | undefined;
  #admission: Admission | undefined;

  /** @throws Error that names the listener, the configuration key and the file */
  constructor(
    private readonly all: Configuration,
    private readonly configuration: AmqpConfiguration,
    private readonly identities: Identities,
  ) {
    const { listeners } = configuration;
    this.#logins = listeners.map((listener) => new ListenerLogins(identities, listener.name));
    this.#listeners = listeners.map((listener, i) => new AmqpListener(listener, this.#logins[i]));
    this.sockets = this.#listeners.map(({ socket }) => socket);
    const { definitionsFile: file } = configuration;
    const definitions = file === undefined
      ? undefined
      : parseDefinitions(Deno.readFileSync(unlessLocked(file)));
    if (typeof definitions === "string") {
      throw new Error(`broker.amqp.definitions_file "${file}" ${definitions}`);
    }
    this.#definitions = definitions;
  }

  get #loginsByFile(): boolean {
    return this.identities.access.acl !== undefined || this.all.auth !== undefined ||
      this.#logins.some(({ listener }) =>
        listener.passwords !== undefined || !listener.allowAnonymous
      );
  }

  /** @throws Error that names the listener and the file */
  reread(): PreparedReload {
    const certificates = renewCertificates("certificate of an AMQP door", this.sockets);
    return {
      apply: () => {
        certificates.apply();
        this.#amqp!.offerQueueChannels();
      },
      report: certificates.report,
    };
  }

  /**
   * Call it after the storage providers are open and before the broker restores MQTT sessions,
   * because restoring a session can publish a Will.
   * @throws StorageFailure
   */
  async join(broker: Broker, providers: ReadonlyMap<string, Provider>): Promise<void> {
    const provider = providers.get(this.configuration.storage)!;
    this.#amqp = await Amqp.open(this.configuration, broker.context, provider, broker);
    const { hosts } = this.#amqp;
    countAmqp(hosts);
    if (this.#definitions === undefined) return;
    await importDefinitions(hosts, this.#definitions, { loginsByFile: this.#loginsByFile });
    this.#definitions = undefined;
  }

  /** The open connections of all virtual hosts. */
  get connections(): ReportedAmqpConnection[] {
    return this.#listeners.flatMap((listener) => listener.opened);
  }

  hasQueue(name: string): boolean {
    return this.#amqp!.host.queues.has(name);
  }

  /** Available only after `join`, like `view` and `api`. */
  get families(): readonly Family<Scrape>[] {
    return amqpFamilies(this.#amqp!);
  }

  problems(): Problem[] {
    const { reason } = this.#amqp!.hosts.shared.alarm;
    if (reason === undefined) return [];
    const problem = critical("storage", "", `AMQP publishers are blocked: ${reason}`);
    return [{ ...problem, alert: { subject: this.configuration.storage } }];
  }

  get view(): AmqpView {
    return amqpView(this.#amqp!);
  }

  get api(): readonly ApiRoute[] {
    const { brokerId, limits: { maxConnections } } = this.all;
    const node = {
      brokerId,
      maxConnections,
      descriptors: descriptorsForClients() ?? maxConnections,
      connections: () => this.#admission?.open ?? 0,
    };
    return managementRoutes(this.#amqp!, node, () => this.#loginsByFile);
  }

  serve(context: Context, admission: Admission): void {
    this.#admission = admission;
    this.identities.onReview((user) => {
      const connections = this.#listeners.reduce(
        (sum, listener) => sum + listener.endLapsed(user),
        0,
      );
      if (connections === 0) return;
      context.log.warn("ended AMQP connections whose rights were taken away", { connections });
    });
    for (const listener of this.#listeners) {
      listener.serve(this.#amqp!, context, admission);
      const { name } = listener.configuration;
      context.log.info("listening for AMQP", {
        listener: name,
        address: listener.socket.address,
        acknowledge: this.#acknowledge,
      });
    }
  }

  /** Empty for a memory provider. */
  get #acknowledge(): string {
    const provider = this.all.storage.providers.get(this.configuration.storage);
    return provider !== undefined && provider.type !== "memory" ? provider.acknowledge : "";
  }

  markUndelivered(): Promise<void> {
    return this.#amqp!.markUndelivered();
  }

  stopAccepting(): void {
    for (const listener of this.#listeners) listener.stopAccepting();
  }

  /**
   * Closes every AMQP connection and stores the pending acknowledgements. The storage providers
   * must still be open.
   */
  async stop(context: Context): Promise<void> {
    await Promise.all(this.#listeners.map((listener) => listener.drain(GOODBYE_MS)));
    try {
      await this.#amqp?.stop();
    } catch (error) {
      context.log.error(
        "some AMQP acknowledgements were not stored; those messages are delivered again after the next start",
        {
          error: errorText(error),
        },
      );
    }
  }
}
