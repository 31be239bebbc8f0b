// Bundles `quorate` into dist/quorate.mjs, a single file that needs only Node.js.
import { chmodSync } from 'node:fs';
import { bundleOptions } from '@quorate/daemon/bundle-options';
import { build } from 'esbuild';

const outfile = 'dist/quorate.mjs';
await build({ ...bundleOptions, entryPoints: ['src/main.ts'], outfile, sourcemap: 'linked' });
chmodSync(outfile, 0o755);
