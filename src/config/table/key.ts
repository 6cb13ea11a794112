/**
 * Defines a row of the key tables. A row describes one configuration key. Parsing, error messages,
 * defaults, the fields of the resolved configuration, `--check-config --output`, the manual's page
 * and many tests are all derived from the rows.
 */

/** The value that turns off a limit, a timeout or a directory, for the keys that accept it. */
export const NONE = "none";

/** The parsed value of a key. Durations are in milliseconds and sizes in bytes. */
export type SettingValue = string | number | boolean | readonly string[];

/**
 * The kinds of values that a key can have. If a kind has a `none` property, the key accepts the
 * word `none`, and the property explains its meaning. `min` and `max` are inclusive.
 */
export type Kind =
  /** Free text. `fault` returns an error message for an invalid text. */
  | { readonly of: "text"; readonly fault?: (text: string) => string | undefined }
  /**
   * One word from a fixed list. `noun` names the words in error messages, such as "a log level".
   */
  | { readonly of: "word"; readonly noun: string; readonly words: readonly string[] }
  | { readonly of: "flag" }
  | {
    readonly of: "count";
    readonly min: number;
    readonly max: number;
    readonly none?: string;
  }
  | { readonly of: "size"; readonly min: number; readonly max: number; readonly none?: string }
  | {
    readonly of: "duration";
    readonly min: number;
    readonly max: number;
    /** True if the unit `ms` is allowed. Otherwise the duration must be whole seconds. */
    readonly subsecond: boolean;
    readonly none?: string;
  }
  /**
   * An absolute path. With `abstract`, the key also accepts `@name` for an abstract socket. With
   * `read`, the broker reads the file at startup, so it must exist.
   */
  | {
    readonly of: "path";
    readonly none?: string;
    readonly abstract?: true;
    readonly read?: true;
  }
  /** A network address in the form `host:port`. */
  | { readonly of: "address" }
  /**
   * A topic filter. The check of the enclosing block decides which wildcards and braces are
   * allowed.
   */
  | { readonly of: "filter" }
  /** The name of a storage provider. */
  | { readonly of: "provider" }
  /** File or socket permissions, written as octal digits in quotes. */
  | { readonly of: "mode" }
  /** A list of strings. */
  | { readonly of: "texts"; readonly fault?: (text: string) => string | undefined }
  /** The next three kinds are the columns, topic levels and indexes of an ingest table. */
  | { readonly of: "columns" }
  | { readonly of: "levels" }
  | { readonly of: "indexes" }
  /** A mapping of keys. A missing block is filled with defaults, unless it is `optional`. */
  | { readonly of: "block"; readonly optional?: true }
  /** Listeners, written as one mapping or as a list of mappings that each have a `name`. */
  | { readonly of: "listeners" }
  /**
   * A mapping whose keys are names that the user chooses. With `include`, a list with `!include`
   * items is also accepted.
   */
  | { readonly of: "named"; readonly noun: string; readonly include?: true }
  /**
   * A list of mappings. If `short` is set, an item may be a single string, which `short` converts
   * into keys and values.
   */
  | {
    readonly of: "rows";
    readonly short?: (item: string) => readonly (readonly [key: string, text: string])[];
  };

export type KindOf<Of extends Kind["of"]> = Extract<Kind, { of: Of }>;

/** A default that depends on other settings, or that the manual describes in words. */
export interface Derived {
  /**
   * The description of the default for the manual, such as `100KiB, or max_message_size if that is
   * smaller`.
   */
  readonly says: string;
  /**
   * Computes the default, in the notation of the file. `near` returns a key of the same block,
   * `root` returns a key by its full path, and `name` is the name of the enclosing block. The
   * result is undefined if a key that it needs is missing or invalid. Without this function, the
   * key stays absent.
   */
  readonly of?: (
    near: (key: string) => SettingValue | undefined,
    root: (path: string) => SettingValue | undefined,
    name: string,
    /** Returns the text of a key by its full path, but only if the user wrote that key. */
    written: (path: string) => string | undefined,
  ) => string | undefined;
}

export interface Key {
  /**
   * The full path of the key. `*` stands for a name that the user chooses. Keys inside list items
   * have no extra segment, as in `ingest.routes.filter`.
   */
  readonly path: string;
  readonly kind: Kind;
  /**
   * The name of the key's field in the resolved configuration, if it differs from the name that
   * `fields.ts` derives. `false` means that the key is resolved by hand.
   */
  readonly field?: string | false;
  /**
   * True if the key is always required, or the values of the block's `type` key for which it is
   * required.
   */
  readonly required?: true | readonly string[];
  /**
   * The default value, in the notation of the file. A key that has no default and is not required
   * may be absent.
   */
  readonly default?: string | Derived;
  /**
   * The values of the block's `type` key for which this key is allowed. If unset, the key is always
   * allowed.
   */
  readonly only?: readonly string[];
  /**
   * The reason for the key's restrictions. An error message prints it between the error and the
   * suggested fix.
   */
  readonly why?: string;
  /**
   * Returns a version of the value that is safe to print. It is set for keys that can contain a
   * password.
   */
  readonly shown?: (text: string) => string;
  /** The description of the key for the manual's configuration page. */
  readonly doc: string;
}

/**
 * A key that users may expect but that is not valid in this block. It has its own error message.
 */
export interface RefusedKey {
  readonly path: string;
  /** The error message, which is printed after the key's name. */
  readonly says: string;
}
