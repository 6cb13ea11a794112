/** Reads who has declared the durable AMQP objects of the default virtual host. It takes no lock. */
import { Buffer } from "node:buffer";
import { VHOST_PREFIX } from "../../storage/contract/amqp.ts";
import type { SiteProviders } from "./note.ts";
import { openSiteData } from "./site_data.ts";

/** `owner` is an owner's text, as `amqp/owner.ts` describes it. */
export interface StoredAmqpOwners {
  /** The queues and exchanges. `passesOn` means that a dead-letter or alternate exchange is set. */
  readonly declared: { owner: string; name: string; passesOn: boolean }[];
  readonly bound: { owner: string; exchange: string; key: string }[];
}

/** @throws Error if the database cannot be read */
export async function storedAmqpOwners(
  site: SiteProviders,
): Promise<StoredAmqpOwners> {
  const { amqp, storage } = site.configuration;
  const owners: StoredAmqpOwners = { declared: [], bound: [] };
  const provider = storage.providers.get(amqp!.storage);
  if (provider === undefined || provider.type === "memory") return owners;
  await using data = await openSiteData(site, provider);
  async function* rowsOf(tables: readonly string[], owner: string, name: string, more: string) {
    for (const table of tables) {
      // The first release with AMQP recorded no users.
      if (!(await data.columns(table)).includes(owner)) continue;
      const sql = `SELECT ${owner}, ${name}, ${more} FROM ${table} ` +
        `WHERE ${owner} IS NOT NULL AND ${name} NOT LIKE '${VHOST_PREFIX}%'`;
      yield* data.rows(table, sql);
    }
  }
  for await (const row of rowsOf(["amqp_queue", "amqp_exchange"], "declared_by", "name", "args")) {
    const args = Buffer.from(row[2] as Uint8Array);
    const passesOn = args.includes("x-dead-letter-exchange") || args.includes("alternate-exchange");
    owners.declared.push({ owner: `${row[0]}`, name: `${row[1]}`, passesOn });
  }
  const bindings = ["amqp_bind", "saguin_amqp_exchange_bind"];
  for await (const [owner, exchange, key] of rowsOf(bindings, "bound_by", "exchange", "rkey")) {
    owners.bound.push({ owner: `${owner}`, exchange: `${exchange}`, key: `${key}` });
  }
  return owners;
}
