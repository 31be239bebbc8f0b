/**
 * Generates a `quorate` wrapper script for lab users. The script authenticates as the lab's administrator and lists all
 * replicas as endpoints, so the CLI fails over when a replica dies.
 */
import { mkdirSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { apiTokenFile } from '../harness/administrator';
import type { Cluster } from '../harness/cluster';
import { executable } from '../harness/paths';

/** Returns the directory that contains the script, which users add to PATH. */
export const labCommandDir = (cluster: Cluster): string => path.join(cluster.dir, 'bin');

/** Writes the script. It is rewritten on each start because the addresses and the Node.js path may have changed. */
export const writeLabCommand = (cluster: Cluster): void => {
  const endpoints = cluster.replicas.map(({ publicUrl }) => publicUrl).join(',');
  const script = [
    '#!/bin/sh',
    `: "\${QUORATE_ENDPOINTS:=${endpoints}}" "\${QUORATE_TOKEN:=$(cat '${apiTokenFile(cluster.replica(0))}')}"`,
    'export QUORATE_ENDPOINTS QUORATE_TOKEN',
    `exec '${process.execPath}' '${executable('quorate')}' "$@"`,
  ];
  mkdirSync(labCommandDir(cluster), { recursive: true });
  writeFileSync(path.join(labCommandDir(cluster), 'quorate'), `${script.join('\n')}\n`, { mode: 0o755 });
};
