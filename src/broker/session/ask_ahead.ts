import type { Message } from "../../storage/record.ts";
import type { Session } from "./session.ts";

/**
 * Lets a login back end decide the next messages of a backlog, while the first one waits for its
 * answer.
 * @param shared true if the messages are those of a shared subscription, which all match its filter
 */
export function askAhead(session: Session, upcoming: Iterable<Message>, shared = false): void {
  const { access } = session;
  const topics = Iterator.from(upcoming)
    .filter((message) => shared || session.grant(message) !== undefined)
    .map(({ topic }) => topic);
  access?.rules.asked?.askAhead(topics, (topic) => access.channelOf(topic));
}
