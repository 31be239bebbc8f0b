// Bundles `quorated` into dist/. The result needs only Node.js.
import { chmodSync, rmSync } from 'node:fs';
import { bundleDaemon } from './bundle-daemon.mjs';

// Packaging copies the whole directory, so files that earlier versions built here must not remain.
for (const file of ['quorated-program.js.cache', 'quorate.mjs', 'quorate.mjs.map'])
  rmSync(`dist/${file}`, { force: true });
const { executable } = await bundleDaemon('dist', { sourcemap: 'linked' });
chmodSync(executable, 0o755);
