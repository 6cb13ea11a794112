/** Decides what a caller may read of a channel, as for an MQTT subscriber. */
import type { AccessControl } from "../../auth/acl/access.ts";
import type { AppendChannel } from "../../broker/channels/append/channel.ts";
import type { Routes } from "../../broker/routes.ts";
import type { Message } from "../../storage/record.ts";
import { intersection } from "../../topics/intersection.ts";
import type { HttpCaller } from "../route.ts";
import { ReadRefusal } from "./refusals.ts";

export class ReadRights {
  constructor(
    readonly caller: HttpCaller,
    private readonly channel: AppendChannel,
    private readonly routes: Routes,
    private readonly access: AccessControl,
  ) {}

  get channelFilters(): readonly string[] {
    return this.routes.placement(this.channel.name)!.filters;
  }

  /**
   * Whether the caller may choose where it starts. Any subscriber gets all of a channel that starts
   * at its floor. The older records of one that starts at its tail need the right to seek.
   */
  get choosesStart(): boolean {
    return this.channel.policy.start === "floor" || this.caller.rules.maySeek(this.channel.name);
  }

  /**
   * Checks the filters like those of a SUBSCRIBE, and throws a `ReadRefusal` if one is not allowed.
   * Only their parts inside the channel count, because nothing else is read.
   */
  async admit(filters: readonly string[] | undefined): Promise<void> {
    const { name } = this.channel;
    for (const filter of filters?.flatMap((each) => this.#inside(each)) ?? this.channelFilters) {
      const refusal = await this.#ask("subscribe", filter);
      if (refusal !== undefined) throw refusal;
      if (this.caller.rules.maySubscribe(filter)) continue;
      this.access.refusedFilter(this.caller.rules, filter);
      throw new ReadRefusal(
        "not-allowed",
        `this user may not read all of ${filter} in channel ${name}; give a narrower filter`,
      );
    }
  }

  checkLogin(): void {
    const why = this.caller.lapse();
    if (why !== undefined) throw new ReadRefusal("not-logged-in", why);
  }

  /**
   * Decides on one record. A subscription whose filter was allowed as a whole stops at a record
   * that is denied later, so that nothing is lost by a mistake in the ACL file. A promise means that
   * a login back end is being asked, and that the question must be put again afterwards.
   */
  judge(topic: string): "send" | "skip" | "stop" | Promise<ReadRefusal | void> {
    const { rules } = this.caller;
    const { name } = this.channel;
    const asking = this.#ask("read", topic);
    if (asking !== undefined) return asking;
    const mayRead = rules.mayRead(topic, name);
    if (!mayRead) this.access.refusedRead(rules, topic, name);
    if (rules.asked !== undefined) return mayRead ? "send" : "skip";
    if (rules.narrows && !rules.mayRead(topic, this.routes.holder(topic)?.name)) return "skip";
    return mayRead ? "send" : "stop";
  }

  /** Lets the login back end decide the next records, while one waits for its answer. */
  askAhead(upcoming: Iterable<Message>): void {
    const topics = Iterator.from(upcoming).map(({ topic }) => topic);
    this.caller.rules.asked?.askAhead(topics, () => this.channel.name);
  }

  /** Asks the login back end, if one decides the caller's topics and its answer is not known. */
  #ask(access: "read" | "subscribe", topic: string): Promise<ReadRefusal | void> | undefined {
    const channel = access === "read" ? this.channel.name : undefined;
    return this.caller.rules.asked?.pending(access, topic, channel)?.then((answered) => {
      if (answered) return;
      return new ReadRefusal("unavailable", "the login back end does not answer; try again");
    });
  }

  #inside(filter: string): string[] {
    const parts = this.channelFilters.flatMap((own) => intersection(filter, own) ?? []);
    if (parts.length > 0) return parts;
    throw new ReadRefusal(
      "malformed",
      `filter ${JSON.stringify(filter)} matches no topic of channel ${this.channel.name}, ` +
        `which stores ${this.channelFilters.join(", ")}`,
    );
  }
}
