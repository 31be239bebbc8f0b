// Bundles `quorated` into dist/. The result needs only Node.js.
import { chmodSync } from 'node:fs';
import { bundleDaemon } from './bundle-daemon.mjs';

const { executable } = await bundleDaemon('dist', { sourcemap: 'linked' });
chmodSync(executable, 0o755);
