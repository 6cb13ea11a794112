/**
 * A certificate is open to whoever may read its birth, unless a rule denies the certificate's own
 * topic. No other right is needed, so a subscription to certificates is accepted, and each one is
 * checked when it is delivered.
 */
import type {
  AskedRights,
  TopicAccess,
  TopicQuestion,
  WaitingReader,
} from "../auth/acl/asked_rights.ts";
import { type ClientRules, EverythingAllowed } from "../auth/acl/client_rules.ts";
import type { Routes } from "../broker/routes.ts";
import { CERTIFICATES, intersects, sharedInner } from "../topics/filter.ts";

/** Returns `rules` with the rights to certificates added. */
export function withCertificates(rules: ClientRules, routes: Routes): ClientRules {
  if (rules instanceof EverythingAllowed) return rules;
  const isGranted = (filter: string) =>
    rules.listed && intersects(filter, `${CERTIFICATES}#`) && !rules.deniesPartOf?.(filter);
  return overlay(rules, {
    asked: rules.asked && askedAboutBirths(rules.asked, routes, isGranted),
    maySubscribe: (filter, written) => isGranted(filter) || rules.maySubscribe(filter, written),
    mayRead(topic, channel) {
      const birth = birthOf(topic);
      if (birth === undefined) return rules.mayRead(topic, channel);
      if (rules.deniesReading(topic)) return false;
      const holder = routes.holder(birth);
      return holder?.kind === "queue"
        ? rules.mayConsume(holder.name)
        : rules.mayRead(birth, holder?.name);
    },
  });
}

/** A login back end is asked about the birth, and not about the subscription to certificates. */
function askedAboutBirths(
  asked: AskedRights,
  routes: Routes,
  isGranted: (filter: string) => boolean,
): AskedRights {
  const read = (topic: string, channel: string | undefined): [string, string | undefined] => {
    const birth = birthOf(topic);
    return birth === undefined ? [topic, channel] : [birth, routes.holder(birth)?.name];
  };
  const isSpared = (access: TopicAccess, topic: string) =>
    access === "subscribe" && isGranted(sharedInner(topic) ?? topic);
  const aboutBirth = (question: TopicQuestion): TopicQuestion => {
    if (question.access !== "read") return question;
    const [topic, channel] = read(question.topic, question.channel);
    return { access: "read", topic, channel };
  };
  return {
    pending(access, topic, channel, empty) {
      if (access === "read") return asked.pending(access, ...read(topic, channel));
      return isSpared(access, topic) ? undefined : asked.pending(access, topic, channel, empty);
    },
    hold: (questions) =>
      asked.hold(
        [...questions].filter(({ access, topic }) => !isSpared(access, topic)).map(aboutBirth),
      ),
    keep: (access, topic) => asked.keep(access, aboutBirth({ access, topic }).topic),
    undecided: (topic, channel) => asked.undecided(...read(topic, channel)),
    awaitsRead: (topic: string, channel: string | undefined, reader: WaitingReader, ahead) =>
      asked.awaitsRead(...read(topic, channel), reader, ahead),
    askAhead: (topics, channelOf) =>
      asked.askAhead(Iterator.from(topics).map((topic) => birthOf(topic) ?? topic), channelOf),
  };
}

function birthOf(topic: string): string | undefined {
  return topic.startsWith(CERTIFICATES) ? topic.slice(CERTIFICATES.length) : undefined;
}

type ReadRules = Pick<ClientRules, "asked" | "maySubscribe" | "mayRead">;

/** Rules never change once they are built, so their values can be copied. */
function overlay(rules: ClientRules, own: ReadRules): ClientRules {
  const { narrows, listed, mayDisconnect, mayConnectAmqp, rates, withheld } = rules;
  return {
    ...{ narrows, listed, mayDisconnect, mayConnectAmqp, rates, withheld },
    asked: own.asked,
    maySubscribe: own.maySubscribe,
    mayRead: own.mayRead,
    mayPublish: rules.mayPublish.bind(rules),
    missingRule: rules.missingRule?.bind(rules),
    missingRulesOfFilter: rules.missingRulesOfFilter?.bind(rules),
    mayPublishKey: rules.mayPublishKey.bind(rules),
    deniesKey: rules.deniesKey.bind(rules),
    deniesReading: rules.deniesReading.bind(rules),
    deniesPartOf: rules.deniesPartOf?.bind(rules),
    deniesWriting: rules.deniesWriting?.bind(rules),
    deniesReadingKey: rules.deniesReadingKey.bind(rules),
    grantsFilter: rules.grantsFilter?.bind(rules),
    mayConsume: rules.mayConsume.bind(rules),
    maySeek: rules.maySeek.bind(rules),
    verbs: rules.verbs.bind(rules),
    denies: rules.denies.bind(rules),
  } satisfies Record<keyof ClientRules, unknown>;
}
