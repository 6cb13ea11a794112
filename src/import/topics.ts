/** Gives a reading its topic, and says whether the table's routes take that topic. */
import { columnsOf, type IngestTable } from "../config/ingest/table.ts";
import { matches, topicFault } from "../topics/filter.ts";

const PLACEHOLDER = /\{([^{}]+)\}/g;

export interface TopicChoice {
  /** Texts such as `home/{room}/climate`. A reading takes the first for which it has all tags. */
  readonly templates: readonly string[];
  readonly filters: readonly string[];
}

/** Returns the filters whose wildcards all have a topic column, with those columns in their place. */
export function templatesOfLevels(table: IngestTable, filters: readonly string[]): string[] {
  const nameOf = (level: number) =>
    columnsOf(table).find(({ source }) => "level" in source && source.level === level)?.name;
  const templates = filters.map((filter) =>
    filter.split("/").map((text, i) => text === "+" && nameOf(i + 1) ? `{${nameOf(i + 1)}}` : text)
      .join("/")
  );
  // With several filters, a line does not say which of them it came from.
  return filters.length === 1 ? templates.filter((template) => !/[+#]/.test(template)) : [];
}

export function namesIn(templates: readonly string[]): string[] {
  return [...templates.join("/").matchAll(PLACEHOLDER)].map(([, name]) => tagName(name));
}

export function withTag(template: string, name: string, tag: string): string {
  return template.replace(PLACEHOLDER, (all, it) => tagName(it) === name ? `{${tag}}` : all);
}

export function tagName(written: string): string {
  return written.toLowerCase().replace(/^_/, "");
}

export class Topics {
  /** Each template as its texts, with the names of the tags between them. */
  readonly #templates: readonly string[][];

  readonly names: readonly string[];

  constructor(readonly rule: TopicChoice) {
    this.names = namesIn(rule.templates);
    this.#templates = rule.templates.map((template) =>
      template.split(PLACEHOLDER).map((part, i) => i % 2 === 1 ? tagName(part) : part)
    );
  }

  of(tags: ReadonlyMap<string, string>): string | undefined {
    return this.#templates.find((parts) => parts.every((part, i) => i % 2 === 0 || tags.has(part)))
      ?.map((part, i) => i % 2 === 0 ? part : tags.get(part)).join("");
  }

  takes(topic: string | undefined): boolean {
    return topic !== undefined && topicFault(topic) === undefined &&
      this.rule.filters.some((filter) => matches(filter, topic));
  }
}
