/** The platforms that saguin is built for, and where each one's runtime comes from. */

export interface Target {
  /** The target's name in the names of the built files. */
  readonly name: string;
  readonly os: "linux" | "darwin";
  readonly arch: "x86_64" | "aarch64";
  /** The target triple, as used by `deno compile --target` and `Deno.build.target`. */
  readonly triple: string;
  /** The npm package that holds the runtime. */
  readonly runtimePackage: string;
  /** The Subresource Integrity hash of the runtime package's tarball at the pinned version. */
  readonly integrity: string;
  /**
   * The C compilers that can build the launcher. The first one found is used. If the list is empty,
   * the launcher is a shell script.
   */
  readonly compilers: readonly string[];
  /** The Debian name of the architecture. Targets without a Debian package have none. */
  readonly debian?: string;
}

/**
 * The pinned Deno version, to which the `integrity` hashes belong. Building with any other version
 * fails.
 */
export const RUNTIME_VERSION = "2.9.11";

export const TARGETS: readonly Target[] = [
  {
    name: "linux-x86_64",
    os: "linux",
    arch: "x86_64",
    triple: "x86_64-unknown-linux-gnu",
    runtimePackage: "@deno/linux-x64-glibc",
    integrity:
      "sha512-YaUdEATJDlunnuEqEUeHAJqG2/GaNdtkH+hphSx1j23mQpZUFbntqL52Keok4W8WWknOV5ZB5eXOwZaB0vyt4w==",
    compilers: compilers("x86_64"),
    debian: "amd64",
  },
  {
    name: "linux-arm64",
    os: "linux",
    arch: "aarch64",
    triple: "aarch64-unknown-linux-gnu",
    runtimePackage: "@deno/linux-arm64-glibc",
    integrity:
      "sha512-j0z3MS9mE38mRUPZRfL0KrwHZxdZWkhiQ2ZMBIpn6Cq449GfcO2/08e1oJFNWtIzV3CU1XtaCkjITPjbJ6wIrA==",
    compilers: compilers("aarch64"),
    debian: "arm64",
  },
  {
    name: "macos-x86_64",
    os: "darwin",
    arch: "x86_64",
    triple: "x86_64-apple-darwin",
    runtimePackage: "@deno/darwin-x64",
    integrity:
      "sha512-zt/VwIsRri0FfGaWGbNpiNLN+TzqaX3YoYM2/E96ot9spiNjxDZS81ahF8CJ0lXmyZz27eV25El/84la2dVipA==",
    compilers: [],
  },
  {
    name: "macos-arm64",
    os: "darwin",
    arch: "aarch64",
    triple: "aarch64-apple-darwin",
    runtimePackage: "@deno/darwin-arm64",
    integrity:
      "sha512-3SbqwUcHOVCsVYZAuliHibisA4P5mLnmZg2I5zLkyWHDl3tYvIn2dtcAgiUTHPQthhmCmguWTV0S9Gym2y0FQw==",
    compilers: [],
  },
];

function compilers(arch: Target["arch"]): readonly string[] {
  const cross = `${arch}-linux-gnu-gcc`;
  const native = Deno.build.os === "linux" && Deno.build.arch === arch;
  return native ? ["cc", "gcc", cross] : [cross];
}

/** Returns the target that matches this machine, if there is one. */
export function hostTarget(): Target | undefined {
  return TARGETS.find(({ triple }) => triple === Deno.build.target);
}

/**
 * Parses a list such as `linux-x86_64,macos-arm64`. An empty list means all targets.
 * @throws Error for an unknown name
 */
export function targetsNamed(list: string | undefined): readonly Target[] {
  if (list === undefined || list === "") return TARGETS;
  return list.split(",").map((name) => {
    const target = TARGETS.find((target) => target.name === name);
    if (target !== undefined) return target;
    const known = TARGETS.map(({ name }) => name).join(", ");
    throw new Error(`"${name}" is no target; there are ${known}`);
  });
}
