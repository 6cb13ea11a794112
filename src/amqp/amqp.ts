import type { Context } from "../broker/context.ts";
import type { AmqpConfiguration } from "../config/configuration.ts";
import type { Provider } from "../storage/contract.ts";
import type { AmqpConnectionContext } from "./connection/context.ts";
import type { AccessControl } from "../auth/acl/access.ts";
import type { PublishBudgets } from "../auth/publish_rates.ts";
import type { Publisher } from "../broker/publishing/publish.ts";
import { FromMqtt } from "./crossing/from_mqtt.ts";
import { ToMqtt } from "./crossing/to_mqtt.ts";
import { VirtualHosts } from "./hosts/hosts.ts";
import { withoutMqtt } from "./hosts/without_mqtt.ts";
import type { Access } from "./connection/login.ts";
import { Publishing } from "./publishing/publishing.ts";
import { JobQueue } from "./queues/job_queue.ts";
import { recover } from "./recovery.ts";
import type { VirtualHost } from "./virtual_host.ts";
import type { Channel } from "../broker/channels/channel.ts";
import type { Presence } from "../broker/presence/presence.ts";
import { Refusals } from "./refusals.ts";

/** The parts of the broker core that AMQP uses. */
export interface BrokerDependencies {
  readonly publisher: Publisher;
  readonly access: AccessControl;
  readonly budgets: PublishBudgets;
  readonly channels: readonly Channel[];
  readonly presence?: Presence;
}

/**
 * The broker's AMQP service, which all AMQP listeners share. It is created once, before the first
 * listener accepts connections.
 */
export class Amqp {
  readonly hosts: VirtualHosts;
  /** The default virtual host. */
  readonly host: VirtualHost;
  readonly #publishing = new WeakMap<VirtualHost, Publishing>();

  private constructor(
    private readonly configuration: AmqpConfiguration,
    private readonly context: Context,
    provider: Provider,
    private readonly broker: BrokerDependencies,
  ) {
    const { drain, timers, log, ids, clock, limits } = context;
    const { publisher, access } = broker;
    this.hosts = new VirtualHosts(
      { ...configuration, name: configuration.vhost },
      {
        provider,
        drain,
        timers,
        log,
        ids,
        clock,
        access,
        routes: publisher.destinations.routes,
        refusals: new Refusals(context),
      },
    );
    const host = this.host = this.hosts.default;
    this.offerQueueChannels();
    this.#publishing.set(host, new Publishing(host, new ToMqtt(host, publisher, limits)));
    if (configuration.crossing) publisher.copying.push(new FromMqtt(host, publisher));
  }

  /**
   * Starts the AMQP service, and restores its queues, exchanges and messages from storage. The
   * service also gives AMQP clients access to MQTT topics and to the job queues in the broker's
   * configuration.
   * @throws StorageFailure
   */
  static async open(
    configuration: AmqpConfiguration,
    context: Context,
    provider: Provider,
    broker: BrokerDependencies,
  ): Promise<Amqp> {
    const amqp = new Amqp(configuration, context, provider, broker);
    const { queues, messages, orphans } = await recover(amqp.hosts);
    context.log.info("AMQP recovered what is stored", {
      queues,
      messages,
      orphans: orphans > 0 ? orphans : undefined,
      storage: provider.name,
    });
    return amqp;
  }

  /**
   * Makes every job queue in the broker's configuration available to AMQP clients as a queue. A
   * configuration reload can add new job queues.
   */
  offerQueueChannels(): void {
    const { host } = this;
    for (const channel of this.broker.channels) {
      if (channel.kind !== "queue" || host.jobQueues.has(channel.name)) continue;
      host.jobQueues.set(channel.name, new JobQueue(channel, host));
    }
  }

  /** Returns the object that routes and stores the publishes of a virtual host. */
  publishingOf(host: VirtualHost): Publishing {
    let publishing = this.#publishing.get(host);
    if (publishing === undefined) {
      this.#publishing.set(host, publishing = new Publishing(host, withoutMqtt(host)));
    }
    return publishing;
  }

  /**
   * Adds a login for users imported from RabbitMQ. It applies only if there is no ACL file, so that
   * an imported password never gains ACL permissions.
   *
   * The listener's normal login runs first, and a refusal is final. If that login admits the client
   * as anonymous, the client's name and password are compared with the imported users. On a match,
   * the client becomes that user.
   */
  #withImportedUsers(access: Access): Access {
    return {
      ...access,
      login: async (credentials, gone) => {
        const outcome = await access.login(credentials, gone);
        const { user, password } = credentials;
        const anonymous = outcome.admitted && outcome.user === "" &&
          !this.host.permissions.hasAclFile;
        return anonymous && password !== undefined && this.hosts.users.get(user)?.(password)
          ? { ...outcome, user }
          : outcome;
      },
    };
  }

  get maxMessageSize(): number {
    return this.configuration.maxMessageSize;
  }

  get handshakeTimeoutMs(): number {
    return this.configuration.handshakeTimeoutMs;
  }

  /** Returns the settings and dependencies for the connections of one listener. */
  connectionContext(listener: string, access: Access): AmqpConnectionContext {
    const { configuration, context, host, hosts } = this;
    return {
      host,
      hosts,
      publishingOf: (host) => this.publishingOf(host),
      access: this.#withImportedUsers(access),
      rates: this.broker,
      broker: this.broker,
      clock: context.clock,
      listener,
      offer: {
        channelMax: configuration.channelMax,
        frameMax: configuration.frameMax,
        heartbeat: configuration.heartbeatMs === undefined ? 0 : configuration.heartbeatMs / 1_000,
      },
      handshakeTimeoutMs: configuration.handshakeTimeoutMs,
      maxMessageBytes: configuration.maxMessageSize,
      maxUnacked: configuration.maxUnacked,
      consumerTimeoutMs: configuration.consumerTimeoutMs,
      publishBatch: configuration.publishBatch,
      outboundHighWater: configuration.outboundHighWater,
    };
  }

  /**
   * Writes the pending consumer acknowledgements to storage. Call it after all connections have
   * closed and before storage is closed.
   */
  stop(): Promise<void> {
    return this.hosts.stop();
  }
}
