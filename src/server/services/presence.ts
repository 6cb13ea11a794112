/** Connects presence to a running broker: its storage, its metrics and what needs attention. */
import type { Broker } from "../../broker/broker.ts";
import type { BoundAddress } from "../../broker/presence/connections.ts";
import { Presence } from "../../broker/presence/presence.ts";
import type { Configuration, PresenceConfiguration } from "../../config/configuration.ts";
import type { Problem } from "../../platform/problem.ts";
import { type Family, type MetricType, single } from "../../platform/exposition.ts";
import type { Scrape } from "../../operations/stats.ts";
import { CLIENT_PRESENCE } from "../../storage/notes/broker_kinds.ts";
import { NoteStore } from "../../storage/notes/store.ts";

/** How long the page shows that events were dropped. */
const DROP_SHOWN_MS = 3_600_000;

export class PresenceService {
  private constructor(private readonly broker: Broker, readonly presence: Presence) {}

  /**
   * Opens the notes and reads them. Nothing is reported until presence is switched on.
   * @throws StorageFailure
   */
  static async open(
    broker: Broker,
    { retained }: Configuration,
    settings: PresenceConfiguration,
    bound: BoundAddress,
  ): Promise<PresenceService> {
    const { providers, publisher, context } = broker;
    // The notes have to survive a kill whenever a channel, a table or a session does.
    const ofStates = providers.get(retained.storage)!;
    const all = [...providers.keys()].sort().map((name) => providers.get(name)!);
    const provider = [ofStates, ...all].find(({ kind }) => kind !== "memory") ?? ofStates;
    const notes = await NoteStore.open(provider, CLIENT_PRESENCE);
    const storage = { publisher, provider, notes, atomic: providers.size === 1 };
    const presence = new Presence(context, storage, settings, bound);
    await presence.load();
    return new PresenceService(broker, presence);
  }

  get families(): readonly Family<Scrape>[] {
    const { presence, presence: { writer, offline } } = this;
    return [
      labelled(
        "saguin_presence_clients",
        "gauge",
        "status",
        "Clients that have a presence state.",
        () => ({ online: presence.online, offline: offline.size }),
      ),
      labelled(
        "saguin_presence_events_total",
        "counter",
        "event",
        "Presence events that were published.",
        () => writer.published,
      ),
      labelled(
        "saguin_presence_events_dropped_total",
        "counter",
        "cause",
        "Presence events for which there was no room in storage or memory.",
        () => writer.dropped,
      ),
      single(
        "saguin_presence_events_waiting",
        "gauge",
        "Presence events that wait for storage.",
        () => writer.waitingEvents,
      ),
      single(
        "saguin_presence_states_evicted_total",
        "counter",
        "Offline states that were removed before they expired, to make room for newer ones.",
        () => offline.evicted,
      ),
    ];
  }

  problems(): Problem[] {
    const { failed, droppedAt } = this.presence.writer;
    const texts = [];
    if (failed.size > 0) {
      texts.push(
        `The presence of ${failed.size} clients is out of date: storage is full or failing`,
      );
    }
    if (this.broker.context.clock.monotonic() - droppedAt < DROP_SHOWN_MS) {
      texts.push("Presence events were dropped in the last hour: make room in storage or memory");
    }
    return texts.map((text) => ({ kind: "presence", severity: "warning", subject: "", text }));
  }
}

function labelled(
  name: string,
  type: MetricType,
  label: string,
  help: string,
  values: () => Readonly<Record<string, number>>,
): Family<Scrape> {
  return {
    name,
    type,
    labels: [label],
    help,
    samples: (_scrape, add) => {
      for (const [labelValue, value] of Object.entries(values())) add(value, labelValue);
    },
  };
}
