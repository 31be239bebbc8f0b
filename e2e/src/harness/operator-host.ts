/** Runs Chromium on a host of its own, in the network namespace from which all replicas of a cluster can be reached. */
import { chmodSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import type { Cluster } from './cluster';

/**
 * An executable that starts this Chromium on the operator's host; the same Chromium when the cluster shares this host's network. Plain HTTP at
 * addresses that are not loopback gets no service worker from a browser; behind the proxy that the drill stands for it would be HTTPS, so these
 * origins are trusted.
 */
export const chromiumOnOperatorHost = ({ namespaces, dir, replicas }: Cluster, executablePath: string): string => {
  if (namespaces === null) return executablePath;
  const trusted = replicas.map(({ publicUrl }) => publicUrl).join(',');
  const command = [
    ...namespaces.enterOperator,
    executablePath,
    `--unsafely-treat-insecure-origin-as-secure=${trusted}`,
  ];
  const file = path.join(dir, 'chromium');
  writeFileSync(file, `#!/bin/sh\nexec ${command.map((word) => `'${word}'`).join(' ')} "$@"\n`);
  chmodSync(file, 0o755);
  return file;
};
