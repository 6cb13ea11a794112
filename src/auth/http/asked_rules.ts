import type {
  AskedRights,
  TopicAccess,
  TopicQuestion,
  WaitingReader,
} from "../acl/asked_rights.ts";
import type { ClientRules, MissingChannelRule, TopicVerb } from "../acl/client_rules.ts";
import type { Feature, Verb } from "../acl/file/document.ts";
import type { WholeLevels } from "../acl/key_patterns.ts";
import { sharedInner } from "../../topics/filter.ts";
import { QUEUE_FORM } from "../../topics/queue_filter.ts";
import type { AskedAbout, TopicAnswers } from "./topic_answers.ts";

/** The most questions that one client has open for a SUBSCRIBE, or for messages that are not due. */
const MOST_AHEAD = 16;

/** The most questions that one client has open about messages. */
const MOST_READS = 32;

/** How many messages of a backlog are searched for topics that can be asked about early. */
const MOST_SEARCHED = 64;

/**
 * The rights of a user of the back end who is no superuser. The ACL file comes first: what it grants
 * or denies is not asked. The back end decides all other topics and filters.
 *
 * The back end knows nothing of queues, seeks and AMQP, so only the ACL file grants those.
 */
export class AskedRules implements ClientRules, AskedRights {
  readonly asked = this;
  /** An unknown topic must wait for its answer, so no topic may be left out in advance. */
  readonly narrows = false;
  readonly listed = true;
  /** The topics whose messages wait for an answer, or for the end of the pause after a failure. */
  #reads: Set<string> | undefined;
  #readers: Set<WaitingReader> | undefined;
  #failed = false;

  /** @param file what the ACL file grants to the user, which is nothing if there is no such file */
  constructor(
    private readonly file: ClientRules,
    private readonly asker: AskedAbout,
    private readonly answers: TopicAnswers,
  ) {}

  /** Returns the decision of the ACL file, or undefined if the back end decides. */
  #inFile(access: TopicAccess, topic: string, channel?: string, empty = false) {
    const { file } = this;
    switch (access) {
      case "read":
        return file.mayRead(topic, channel) || (file.deniesReading(topic) ? false : undefined);
      case "write":
        return file.mayPublish(topic, channel, empty) ||
          (file.deniesWriting?.(topic) ? false : undefined);
      case "subscribe": {
        const filter = sharedInner(topic) ?? topic;
        // A file that narrows accepts any filter, which must not spare the back end's decision.
        const granted = file.grantsFilter?.(filter) ?? false;
        return granted || (filter.startsWith(QUEUE_FORM) ? false : undefined);
      }
    }
  }

  #may(access: TopicAccess, topic: string, channel?: string, empty?: boolean): boolean {
    return this.#inFile(access, topic, channel, empty) ??
      this.answers.allows(this.asker, access, topic);
  }

  #mustAsk(access: TopicAccess, topic: string, channel?: string, empty?: boolean): boolean {
    return this.#inFile(access, topic, channel, empty) === undefined &&
      !this.answers.knows(this.asker, access, topic);
  }

  // ---------------------------------------------------------------------------------------- asking

  pending(
    access: TopicAccess,
    topic: string,
    channel?: string,
    empty?: boolean,
  ): Promise<boolean> | undefined {
    if (!this.#mustAsk(access, topic, channel, empty)) return undefined;
    return this.answers.ask(this.asker, access, topic).then((allowed) => allowed !== undefined);
  }

  async hold(questions: Iterable<TopicQuestion>): Promise<(() => void) | undefined> {
    const releases: (() => void)[] = [];
    const release = () => releases.splice(0).forEach((each) => each());
    const left = [...questions].values();
    let failed = false;
    const askInTurn = async () => {
      for (const { access, topic, channel, empty } of left) {
        if (failed) return;
        if (this.#inFile(access, topic, channel, empty) !== undefined) continue;
        const held = await this.answers.hold(this.asker, access, topic);
        if (held === undefined) failed = true;
        else releases.push(held);
      }
    };
    await Promise.all(Array.from({ length: MOST_AHEAD }, askInTurn));
    return failed ? void release() : release;
  }

  keep(access: TopicAccess, topic: string): () => void {
    const { answers, asker } = this;
    return answers.keep(asker, access, topic, answers.allows(asker, access, topic));
  }

  undecided(topic: string, channel: string | undefined): boolean {
    return this.#mustAsk("read", topic, channel);
  }

  awaitsRead(
    topic: string,
    channel: string | undefined,
    reader: WaitingReader,
    ahead: boolean,
  ): boolean {
    if (!this.undecided(topic, channel)) return false;
    (this.#readers ??= new Set()).add(reader);
    if (ahead ? this.#mayAskAhead : (this.#reads?.size ?? 0) < MOST_READS) this.#askRead(topic);
    return true;
  }

  askAhead(topics: Iterable<string>, channelOf: (topic: string) => string | undefined): void {
    let searched = 0;
    for (const topic of topics) {
      if (!this.#mayAskAhead || searched++ === MOST_SEARCHED) return;
      if (this.undecided(topic, channelOf(topic))) this.#askRead(topic);
    }
  }

  /** A back end that fails or is busy is asked only about the messages that are due. */
  get #mayAskAhead(): boolean {
    return !this.#failed && (this.#reads?.size ?? 0) < MOST_AHEAD && this.answers.hasSpareRequests;
  }

  #askRead(topic: string): void {
    const reads = this.#reads ??= new Set();
    if (reads.has(topic)) return;
    reads.add(topic);
    // Every reader is woken, because one may wait only for a place among the open questions.
    const checkAgain = () => {
      reads.delete(topic);
      const readers = this.#readers ?? [];
      this.#readers = undefined;
      for (const reader of readers) reader.roomMade();
    };
    void this.answers.ask(this.asker, "read", topic).then((allowed) => {
      this.#failed = allowed === undefined;
      if (this.#failed) this.answers.afterPause(checkAgain);
      else checkAgain();
    });
  }

  // ---------------------------------------------------------------------------------------- checks

  mayPublish(topic: string, channel: string | undefined, empty: boolean): boolean {
    return this.#may("write", topic, channel, empty);
  }

  missingRule(topic: string, channel: string, verb: TopicVerb): MissingChannelRule | undefined {
    return this.file.missingRule?.(topic, channel, verb);
  }

  missingRulesOfFilter(filter: string): MissingChannelRule[] {
    return this.file.missingRulesOfFilter?.(filter) ?? [];
  }

  mayPublishKey(topic: string, empty: boolean, whole: WholeLevels): boolean {
    return this.file.mayPublishKey(topic, empty, whole);
  }

  mayRead(topic: string, channel: string | undefined): boolean {
    return this.#may("read", topic, channel);
  }

  maySubscribe(filter: string, written = filter): boolean {
    return this.#may("subscribe", written);
  }

  deniesKey(topic: string): boolean {
    return this.file.deniesKey(topic);
  }

  deniesReading(topic: string): boolean {
    return this.file.deniesReading(topic);
  }

  deniesReadingKey(topic: string): boolean {
    return this.file.deniesReadingKey(topic);
  }

  mayConsume(queue: string): boolean {
    return this.file.mayConsume(queue);
  }

  maySeek(channel: string): boolean {
    return this.file.maySeek(channel);
  }

  verbs(channel: string): readonly Verb[] {
    return this.file.verbs(channel);
  }

  denies(feature: Feature): boolean {
    return this.file.denies(feature);
  }

  get mayDisconnect(): boolean {
    return this.file.mayDisconnect;
  }

  get mayConnectAmqp(): boolean {
    return this.file.mayConnectAmqp;
  }

  get rates() {
    return this.file.rates;
  }

  get withheld() {
    return this.file.withheld;
  }
}
