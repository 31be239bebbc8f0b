// Bundles the two executables into dist/. Nothing to install beside Node.
import { chmodSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { build } from 'esbuild';
import { bundleDaemon } from './bundle-daemon.mjs';
import { bundleOptions } from './bundle-options.mjs';

const outdir = 'dist';
const sourcemap = 'linked';

// Builds of 0.3.2 left this file behind, and packaging copies the whole directory.
rmSync(join(outdir, 'quorated-program.js.cache'), { force: true });
await bundleDaemon(outdir, { sourcemap });
await build({ ...bundleOptions, entryPoints: ['src/cli/quorate.ts'], outdir, outExtension: { '.js': '.mjs' }, sourcemap });
// What is copied from here to a host runs there as it is; also over an older one.
for (const program of ['quorated.mjs', 'quorate.mjs']) chmodSync(join(outdir, program), 0o755);
