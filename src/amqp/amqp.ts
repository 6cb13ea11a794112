import { mayLogInFrom } from "./definitions/users.ts";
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
import { channelStopName, markUndelivered, type StopNumbers } from "./undelivered.ts";
import type { VirtualHost } from "./virtual_host.ts";
import type { Channel } from "../broker/channels/channel.ts";
import type { Presence } from "../broker/presence/presence.ts";
import { Refusals } from "./refusals.ts";

interface BrokerDependencies {
  readonly publisher: Publisher;
  readonly access: AccessControl;
  readonly budgets: PublishBudgets;
  readonly channels: readonly Channel[];
  readonly presence?: Presence;
}

/** The AMQP service that all AMQP listeners share. It is created before the first one accepts. */
export class Amqp {
  readonly hosts: VirtualHosts;
  /** The default virtual host. */
  readonly host: VirtualHost;
  readonly #publishing = new WeakMap<VirtualHost, Publishing>();

  private constructor(
    private readonly configuration: AmqpConfiguration,
    private readonly context: Context,
    private readonly provider: Provider,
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
    this.#publishing.set(host, new Publishing(host, new ToMqtt(host, publisher, limits)));
    if (configuration.crossing) {
      publisher.copying.push(new FromMqtt(host, publisher, context.counters));
    }
  }

  /** Restores the queues, exchanges and messages from storage. Throws a StorageFailure. */
  static async open(
    configuration: AmqpConfiguration,
    context: Context,
    provider: Provider,
    broker: BrokerDependencies,
  ): Promise<Amqp> {
    const amqp = new Amqp(configuration, context, provider, broker);
    const numbers = new Map<Provider, StopNumbers>();
    const ofJobs = broker.channels.flatMap((each) => each.kind === "queue" ? [each.provider] : []);
    for (const each of new Set([provider, ...ofJobs])) {
      numbers.set(each, await each.readStopNumbers?.());
    }
    amqp.offerQueueChannels(numbers);
    const { queues, messages, orphans } = await recover(amqp.hosts, numbers.get(provider));
    context.log.info("AMQP recovered what is stored", {
      queues,
      messages,
      orphans: orphans > 0 ? orphans : undefined,
      storage: provider.name,
    });
    return amqp;
  }

  /** Shows every `queue` channel to AMQP clients. A reload can add new ones. */
  offerQueueChannels(numbers?: ReadonlyMap<Provider, StopNumbers>): void {
    const { host } = this;
    for (const channel of this.broker.channels) {
      if (channel.kind !== "queue" || host.jobQueues.has(channel.name)) continue;
      const undeliveredFrom = numbers?.get(channel.provider)?.get(channelStopName(channel.name));
      host.jobQueues.set(channel.name, new JobQueue(channel, host, undeliveredFrom));
    }
  }

  publishingOf(host: VirtualHost): Publishing {
    return this.#publishing.getOrInsertComputed(
      host,
      () => new Publishing(host, withoutMqtt(host)),
    );
  }

  /**
   * Adds a login for users imported from RabbitMQ. It applies only if there is no ACL file, so that
   * an imported password never gains ACL permissions. The listener's normal login runs first, and a
   * refusal is final.
   */
  withImportedUsers(access: Access, peer: string): Pick<Access, "login"> {
    return {
      login: async (credentials, gone) => {
        const outcome = await access.login(credentials, gone);
        const { user, password } = credentials;
        const anonymous = outcome.admitted && outcome.user === "" &&
          !this.host.permissions.hasAclFile;
        const isKnown = anonymous && password !== undefined &&
          this.hosts.users.get(user)?.(password);
        if (!isKnown) return outcome;
        const lapsed = () =>
          this.host.permissions.hasAclFile
            ? "imported users cannot log in beside an ACL file"
            : outcome.lapsed?.();
        if (mayLogInFrom(user, peer)) return { ...outcome, user, lapsed };
        this.context.log.warn("the imported user guest logs in only from the loopback", {
          address: peer,
          hint: "the client goes on without a name; give it a user of its own",
        });
        return outcome;
      },
    };
  }

  get maxMessageSize(): number {
    return this.configuration.maxMessageSize;
  }

  get handshakeTimeoutMs(): number {
    return this.configuration.handshakeTimeoutMs;
  }

  connectionContext(listener: string, access: Access): AmqpConnectionContext {
    const { configuration, context, host, hosts } = this;
    return {
      host,
      hosts,
      publishingOf: (host) => this.publishingOf(host),
      access,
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

  /** Stores pending acknowledgements. Call it after connections close and before storage does. */
  stop(): Promise<void> {
    return this.hosts.stop();
  }

  /** Call it when no AMQP consumer and no MQTT worker is left, and before storage closes. */
  markUndelivered(): Promise<void> {
    return markUndelivered(this.hosts, this.provider);
  }
}
