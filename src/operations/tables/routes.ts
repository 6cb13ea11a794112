/** The routes that read tables, and those that delete the stored data of a device. */
import { unescape } from "node:querystring";
import type { Alerts } from "../../alerts/alerts.ts";
import { CERTIFICATES } from "../../topics/filter.ts";
import { eraseTopics } from "../../broker/channels/erasing.ts";
import type { SkippedChannel } from "../../broker/channels/former/former_channels.ts";
import { typesOf } from "../../config/ingest/table.ts";
import type { Settings } from "../../config/settings.ts";
import { KeyReader } from "../../ingest/queries/document_keys.ts";
import { notesOnTimes } from "../../ingest/queries/gaps.ts";
import type { Ingest } from "../../ingest/ingest.ts";
import { QueryLimitExceeded } from "../../ingest/queries/query.ts";
import { EVERY_ROW } from "../../ingest/maintenance/removal.ts";
import { toMilliseconds } from "../../platform/time/clock.ts";
import { errorText } from "../../platform/log/log.ts";
import { TemporaryFileFailure } from "../../platform/temporary_file.ts";
import { StorageFailure } from "../../storage/contract.ts";
import { flushProviders } from "../../storage/contract/flushes.ts";
import { wipeProviders } from "../../storage/contract/wiping.ts";
import type { RowChoice } from "../../storage/contract/ingest.ts";
import type { Actions } from "../actions.ts";
import {
  type HttpRequest,
  type HttpResponse,
  jsonResponse,
  textResponse,
} from "../../listeners/http/message.ts";
import { Spool } from "../../listeners/http/spool.ts";
import { MESSAGES } from "../../auth/scopes.ts";
import type { VisibleMessages } from "../alerts/unstored_rows.ts";
import type { OperationsCall } from "../router.ts";
import { answerResponse } from "./answer_text.ts";
import { DeviceList, parametersOfLast } from "./devices.ts";
import { tableWithKeys, withColumnNames } from "./keys.ts";
import { readsSparkplug } from "./list.ts";
import {
  BadParameter,
  groupedBySender,
  readCsvFormat,
  readDeletion,
  readFilter,
  readTableQuery,
  withTopicForSender,
} from "./parameters.ts";
import { readQuery, rowsResponse } from "./rows.ts";
import { asRuns } from "./runs.ts";
import type { TopicsRoute } from "../topics/route.ts";
import type { KeptSpan } from "../../ingest/maintenance/undo.ts";
import type { OperationsCore } from "../core.ts";

/** After this time, the broker answers 202 and the deletion continues in the background. */
const ANSWER_WITHIN_MS = 20_000;

const MOST_LISTED = 200;

interface DeletionOutcome {
  readonly rows: number;
  readonly figures: number;
  readonly kept?: readonly KeptSpan[];
  readonly skipped?: readonly SkippedChannel[];
}

export class TableRoutes {
  #madeSpool: Spool | undefined;

  constructor(
    private readonly broker: OperationsCore,
    private readonly tablesNow: () => Ingest | undefined,
    private readonly settings: () => Settings,
    private readonly actions: Actions,
    private readonly topics: TopicsRoute | undefined,
    private readonly alerts?: () => Alerts | undefined,
  ) {}

  /**
   * Created at first use, because a reload may add the first table, and the folder is unknown until
   * then.
   */
  get #spool(): Spool {
    return this.#madeSpool ??= new Spool(this.tablesNow()?.queries.folder);
  }

  /** Serves `ingest/<table>` and the paths below it. */
  table(call: OperationsCall): Promise<HttpResponse> {
    return answered(() => this.#table(call));
  }

  data({ request, operator }: OperationsCall): HttpResponse | Promise<HttpResponse> {
    const erase = () => answered(() => this.#eraseTopics(request, operator));
    return this.actions.run(request, operator, erase);
  }

  /** The right to read a table does not cover messages that the table has not stored. */
  #visibleMessages({ request, caller }: OperationsCall): VisibleMessages {
    let mayLook: boolean | undefined;
    const mayRead = (topic: string) =>
      (mayLook ??= this.actions.lookAtTopics(request, caller, MESSAGES)) &&
      (caller?.reads?.(topic) ?? true);
    return {
      mayRead,
      visitLast: async (each) => {
        await this.topics?.visitLast((seen, atMs) => {
          if (mayRead(seen.topic)) each(seen, atMs);
        });
      },
    };
  }

  async #table(call: OperationsCall): Promise<HttpResponse> {
    const { request, names, operator } = call;
    const ingest = this.tablesNow();
    const { method } = request;
    const name = unescape(names.name);
    const kind = "kind" in names ? unescape(names.kind) : undefined;
    const place = ingest?.store.tables.findIndex((each) => each.name === name) ?? -1;
    if (ingest === undefined || place < 0) {
      return textResponse(404, "there is no such ingest table\n");
    }
    const table = ingest.store.tables[place];
    const query = withColumnNames(table, request.query);
    if (method === "DELETE") {
      if (kind !== undefined && !/^\d+(-\d+)?$/.test(kind)) {
        return textResponse(405, "this route takes GET\n", [["Allow", "GET"]]);
      }
      return await this.actions.run(request, operator, () => {
        const choice = readDeletion(table, kind, query);
        return this.#deleting(request, operator, this.#eraseRows(ingest, place, choice));
      });
    }
    await ingest.waiting.commit(place);
    const now = toMilliseconds(this.broker.context.clock.wall());
    const { store } = ingest;
    if (kind === undefined) {
      const cutsLong = query.has("_long_docs", "start");
      query.delete("_long_docs", "start");
      const { table, keys, notes } = await tableWithKeys(store, place, "rows", query);
      const source = keys.length === 0 ? store : new KeyReader(store, place, keys);
      const rows = await source.query(readQuery(place, table, query, now));
      return rowsResponse(name, rows, this.#spool, notes, cutsLong);
    }
    if (kind === "alert-preview") {
      const { previewRule } = await import("../alerts/preview.ts");
      const { clock } = this.broker.context;
      const deps = { ingest, settings: this.settings(), alerts: this.alerts?.(), clock };
      return jsonResponse(
        200,
        await previewRule(table, request.query, deps, this.#visibleMessages(call)),
      );
    }
    if (kind === "misfits") {
      const counts = ingest.tables[place];
      return jsonResponse(200, {
        table: name,
        rows: counts?.rows ?? 0,
        misfits: await counts?.reportBeside(store, place) ?? [],
      });
    }
    if (kind !== "last" && kind !== "series" && kind !== "changes" && kind !== "devices") {
      return textResponse(404, "a table is asked for last or series, or for changes or devices\n");
    }
    const isSparkplug = readsSparkplug(this.settings(), name);
    const ofSenders = isSparkplug ? withTopicForSender(table, query) : undefined;
    const [asked, parameters] = kind === "devices"
      ? ["last", parametersOfLast(ofSenders ?? query)] as const
      : [kind, ofSenders ?? query] as const;
    const keyed = await tableWithKeys(store, place, asked, parameters);
    const read = readTableQuery(asked, place, keyed.table, parameters, now);
    // The list of devices cannot name its values, and must not fail while a new column is filled.
    const unreadable = kind === "devices" ? store.unreadable?.(name) ?? [] : [];
    const values = read.values.filter((value) => !unreadable.includes(value));
    const written = { ...read, values, keys: keyed.keys };
    const tableQuery = ofSenders ? groupedBySender(written) : written;
    const csv = readCsvFormat(query);
    const devices = kind === "devices"
      ? new DeviceList(store, tableQuery, query, now, isSparkplug, ingest.wills?.of(name))
      : undefined;
    const { range, untimed } = await notesOnTimes(store, ingest.tables[place], tableQuery);
    const found = await ingest.queries.ask(tableQuery, () => request.progress());
    const answer = await devices?.of(found) ??
      (tableQuery.withRepeats ? asRuns(found, tableQuery, query.get("_runs")) : found);
    const presentation = {
      table: name,
      types: typesOf(table),
      zone: tableQuery.zone,
      csv,
      notes: [...keyed.notes, ...range, ...untimed, ...answer.notes ?? []],
      notesOn: { ...answer.notesOn, untimed },
      more: devices?.summary(),
    };
    return await answerResponse(answer, presentation, this.#spool);
  }

  #eraseTopics(request: HttpRequest, operator: string | undefined): Promise<HttpResponse> {
    const { broker } = this;
    const ingest = this.tablesNow();
    const filter = readFilter(request.query);
    if (filter === undefined || request.query.size > 1) {
      throw new BadParameter("write one parameter, topic, with a topic filter; # is written %23");
    }
    const erase = async () => {
      await broker.peers.reports.erase(filter);
      const gone = {
        ...await eraseTopics(broker.channels, broker.retained, filter),
        rows: 0,
        figures: 0,
      };
      const { certificates } = broker.publisher;
      if (certificates !== undefined) {
        gone.values += await certificates.erase(filter);
        await this.topics?.forget(CERTIFICATES + filter);
      }
      const skipped = await broker.former.erase(filter, gone);
      broker.presence?.erased(filter);
      await this.topics?.forget(filter);
      await ingest?.eraseBirths(filter);
      for (const table of ingest?.store.tables.keys() ?? []) {
        const { rows, figures } = await this.#eraseRows(ingest!, table, { ...EVERY_ROW, filter });
        gone.rows += rows;
        gone.figures += figures;
      }
      await this.alerts?.()?.forgetTopics(filter);
      await broker.peers.erased(filter);
      return { ...gone, skipped };
    };
    return this.#deleting(request, operator, erase());
  }

  #eraseRows(ingest: Ingest, table: number, choice: RowChoice) {
    const erase = () => ingest.erase(table, choice);
    const { name } = ingest.store.tables[table];
    return this.alerts?.()?.tables.erasing(name, choice, erase) ?? erase();
  }

  #deleting(
    { path, query }: HttpRequest,
    user: string | undefined,
    work: Promise<DeletionOutcome>,
  ): Promise<HttpResponse> {
    const { log, timers } = this.broker.context;
    const fields = { user, path, what: [...query].map((pair) => pair.join("=")).join("&") };
    return new Promise((resolve) => {
      const timer = timers.after(
        ANSWER_WITHIN_MS,
        () => resolve(jsonResponse(202, { done: false })),
      );
      const flushed = work.then(async (outcome) => {
        await flushProviders(this.broker.providers.values());
        return outcome;
      }).finally(() => wipeProviders(this.broker.providers.values()));
      flushed.then(({ kept: spans = [], skipped = [], ...counted }) => {
        for (const counts of this.tablesNow()?.tables ?? []) counts.forgetExamples();
        const kept = spans.length > 0 ? spans.slice(0, MOST_LISTED) : undefined;
        const gone = { ...counted, kept_total: kept && spans.length };
        for (const span of kept ?? []) {
          log.info("an undo kept mixed buckets", { ...span, group: span.group.join() });
        }
        for (const each of skipped) log.warn("a deletion skipped a former channel", { ...each });
        log.info("a deletion is done", { ...fields, ...gone });
        resolve(jsonResponse(200, { done: true, ...gone, kept, ...skipped[0] && { skipped } }));
      }, (error) => {
        log.error("a deletion ended before it was done", { ...fields, error: errorText(error) });
        resolve(textResponse(503, `not everything was deleted: ${errorText(error)}; ask again\n`));
      }).finally(() => timer.cancel());
    });
  }
}

async function answered(answer: () => Promise<HttpResponse>): Promise<HttpResponse> {
  try {
    return await answer();
  } catch (error) {
    if (error instanceof StorageFailure) {
      return textResponse(503, `the table cannot be read: ${error.message}\n`);
    }
    if (error instanceof TemporaryFileFailure) return textResponse(503, `${error.message}\n`);
    if (error instanceof BadParameter) return textResponse(400, `${error.message}\n`);
    if (!(error instanceof QueryLimitExceeded)) throw error;
    const again = error.bound === "room" ? [["Retry-After", "1"] as const] : [];
    return textResponse(error.bound === "size" ? 400 : 503, `${error.message}\n`, again);
  }
}
