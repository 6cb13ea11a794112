// A table makes a row of each named item of a list, and of each line of line protocol. A field of the
// whole payload, such as `values[Oven].v`, goes by what it is in such a row, so that Save keeps its entry.

export type RowNaming = (name: string) => { field: string; by?: string[] };

const NAMED_ITEM = /\[(?!\d+\])([^\]]+)\]\.(.+)$/;

const inList: RowNaming = (name) => {
  const [, item, field = name] = NAMED_ITEM.exec(name) ?? [];
  return { field, by: item ? [item] : undefined };
};

const inLine: RowNaming = (name) => {
  // The fields of stored rows are offered beside those of the message.
  if (!name.includes(".") || /^(fields|tags)\./.test(name)) return inList(name);
  const [, tags, field = name.slice(name.indexOf(".") + 1)] = NAMED_ITEM.exec(name) ?? [];
  return { field: `fields.${field}`, by: tags?.split(",") };
};

/** In SenML, a base name holds until the next one, and a record without `n` has only that. */
function inPack(records: readonly ({ bn?: unknown; n?: unknown } | null)[]): RowNaming {
  const names = new Map<string, string>();
  let base = "";
  for (const [i, record] of records.entries()) {
    base = `${record?.bn ?? base}`;
    names.set(`${record?.n ?? i}`, `${base}${record?.n ?? ""}`);
  }
  return (name) => {
    const [, item, field] = /^payload\[([^\]]+)\]\.(.+)$/.exec(name) ?? [];
    return field && base ? { field, by: [names.get(item) ?? base + item] } : inList(name);
  };
}

/** @param payload the topic's last message, whose format is taken for that of all */
export function rowNaming(payload = ""): RowNaming {
  if (/^[^\s{["]+ [^\s=]+=/.test(payload)) return inLine;
  try {
    return /^\s*\[.*"bn"/s.test(payload) ? inPack(JSON.parse(payload)) : inList;
  } catch {
    return inList;
  }
}
