/** Stores the lines of a file as rows of a table, once. */
import type { IngestRoute, IngestTableConfiguration } from "../config/configuration.ts";
import type { PlausibleValues } from "../config/resolve/plausible.ts";
import { pruneExpired } from "../ingest/maintenance/expired_imports.ts";
import {
  type ImportPass,
  notedFromKey,
  oldestImported,
  passesIn,
} from "../ingest/maintenance/imported.ts";
import { PlausibleRanges } from "../ingest/payloads/plausible.ts";
import { ValidityTest } from "../ingest/payloads/valid_if.ts";
import { KeptRollup } from "../ingest/rollups/rollup.ts";
import { fromMilliseconds } from "../platform/time/clock.ts";
import type { Provider, PublishRow } from "../storage/contract.ts";
import { IMPORTED_ID } from "../storage/contract/ingest.ts";
import { retainedText, storeRows } from "../storage/notes/rows.ts";
import { NoteStore } from "../storage/notes/store.ts";
import { EXPIRY_NOTED_FROM, IMPORT_PASSES, OLDEST_IMPORTED } from "../storage/notes/table_kinds.ts";
import { FIRST_VALID_TIME, MOST_AHEAD_MS } from "../storage/tables/times.ts";
import { matches, topicFault } from "../topics/filter.ts";
import { withColumns } from "./columns.ts";
import { CsvLines } from "./csv.ts";
import { Documents } from "./documents.ts";
import type { ImportFile } from "./file.ts";
import { headingsOfPoints, isLineProtocol, LINE_PROTOCOL } from "./line_protocol.ts";
import { otherFormatFault } from "./other_formats.ts";
import { EarlierPasses } from "./passes.ts";
import { headingText, rowText } from "./preview.ts";
import { cited, type ImportFlags, ImportStopped } from "./reading.ts";
import type { FileHeading, FileReading, LineFormat } from "./reading.ts";
import { type ImportedRow, Repeats } from "./repeats.ts";
import { ImportReport } from "./report.ts";
import { reachBack } from "./rollups.ts";
import { SameTimes } from "./same_times.ts";
import { COMPACT_HOUR } from "./times.ts";
import { namesIn, templatesOfLevels, Topics } from "./topics.ts";

/** With more, the rows outlive the young heap, which costs memory and time. */
const ROWS_A_COMMIT = 1_000;
const CHARACTERS_A_COMMIT = 1024 * 1024;

const SHOWN_ROWS = 5;

export class TableImport {
  #documents!: Documents;
  readonly #filters: readonly string[];
  /** For each route, its `valid_if`. */
  readonly #tests: readonly (ValidityTest | undefined)[];
  readonly #ranges: readonly (PlausibleRanges | undefined)[];
  #format: LineFormat = LINE_PROTOCOL;
  #topics!: Topics;
  #sameTimes!: SameTimes;
  #headings: FileHeading[] | undefined;
  /** They stop a new import. One that was begun with the same command goes on, and warns of them. */
  #doubts: readonly string[] = [];
  #hash = "";
  #flags: ImportFlags = {};
  #pass: ImportPass | undefined;

  constructor(
    private readonly file: ImportFile,
    private readonly table: IngestTableConfiguration,
    private readonly routes: readonly IngestRoute[],
    private readonly report: ImportReport,
    plausible?: PlausibleValues,
  ) {
    this.#filters = routes.map(({ filter }) => filter);
    this.#tests = routes.map((route) => route.validIf && new ValidityTest(route, table));
    this.#ranges = routes.map((route) => plausible && PlausibleRanges.of(route, table, plausible));
  }

  /** Finds out what the file is, which needs no storage. */
  async examine(flags: ImportFlags): Promise<void> {
    this.#flags = flags;
    let sample: string[] = [];
    try {
      sample = await this.file.sample();
      if (sample.length === 0) throw new ImportStopped("it is empty");
      await this.#chooseFormat(sample, flags);
    } catch (error) {
      const fault = error instanceof ImportStopped &&
        otherFormatFault(await this.file.start(), sample);
      throw fault ? new ImportStopped(fault) : error;
    }
  }

  async #chooseFormat(sample: readonly string[], flags: ImportFlags): Promise<void> {
    const filters = this.#filters;
    const { file, report: { remark } } = this;
    const isInflux = this.routes.every(({ payload }) => payload === "influx");
    const tested = this.routes.flatMap(({ validIf = [] }) => validIf.map(({ path }) => path));
    this.#documents = new Documents(this.table, isInflux, remark, flags.columns, tested);
    const written = flags.topic
      ? [flags.topic]
      : ["{topic}", ...templatesOfLevels(this.table, filters)];
    const { timeColumn, templates } = withColumns(flags, this.#documents, written);
    const csv = new CsvLines({ ...flags, timeColumn }, this.#documents, namesIn(templates), remark);
    if (csv.prepare(sample)) {
      this.#format = csv;
      this.#headings = await csv.survey(file.lines(), new Topics({ templates, filters }));
      this.#doubts = csv.doubts;
    } else if (isLineProtocol(sample)) {
      // Tags fill the table's levels only where --column asks for it.
      if (templates[1] === written[1]) templates.length = 1;
      if (flags.columns) this.#headings = await headingsOfPoints(file.lines());
      // A line in another encoding must stop the import before it stores anything.
      else for await (const _ of file.lines());
    } else throw new ImportStopped(csv.whyNoHeader(sample));
    this.#sameTimes = new SameTimes(this.#documents, this.#format);
    this.#topics = new Topics({ templates, filters });
    for (const [heading] of flags.columns ?? []) {
      const names = this.#headings!.map(({ name }) => name);
      if (names.includes(heading)) continue;
      throw new ImportStopped(
        `it has no heading ${cited(heading)}; it has ${names.map(cited).join(", ")}`,
      );
    }
  }

  /** Reads the file as `run` does, without any storage. */
  async dryRun(show: (text: string) => void): Promise<void> {
    const { file, report } = this;
    this.#stopIfInDoubt();
    for (const heading of this.#headings ?? await headingsOfPoints(file.lines())) {
      show(headingText(heading, this.#documents, this.#topics.names));
    }
    for await (const batch of file.readings(this.#format)) {
      for (const [line, read] of batch) {
        if (typeof read === "string") report.bad(line, read);
        const row = typeof read === "string" ? undefined : this.#rowOf(line, read);
        if (row === undefined) continue;
        if (report.stored < SHOWN_ROWS) show(`Line ${line}: ${rowText(row, this.table)}`);
        report.committed([row], 0);
      }
      report.progress(`${report.stored} rows read`);
    }
    report.sameTimes = this.#sameTimes.warnings();
  }

  async run(provider: Provider): Promise<void> {
    const { file, table, report } = this;
    const store = provider.ingest();
    this.#hash = await file.hash((bytes) => report.progress(`${bytes >>> 20} MiB checked`));
    // Rollups need the values of new columns, and `unique` needs its index.
    for (let step; (step = await store.buildIndexes());) report.progress(`building ${step.index}`);
    await this.#storeLines(provider);
    for (const rollup of table.rollups ?? []) {
      await new KeptRollup(rollup, table, this.#filters, store)
        .catchUp((rows) => report.progress(`${rows} rows counted in ${rollup.name}`));
    }
  }

  /** The next rows are read while one commit runs. A second commit could outlive a failed first. */
  async #storeLines(provider: Provider): Promise<void> {
    const { file, report } = this;
    const { earlier, commit } = await this.#resume(provider);
    let rows: ImportedRow[] = [];
    let characters = 0;
    let reached = 0;
    let checksum = 0;
    let committing = Promise.resolve();
    const flush = async () => {
      await committing;
      if (rows.length > 0) committing = commit(rows, reached, checksum);
      // A failure is thrown where the commit is awaited.
      committing.catch(() => {});
      rows = [];
      characters = 0;
    };
    try {
      for await (const batch of file.readings(this.#format)) {
        for (const [line, read] of batch) {
          if (typeof read === "string") report.bad(line, read);
          else if (this.#isNew(line, read, earlier)) {
            const row = this.#rowOf(line, read);
            if (row === undefined) continue;
            characters += row.doc.length + row.topic.length;
            reached = line;
            checksum = earlier.checksum;
            if (rows.push(row) >= ROWS_A_COMMIT || characters >= CHARACTERS_A_COMMIT) await flush();
          }
        }
        report.progress(`${Math.floor(file.done * 100)}% read, ${report.stored} rows stored`);
      }
      earlier.check(Infinity);
      await flush();
    } finally {
      await committing;
    }
    report.earlier = Math.min(report.earlier, earlier.lines);
    report.sameTimes = this.#sameTimes.warnings();
    report.advice = this.#doubts.map((doubt) =>
      `The file is read as in the earlier import. If that is wrong, take it back first: ${doubt}.`
    ).concat(earlier.advice(this.#pass));
  }

  #stopIfInDoubt(): void {
    if (this.#doubts.length > 0) throw new ImportStopped(this.#doubts[0]);
  }

  /** Returns false if an earlier run has dealt with the line, and reports what became of it. */
  #isNew(line: number, reading: FileReading, earlier: EarlierPasses): boolean {
    const fault = this.#faultOf(reading);
    const topic = earlier.advance(line, reading, fault === undefined);
    if (topic === undefined) return true;
    if (fault) this.report.bad(line, fault);
    else {
      this.report.earlier++;
      this.#sameTimes.add(line, topic, reading);
    }
    return false;
  }

  #earlier(passes: readonly ImportPass[], ofOtherFiles: readonly ImportPass[]): EarlierPasses {
    if (this.#format instanceof CsvLines) {
      this.#format.topicNames.push(...namesIn(passes.flatMap(({ templates }) => templates)));
    }
    const { name } = this.table;
    return new EarlierPasses(
      passes,
      ofOtherFiles,
      this.#flags,
      name,
      this.#topics,
      this.#documents,
    );
  }

  /** Judges the earlier runs before a row is stored. Reading changes a reader, so this has its own. */
  async #checkAhead(
    passes: readonly ImportPass[],
    ofOtherFiles: readonly ImportPass[],
  ): Promise<void> {
    const { file, table, report: { now, progress } } = this;
    const silent = new ImportReport(table, this.#filters, now, () => {}, progress);
    const trial = new TableImport(file, table, this.routes, silent);
    await trial.examine(this.#flags);
    const earlier = trial.#earlier(passes, ofOtherFiles);
    for await (const batch of file.readings(trial.#format)) {
      for (const [line, read] of batch) {
        if (typeof read !== "string") earlier.advance(line, read, !this.#faultOf(read));
      }
      progress(`${Math.floor(file.done * 100)}% compared with the earlier import`);
    }
    earlier.check(Infinity);
  }

  async #resume(provider: Provider) {
    const { table, report } = this;
    const store = provider.ingest();
    const notes = await NoteStore.open(provider, IMPORT_PASSES);
    const times = new NoteStore(provider, OLDEST_IMPORTED);
    const marks = new NoteStore(provider, EXPIRY_NOTED_FROM);
    let oldest = await oldestImported(provider, table.name);
    const tableKey = table.name.toLowerCase();
    const key = `${tableKey}/${this.#hash}`;
    const isFirstImport = oldest === Infinity;
    const files = await Array.fromAsync(passesIn(provider, table.name));
    const passes = files.find(({ topic }) => topic === key)?.items ?? [];
    const repeats = new Repeats(store, table, this.#documents);
    const index = store.tables.findIndex(({ name }) => name === table.name);
    const passRow = () => notes.row(key, [...passes, this.#pass!]);
    const others = files.flatMap(({ topic, items }) => topic === key ? [] : items);
    const earlier = this.#earlier(passes, others);
    if (!earlier.hasSameCommand) this.#stopIfInDoubt();
    if (earlier.mayHaveGaps) await this.#checkAhead(passes, others);
    return {
      earlier,
      commit: async (read: readonly ImportedRow[], line: number, checksum: number) => {
        const before = this.#pass;
        for (const rollup of before ? [] : table.rollups ?? []) {
          await reachBack(store, table, rollup);
          await pruneExpired(provider, new KeptRollup(rollup, table, this.#filters, store));
        }
        const fresh = await repeats.without(read);
        const rows = fresh.map(({ topic, doc, at }) => {
          const message = {
            ...retainedText(topic, doc, fromMilliseconds(at)),
            messageId: IMPORTED_ID,
          };
          return { kind: "ingest", store, table: index, message, offset: 0 } satisfies PublishRow;
        });
        const lines = (before?.read?.lines ?? 0) + read.length;
        const ids = before?.ids && [before.ids[0], before.ids[1] + rows.length] as const;
        this.#pass = {
          ...this.#topics.rule,
          line,
          ids,
          read: { flags: earlier.flags, checksum, lines },
        };
        oldest = Math.min(oldest, ...read.map(({ at }) => at));
        await storeRows(provider, [passRow(), times.row(tableKey, oldest), ...rows]);
        report.committed(fresh, read.length - fresh.length);
        // Only the database knows where the ids begin, and it may skip some.
        const [last] = await store.lastIds([table.name]);
        if (last === ids?.[1]) return;
        const first = ids && report.stored > rows.length ? ids[0] : last - rows.length + 1;
        this.#pass = { ...this.#pass, ids: [first, last] };
        const mark = marks.row(notedFromKey(table.name), isFirstImport ? 0 : first);
        const hasMark = await marks.read(mark.message.topic) !== undefined;
        await storeRows(provider, hasMark ? [passRow()] : [passRow(), mark]);
      },
    };
  }

  /** Returns why a reading cannot be stored under any topic. */
  #faultOf({ at, fields }: FileReading): string | undefined {
    if (fields.size === 0) return "it has no value";
    if (at < FIRST_VALID_TIME) return "its time lies before 1975";
    if (at <= this.report.now + MOST_AHEAD_MS) return undefined;
    const hint = COMPACT_HOUR.test(`${at / 1000}`) ? "; for YYYYMMDDHH, add --date-order ymd" : "";
    return `its time lies in the future${hint}`;
  }

  /** Returns undefined if the line is left out, and reports why. */
  #rowOf(line: number, reading: FileReading): ImportedRow | undefined {
    const { report } = this;
    const { at, tags, fields } = reading;
    const topic = this.#topics.of(tags);
    const fault = topic && topicFault(topic);
    const unfit = this.#faultOf(reading);
    if (topic === undefined) report.withoutTopic(line, reading);
    else if (fault) report.bad(line, `${cited(topic)} is no topic: ${fault}`);
    else if (!this.#topics.takes(topic)) report.otherTopic(line, topic);
    else if (unfit) report.bad(line, unfit);
    else {
      const doc = this.#documents.of(reading);
      const route = this.#filters.findIndex((filter) => matches(filter, topic));
      const invalid = this.#tests[route]?.invalidated(doc);
      const moved = invalid
        ? undefined
        : this.#ranges[route]?.testFor(topic)?.(doc, JSON.parse(doc));
      if (moved) report.remark("Rows with an implausible value, kept only in doc", `line ${line}`);
      for (const [name, json] of fields) {
        if (this.#documents.columnOf(name) === undefined) report.withoutColumn(name);
        else if (!invalid && this.#documents.isMisfit(name, json)) report.misfit(line, name, json);
      }
      for (const tag of tags.keys()) {
        const isUsed = tag === "field" || this.#topics.names.includes(tag) ||
          this.#documents.testedPathOf(tag) !== undefined;
        if (!isUsed && !this.#documents.columnOfTag(tag)) report.unusedTag(tag);
      }
      this.#sameTimes.add(line, topic, reading);
      return { topic, at, doc: invalid ?? moved ?? doc, fields };
    }
  }
}
