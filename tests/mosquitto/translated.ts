import { parse } from "yaml";
import { Installation } from "../../src/mosquitto/installation.ts";
import { MosquittoImport } from "../../src/mosquitto/move.ts";
import { translate } from "../../src/mosquitto/translate.ts";

/** Translates an installation with these files in this process, and writes nothing of the result. */
export function translated(files: Record<string, string | Uint8Array>) {
  const directory = Deno.makeTempDirSync();
  try {
    for (const [name, data] of Object.entries(files)) {
      const bytes = typeof data === "string" ? new TextEncoder().encode(data) : data;
      Deno.writeFileSync(`${directory}/${name}`, bytes);
    }
    const move = new MosquittoImport(`${directory}/mosquitto.conf`, "/new");
    translate(new Installation(move), undefined, move);
    return {
      users: move.users,
      said: move.notes.join("\n").replaceAll(`${directory}/`, ""),
      text: (name: string) => move.files.get(`/new/${name}`),
      get broker() {
        return parse(move.files.get("/new/saguin.yaml")!).broker;
      },
      get acl() {
        return parse(move.files.get("/new/acl.yaml")!);
      },
    };
  } finally {
    Deno.removeSync(directory, { recursive: true });
  }
}
