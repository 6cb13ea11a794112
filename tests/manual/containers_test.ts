/** The settings of the container examples, with a folder in place of the container's root. */
import assert from "node:assert/strict";
import { parse, parseAllDocuments } from "yaml";
import { FirstHour } from "../support/first_hour.ts";
import { freePort } from "../support/ports.ts";
import { servedName, servers } from "../support/tls_listeners.ts";
import { example, ROOT } from "./pages.ts";

const read = (path: string) => Deno.readTextFileSync(ROOT + path);
const IMAGE = read("packaging/oci/saguin.yaml");
const KUBERNETES = read("fixtures/containers/kubernetes.yaml");
const ADMIN = { userName: "admin", password: "change-me" };

function put(root: FirstHour, path: string, text: string): void {
  Deno.mkdirSync(root.directory + path.replace(/[^/]*$/, ""), { recursive: true });
  root.write(path, text);
}

async function savesInVolume(root: FirstHour, file: string, variables: Record<string, string>) {
  const moved = (text: string) =>
    text.replace(/\/(var\/lib|run\/secrets)\//g, `${root.directory}$&`);
  put(root, "/etc/saguin/saguin.yaml", moved(file));
  if (variables.SAGUIN_PASSWORD_FILE) put(root, variables.SAGUIN_PASSWORD_FILE, ADMIN.password);
  const env = { SAGUIN_DATA: "/var/lib/saguin", SAGUIN_BIND: "127.0.0.1", ...variables };
  await root.start("-c etc/saguin/saguin.yaml", JSON.parse(moved(JSON.stringify(env))));
  const edit = { change: "add-route", route: { filter: "garden/#", table: "garden" } };
  assert.match(await root.ask(ADMIN, "/v1/operations/edits", "POST", edit), /^200 /);
  assert.match(Deno.readTextFileSync(moved("/var/lib/saguin/edits.yaml")), /garden/);
  await root.publish(ADMIN, "garden/bed", "{}");
}

function podOf(manifest: string) {
  const [files, , set] = parseAllDocuments(manifest).map((each) => each.toJS());
  const [{ env, volumeMounts }] = set.spec.template.spec.containers;
  const variables = Object.fromEntries(env.map(({ name, value }) => [name, value]));
  return { file: files.data["saguin.yaml"], variables, volumeMounts };
}

Deno.test("the manual's docker run can save", async () => {
  await using root = new FirstHour();
  const command = example("rfcs/manual/install.md", "Docker, Compose and Kubernetes", "sh");
  const variables = command.matchAll(/-e (\w+)=(\S+)/g).map((match) => match.slice(1));
  await savesInVolume(root, IMAGE, Object.fromEntries(variables));
});

Deno.test("the example for Compose can save", async () => {
  await using root = new FirstHour();
  const { services } = parse(read("fixtures/containers/compose.yaml"));
  await savesInVolume(root, IMAGE, services.saguin.environment);
});

Deno.test("the example for Kubernetes can save", async () => {
  await using root = new FirstHour();
  const { file, variables } = podOf(KUBERNETES);
  await savesInVolume(root, file, variables);
});

Deno.test("with its lines for TLS, the example for Kubernetes serves the mounted secret", async () => {
  await using root = new FirstHour();
  const port = freePort();
  const { file, variables, volumeMounts } = podOf(
    KUBERNETES.replace(/^( *)#tls /gm, "$1").replace('":1883"', `127.0.0.1:${root.port}`)
      .replace('":8883"', `127.0.0.1:${port}`),
  );
  const { mountPath } = volumeMounts.find(({ name }) => name === "tls");
  const { cert, key } = servers.issue({ commonName: "of the secret", dns: ["localhost"] });
  put(root, `${mountPath}/tls.crt`, cert);
  put(root, `${mountPath}/tls.key`, key);
  await savesInVolume(root, file, variables);
  assert.equal(await servedName(port), "of the secret");
});
