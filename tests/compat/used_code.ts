/**
 * Finds all code that a released test uses: in its file, in helpers, in programs that it starts and in
 * the release's source. It goes by names, so it may find more than runs.
 */
import { existsSync } from "node:fs";
import { dirname, join } from "node:path";
import { withFormerRigs, withoutLayout, withoutNames } from "./spelling.ts";
import { codesOf, DECLARATION, RUNS_NOTHING, words } from "./statements.ts";

const IMPORT = /^(?:import|export) (?!type )(?:([\w\s{},*]+) from )?"([^"]+)"/;
/** A subclass or an implementation stays whole, because other code calls it without naming a method. */
const PLAIN_CLASS = /^class \w+(<.*>)? (implements (Async)?Disposable )?\{\n/;
const MEMBER = /^(?= {2}[\w#[*])/m;
const METHOD =
  /^ {2}(?:(?:static|async|get|set|private) )*[*#]*(?!constructor|toString|toJSON)(\w+)[(<]/;
const PROGRAM = /[\w./]+\.ts(?=["`?])/g;
/** Tests talk to their own PostgreSQL server with the release's client, as they would with a package. */
const POSTGRESQL_CLIENT =
  /^src\/(storage\/postgresql\/(client\/)?(connection|statement)|config\/.*postgresql_url)\.ts$/;

/** A top-level statement, or a member of a class. */
export interface Part {
  /** The path in the release. */
  readonly path: string;
  /** It has no comments and no names of tests. */
  readonly code: string;
  /** The code without its layout, by which parts are compared. */
  readonly compact: string;
  readonly words: ReadonlySet<string>;
  /** A method counts only for a test whose code has this name. */
  readonly method?: string;
  readonly members: readonly Part[];
}

interface Module {
  readonly statements: Part[];
  /** The statements that run when the file is loaded, and declare nothing. */
  readonly bare: Part[];
  /** Each function returns what the name stands for. */
  readonly names: Map<string, () => Part[]>;
  /** The files of `export *` and of imports without names. */
  readonly included: string[];
}

function part(path: string, code: string, members: Part[] = []): Part {
  return {
    path,
    code,
    compact: withoutLayout(withFormerRigs(code)),
    words: new Set(words(code)),
    method: METHOD.exec(code)?.[1],
    members,
  };
}

function statement(path: string, text: string): Part {
  const code = withoutNames(text).replace(/^export /, "").replace(/\n+/g, "\n");
  if (!PLAIN_CLASS.test(code)) return part(path, code);
  const [head, ...members] = code.replace(/\}$/, "").split(MEMBER);
  return part(path, head, members.map((member) => part(path, member)));
}

/** The code of one unpacked release. */
export class ReleasedCode {
  readonly #modules = new Map<string, Module>();
  readonly #named = new Map<Part, Part[]>();

  constructor(private readonly folder: string) {}

  module(path: string): Module {
    const known = this.#modules.get(path);
    if (known !== undefined) return known;
    const module: Module = { statements: [], bare: [], names: new Map(), included: [] };
    for (const code of codesOf(Deno.readTextFileSync(join(this.folder, path)))) {
      const each = statement(path, code);
      module.statements.push(each);
      const [, imported, specifier] = IMPORT.exec(code) ?? [];
      const declared = DECLARATION.exec(code)?.[1];
      if (specifier !== undefined) this.#addImport(module, path, imported ?? "*", specifier);
      else if (declared !== undefined) {
        for (const name of words(declared)) {
          const overloads = module.names.get(name);
          module.names.set(name, () => [each, ...overloads?.() ?? []]);
        }
      } else if (code !== "" && !RUNS_NOTHING.test(code)) module.bare.push(each);
    }
    this.#modules.set(path, module);
    return module;
  }

  /** Whether the part runs although no code names it. */
  runsUnnamed(each: Part): boolean {
    return /^ {2}(private )?constructor\(/.test(each.code) ||
      this.module(each.path).bare.includes(each);
  }

  /** Returns the parts and all that they use. */
  usedBy(parts: readonly Part[]): Set<Part> {
    const used = new Set(parts);
    const said = new Set<string>();
    const uncalled = new Map<string, Part[]>();
    for (const each of used) {
      for (const word of each.words) {
        if (said.has(word)) continue;
        said.add(word);
        for (const method of uncalled.get(word) ?? []) used.add(method);
      }
      for (const next of this.#namedBy(each)) {
        if (next.method === undefined || said.has(next.method)) used.add(next);
        else uncalled.set(next.method, [next, ...uncalled.get(next.method) ?? []]);
      }
    }
    return used;
  }

  #namedBy(each: Part): Part[] {
    const known = this.#named.get(each);
    if (known !== undefined) return known;
    const { names, bare, included } = this.module(each.path);
    const programs = (each.code.match(PROGRAM) ?? [])
      .flatMap((name) => [join(dirname(each.path), name), join(".", name)])
      .filter((path) => this.#has(path));
    const atLoad = [
      ...each.path.endsWith("_test.ts") ? [] : bare,
      ...included.flatMap((path) => this.module(path).bare),
    ];
    const named = [
      ...each.members,
      ...[...each.words].flatMap((word) => names.get(word)?.() ?? []),
      ...atLoad.filter(({ code }) => !code.startsWith("if (import.meta.main)")),
      ...programs.flatMap((path) => this.#whole(path)),
    ];
    this.#named.set(each, named);
    return named;
  }

  #addImport(module: Module, path: string, list: string, specifier: string): void {
    const target = join(dirname(path), specifier);
    if (POSTGRESQL_CLIENT.test(target)) return;
    const isReleased = specifier.startsWith(".") && this.#has(target);
    if (list === "*") {
      if (isReleased) module.included.push(target);
      return;
    }
    for (const entry of list.split(",")) {
      const names = words(entry);
      if (names.length === 0 || names[0] === "type") continue;
      // The name stands for what a package or a file of today exports.
      const outside = { ...part(path, `${names[0]} of ${specifier}`), words: new Set<string>() };
      module.names.set(names.at(-1)!, () => {
        if (!isReleased) return specifier.startsWith("node:") ? [] : [outside];
        const found = entry.includes("*") ? undefined : this.#exported(target, names[0]);
        return found ?? this.#whole(target);
      });
    }
  }

  #exported(path: string, name: string): Part[] | undefined {
    const { names, included } = this.module(path);
    return names.get(name)?.() ?? included.map((next) => this.#exported(next, name)).find(Boolean);
  }

  #whole(path: string): Part[] {
    const { names, bare, included } = this.module(path);
    const named = [...names.values()].flatMap((partsOf) => partsOf());
    return [...named, ...bare, ...included.flatMap((next) => this.#whole(next))];
  }

  #has(path: string): boolean {
    return /^(?!today\/|\.\.).*\.ts$/.test(path) && existsSync(join(this.folder, path));
  }
}
