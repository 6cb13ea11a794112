import type { LoadOptions } from "../config/walk.ts";
import type { Input } from "./input.ts";

export interface OutputStreams {
  readonly stdout: (text: string) => void;
  readonly stderr: (text: string) => void;
}

export interface CommandStreams extends OutputStreams {
  readonly input: Input;
}

/** For a command that loads a configuration. */
export interface LoadingStreams extends CommandStreams {
  readonly options: LoadOptions;
}
