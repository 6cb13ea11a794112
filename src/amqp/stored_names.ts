/** The stored names with which a broker cannot start. */
import { type ExchangeType, isExchangeType } from "./exchanges/exchange.ts";
import { splitName } from "./hosts/names.ts";

export function demandExchangeType(name: string, type: string): asserts type is ExchangeType {
  if (isExchangeType(type)) return;
  throw new Error(`exchange '${name}' is stored with the type '${type}', which this is not`);
}

export function demandOtherHost(storedName: string, defaultName: string): void {
  if (storedName !== defaultName) return;
  throw new Error(
    `broker.amqp.vhost is '${storedName}', but another virtual host is stored under that name; ` +
      "write the earlier value of broker.amqp.vhost again, or choose a name that is not in use",
  );
}

/** Each row begins with a name. That of an exchange also has its type. */
export function demandRecoverable(
  vhost: string,
  rows: Record<"exchanges" | "queues" | "hosts", readonly unknown[][]>,
): void {
  for (const [name] of rows.hosts) demandOtherHost(`${name}`, vhost);
  for (const [name] of [...rows.exchanges, ...rows.queues]) {
    demandOtherHost(splitName(`${name}`)[0], vhost);
  }
  for (const [name, type] of rows.exchanges) demandExchangeType(splitName(`${name}`)[1], `${type}`);
}
