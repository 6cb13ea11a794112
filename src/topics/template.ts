/** Topics made from other topics: `$1` is what a filter's first `+` matched, `$#` its `#` tail. */
import { levelEnd, matches } from "./filter.ts";

const TAIL = "$#";
const CAPTURE = /\$(\d+)/;

/** Why `template` makes no topics of those that the plain `filter` matches, and what to write. */
export function templateFault(filter: string, template: string): string | undefined {
  const pieces = headOf(template).split(CAPTURE);
  const text = pieces.filter((_, at) => at % 2 === 0).join(" ");
  if (text.includes(TAIL)) return "has $# elsewhere than as its whole last level; move it there";
  if (text.includes("$")) return "has a $ that stands for nothing; write $1, $2 and so on, or $#";
  if (/[+#]/.test(text)) return "holds a wildcard; write $1 for the filter's first +, $# for its #";
  if (text.includes("\0")) return "holds a NUL character; remove it";
  if (template.startsWith("/") || template.endsWith("/")) return "begins or ends with /; remove it";
  const captures = captureLevels(filter).length;
  const missing = pieces.find((piece, at) => at % 2 === 1 && (+piece < 1 || +piece > captures));
  if (missing !== undefined) {
    return `uses $${missing}, and the filter has ${captures} of +; count them from $1`;
  }
  if (hasTail(template) === filter.endsWith("#")) return undefined;
  return hasTail(template)
    ? "uses $#, and the filter does not end in #; remove it"
    : "drops what the filter's # matched; end it with /$#";
}

/** One plain filter, and what the topics that it matches become. */
export class TopicMapping {
  /** Text, and numbers of the levels that are put between it. */
  readonly #pieces: readonly (string | number)[];
  /** Levels of the filter before its tail. */
  readonly #depth: number;

  /** `template` has no fault; without one, topics stay as they are. */
  constructor(readonly filter: string, readonly template: string | undefined) {
    const captures = captureLevels(filter);
    this.#pieces = headOf(template ?? "").split(CAPTURE)
      .map((piece, at) => at % 2 === 0 ? piece : captures[+piece - 1]);
    this.#depth = filter.split("/").length - (filter.endsWith("#") ? 1 : 0);
  }

  matches(topic: string): boolean {
    return matches(this.filter, topic);
  }

  /** What a topic that matches becomes; undefined when that is empty or begins with `$`. */
  map(topic: string): string | undefined {
    const made = this.#fill(topic);
    return made === "" || made.startsWith("$") ? undefined : made;
  }

  /** The narrowest filter that matches every topic that is made. */
  get image(): string {
    return this.#fill(this.filter).replace(/[^/]*\+[^/]*/g, "+");
  }

  /** The `$n` that the template leaves out, so that several topics become one. */
  get unused(): string[] {
    if (this.template === undefined) return [];
    return captureLevels(this.filter)
      .flatMap((level, at) => this.#pieces.includes(level) ? [] : [`$${at + 1}`]);
  }

  #fill(topic: string): string {
    if (this.template === undefined) return topic;
    const levels: string[] = [];
    let at = 0;
    while (levels.length < this.#depth) {
      const end = levelEnd(topic, at);
      levels.push(topic.slice(at, end));
      at = end + 1;
    }
    if (this.template === TAIL) return topic.slice(at);
    let made = "";
    for (const piece of this.#pieces) made += typeof piece === "string" ? piece : levels[piece];
    // A tail of no levels takes the slash before it along.
    return at > topic.length ? made : `${made}/${topic.slice(at)}`;
  }
}

function hasTail(template: string): boolean {
  return template === TAIL || template.endsWith("/" + TAIL);
}

function headOf(template: string): string {
  return hasTail(template) ? template.slice(0, -TAIL.length - 1) : template;
}

function captureLevels(filter: string): number[] {
  return filter.split("/").flatMap((level, at) => level === "+" ? [at] : []);
}
