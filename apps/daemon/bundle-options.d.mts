import type { BuildOptions } from 'esbuild';

/** The esbuild options that both executables share. The caller adds the entry points and the output path. */
export declare const bundleOptions: BuildOptions;
/** The esbuild options for the programs that the daemon embeds. */
export declare const programOptions: BuildOptions;
