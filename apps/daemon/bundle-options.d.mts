import type { BuildOptions } from 'esbuild';

/** The esbuild options that both executables share. The caller adds the entry points and the output path. */
export declare const bundleOptions: BuildOptions;
/** Defines `require`, which bundled CommonJS dependencies call. */
export declare const requireBanner: string;
