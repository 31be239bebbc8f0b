import type { BuildOptions } from 'esbuild';

export declare const bundleDaemon: (
  directory: string,
  more?: BuildOptions,
) => Promise<{ readonly executable: string; readonly inputs: readonly string[] }>;
