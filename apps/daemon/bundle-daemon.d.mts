import type { BuildOptions, Metafile } from 'esbuild';

/** The entry points of the daemon's threads and helper processes. */
export declare const programSources: Readonly<Record<'history' | 'parser' | 'repository', string>>;
/** The esbuild options for the modules that the executable loads. */
export declare const chunkOptions: BuildOptions;
/** The esbuild options for a program of `programSources`. */
export declare const programOptions: BuildOptions;

/** Bundles `quorated` into `directory`. Resolves to the executable's path and the description of the chunks. */
export declare const bundleDaemon: (
  directory: string,
  more?: BuildOptions,
) => Promise<{ readonly executable: string; readonly metafile: Metafile }>;
