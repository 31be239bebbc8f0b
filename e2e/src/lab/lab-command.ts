/**
 * Generates the `quorate` and `quorated` scripts for lab users. `quorate` authenticates as the lab's administrator and
 * lists all replicas as endpoints, so it fails over when a replica dies.
 */

import { mkdirSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { shellQuote } from '@quorate/core/text/shell-quote';
import { apiTokenFile } from '../harness/administrator';
import type { Cluster } from '../harness/cluster';
import { childEnv, executable } from '../harness/paths';

/** Returns the directory that contains the scripts, which users add to PATH. */
export const labCommandDir = (cluster: Cluster): string => path.join(cluster.dir, 'bin');

/** Writes the scripts. They are rewritten on each start because the addresses and the Node.js path may have changed. */
export const writeLabCommands = (cluster: Cluster): void => {
  const first = cluster.replica(0);
  const endpoints = cluster.replicas.map(({ publicUrl }) => publicUrl).join(',');
  const write = (name: 'quorate' | 'quorated', ...lines: string[]): void => {
    const script = ['#!/bin/sh', ...lines, `exec ${shellQuote(process.execPath)} ${shellQuote(executable(name))} "$@"`];
    writeFileSync(path.join(labCommandDir(cluster), name), `${script.join('\n')}\n`, { mode: 0o755 });
  };
  mkdirSync(labCommandDir(cluster), { recursive: true });
  write(
    'quorate',
    `: "\${QUORATE_ENDPOINTS:=${endpoints}}" "\${QUORATE_TOKEN:=$(cat ${shellQuote(apiTokenFile(first))})}"`,
    'export QUORATE_ENDPOINTS QUORATE_TOKEN',
  );
  write(
    'quorated',
    `[ -n "$QUORATE_CONFIG" ] || export QUORATE_CONFIG=${shellQuote(first.configFile)}`,
    `export PATH=${shellQuote(childEnv()['PATH'] ?? '')}`,
  );
};
