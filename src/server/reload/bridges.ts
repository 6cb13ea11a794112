import { readNamedFile } from "../../platform/files.ts";
import type { BridgeService } from "../services/bridges.ts";
import type { Prepare } from "./reload.ts";
import type { BridgeCore } from "../../bridge/core.ts";
import type { FormerBridges } from "../../bridge/former/former_bridges.ts";

/**
 * This step must run after the step for channels. `service` returns undefined until a reload adds
 * the first bridge, which calls `created`.
 */
export function reloadBridges(
  broker: () => BridgeCore,
  service: () => BridgeService | undefined,
  created: (service: BridgeService) => void,
  former: () => FormerBridges,
): Prepare {
  return async (_now, next) => {
    let bridges = service();
    if (next.bridges.length > 0) {
      const { readSecrets } = await import("../../bridge/client/secrets.ts");
      // A running bridge reports its own unreadable files, which must not prevent the reload.
      for (const bridge of next.bridges.filter((each) => !bridges?.runs(each))) {
        readSecrets(bridge, readNamedFile, (file, says) => {
          throw new Error(`bridge ${bridge.name}: ${file} ${says}`);
        });
      }
      if (bridges === undefined) {
        bridges = new (await import("../services/bridges.ts")).BridgeService({
          ...next,
          bridges: [],
        });
        await bridges.join(broker());
      }
    }
    return {
      apply: () => {
        if (bridges === undefined) return;
        created(bridges);
        bridges.want(next.bridges);
      },
      enforce: () =>
        former().configure(next.bridges, async () => {
          const buffers = bridges?.buffers ?? [];
          await bridges?.update();
          return buffers;
        }),
      report: () => {},
    };
  };
}
