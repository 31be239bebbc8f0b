#!/usr/bin/env node
// The command `quorated` of the npm package, which contains no etcd. If the PATH has none either, the daemon uses the
// etcd that the lab fetched.
import { delimiter, join } from 'node:path';
import { which } from '../lib/exec.mjs';
import { etcdBin, root } from '../lib/paths.mjs';

const exitConfig = 78;

process.env.PATH = `${process.env.PATH ?? ''}${delimiter}${etcdBin}`;
process.on('exit', (status) => {
  if (status !== exitConfig || which('etcd') !== undefined) return;
  process.stderr.write('To download etcd, run "npx quorate-lab" once in this directory, and stop it with Ctrl-C.\n');
});
// The daemon starts its agent from this path, and watches the path for upgrades.
process.argv[1] = join(root, 'apps/daemon/dist/quorated.mjs');
await import(process.argv[1]);
