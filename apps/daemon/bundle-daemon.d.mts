import type { BuildOptions } from 'esbuild';

/** Bundles `quorated` into `directory`. Resolves to the executable's path and the bundled source files. */
export declare const bundleDaemon: (
  directory: string,
  more?: BuildOptions,
) => Promise<{ readonly executable: string; readonly inputs: readonly string[] }>;
