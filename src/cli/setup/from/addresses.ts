/** Moves the listeners that are bound to an address of the old machine. */
import { BlockList, isIP } from "node:net";
import { isLoopback, parseAddress } from "../../../config/values/address.ts";

/**
 * Returns an address of this machine in the same network, or else one of the loopback. All
 * interfaces would open the listener to networks that its owner has kept out.
 *
 * @param networks this machine's addresses, as in `192.168.1.7/24`
 * @param taken the addresses of all listeners
 */
export function addressHere(
  text: string,
  networks: readonly string[],
  taken: ReadonlySet<string>,
): string {
  const address = parseAddress(text);
  const [host] = address.host.split("%");
  if (isIP(host) === 0 || isLoopback(address) || /^[0.:]+$/.test(host)) return text;
  const family = isIP(host) === 4 ? "ipv4" : "ipv6";
  const own = networks.map((network) => network.split("/")).filter(([ip]) =>
    isIP(ip) === isIP(host)
  );
  const covers = (ip: string, bits: number) => {
    const list = new BlockList();
    list.addSubnet(ip, bits, family);
    return list.check(host, family);
  };
  if (own.some(([ip]) => covers(ip, family === "ipv4" ? 32 : 128))) return text;
  // Every interface has the same link-local network.
  const near = own.filter(([ip, bits]) => host === address.host && covers(ip, Number(bits)))
    .map(([ip]) => family === "ipv4" ? ip : `[${ip}]`);
  const loopback = Array.from({ length: taken.size + 1 }, (_, i) => `127.0.0.${i + 1}`);
  return [...near, ...loopback].map((ip) => `${ip}:${address.port}`).find((it) => !taken.has(it))!;
}
