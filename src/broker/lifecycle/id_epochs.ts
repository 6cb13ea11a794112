import type { Configuration } from "../../config/configuration.ts";
import { toMilliseconds } from "../../platform/time/clock.ts";
import { failureOfWrite, type Provider } from "../../storage/contract.ts";
import { ALL_ROWS_STORED, leaveStopNumbers } from "../../storage/database/start/stop_numbers.ts";
import { ID_EPOCH } from "../../storage/notes/broker_kinds.ts";
import type { NoteOf } from "../../storage/notes/kind.ts";
import { NoteStore } from "../../storage/notes/store.ts";
import { hasEarlierStore } from "../../storage/opening/earlier_store.ts";
import type { Context } from "../context.ts";
import { DoubtedIds } from "../session/doubted_ids.ts";
import type { Session } from "../session/session.ts";
import { LAST_USUAL_ID, SPARE_BLOCK_IDS, SPARE_BLOCKS } from "../session/window.ts";

type Epoch = NoteOf<typeof ID_EPOCH>;

const FIRST_EPOCH: Epoch = { epoch: 0, blocks: [], freshFrom: 0 };
const TOPIC = "epoch";

/** A stop does not wait longer, since a missing stop number costs only some PUBRELs. */
const STOP_WRITE_MS = 2_000;

/** The blocks of so many epochs are remembered. That leaves the clock as many others to choose from. */
const REMEMBERED_EPOCHS = SPARE_BLOCKS / 2;

/**
 * Decides which clients may hold QoS 2 packet identifiers that the broker has forgotten. Each start that
 * may have lost in-flight rows begins a new epoch, and a session from an earlier epoch is doubted
 * for as long as it lasts. So such a start makes one write, however many sessions it finds.
 */
export class IdEpochs {
  #now = FIRST_EPOCH;
  #provider: Provider | undefined;
  #isStored = true;

  constructor(private readonly context: Context) {}

  /** The epoch of a session that begins now. */
  get current(): number {
    return this.#now.epoch;
  }

  /**
   * Call it with the restored sessions, before `sweepPositions` and before any client connects.
   * @throws StorageFailure if a read fails
   */
  async start(
    provider: Provider,
    storage: Configuration["storage"],
    sessions: Iterable<Session>,
  ): Promise<void> {
    this.#provider = provider;
    if (hasEarlierStore(provider, storage, ID_EPOCH.store)) {
      this.#now = await (await NoteStore.open(provider, ID_EPOCH)).read(TOPIC) ?? FIRST_EPOCH;
    }
    const last = this.#now;
    const newest = durable(sessions).reduce(
      (most, { lifetime }) => Math.max(most, lifetime.epoch),
      -1,
    );
    if (newest < 0) return;
    const numbers = await provider.readStopNumbers?.();
    const stoppedIn = numbers?.get(ALL_ROWS_STORED);
    const lacksHistory = provider.rolledBack || Math.max(newest, stoppedIn ?? 0) > last.epoch;
    // A memory provider has no stop numbers. It stores all rows at a stop, or is rolled back.
    if (!lacksHistory && (numbers === undefined || stoppedIn === last.epoch)) return;
    const epoch = Math.max(last.epoch, newest) + 1;
    const blocks = [...last.blocks, this.#blockBeside(last.blocks)].slice(-REMEMBERED_EPOCHS);
    const freshFrom = lacksHistory ? epoch : Math.max(last.freshFrom, epoch - REMEMBERED_EPOCHS);
    this.#now = { epoch, blocks, freshFrom };
    const failure = await failureOfWrite(this.#store(provider));
    if (failure === undefined) return;
    this.#isStored = false;
    this.context.log.warn("cannot store which packet identifiers this run uses", {
      provider: provider.name,
      error: failure.message,
    });
  }

  async #store(provider: Provider): Promise<void> {
    const notes = await NoteStore.open(provider, ID_EPOCH);
    const written = notes.writeWithReserve(TOPIC, this.#now, this.context.clock.wall());
    provider.hurry?.();
    await written;
    await provider.flush?.();
  }

  /** The clock chooses, so that two starts on copies of the same data are unlikely to take one block. */
  #blockBeside(taken: readonly number[]): number {
    let block = Math.floor(toMilliseconds(this.context.clock.wall()) / 1_000) % SPARE_BLOCKS;
    while (taken.includes(block)) block = (block + 1) % SPARE_BLOCKS;
    return block;
  }

  /** Call it when a client resumes its session, before anything is sent. */
  resumed(session: Session): void {
    const { epoch, blocks, freshFrom } = this.#now;
    if (session.lifetime.epoch >= epoch) return;
    session.outbox.doubted ??= new DoubtedIds(session, {
      firstId: LAST_USUAL_ID + 1 + blocks.at(-1)! * SPARE_BLOCK_IDS,
      isFresh: this.#isStored && session.lifetime.epoch >= freshFrom,
    }, this.context);
  }

  /** Tells the next start to stay in this epoch, if storage has every row of `sessions`. */
  async stop(sessions: Iterable<Session>): Promise<void> {
    const provider = this.#provider;
    const all = durable(sessions).toArray();
    if (provider === undefined || all.length === 0 || !this.#isStored) return;
    if (all.some(({ link, openRows }) => link !== undefined || openRows?.isWritten === false)) {
      return;
    }
    const error = await leaveStopNumbers(
      provider,
      new Map([[ALL_ROWS_STORED, this.current]]),
      STOP_WRITE_MS,
    );
    if (error === undefined) return;
    this.context.log.warn(
      "cannot store that the stop was clean; the next start takes it for a crash",
      {
        provider: provider.name,
        error,
      },
    );
  }
}

function durable(sessions: Iterable<Session>): IteratorObject<Session> {
  return Iterator.from(sessions).filter((session) => session.durable);
}
