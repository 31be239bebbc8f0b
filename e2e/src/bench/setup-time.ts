/**
 * The "setup" and "npm-start" benchmarks time `npm run setup` and `npm start` in a fresh clone with a warm npm cache.
 * Where possible, they run without an installed Chromium.
 */
import { rmSync } from 'node:fs';
import path from 'node:path';
import { systemPath } from '../harness/binaries';
import { expectSuccess, runCommand } from '../harness/run-command';
import type { BenchEnvironment } from './benchmark';
import { git } from './builds';
import { defineInterleavedBenchmark } from './interleaved';
import { formatMs } from './stats';
import { wrapInOverlay } from './temporary-overlay';

const TIMEOUT_MS = 30 * 60_000;
/** The median of three rounds excludes the round that had to fill npm's cache. */
const ROUNDS = 3;

export const setupBenchmark = defineInterleavedBenchmark({
  name: 'setup',
  maxRounds: ROUNDS,
  metrics: {
    setup: { label: '"npm run setup" in a fresh clone', format: formatMs, target: { ratio: 0.8, baseline: '9d9fb8d' } },
  },
  measure: async (environment) => ({ setup: await timeInClone(environment, { script: 'setup' }) }),
});

export const npmStartBenchmark = defineInterleavedBenchmark({
  name: 'npm-start',
  maxRounds: ROUNDS,
  metrics: {
    start: {
      label: '"npm start" in a fresh clone until three voters and the dashboard are ready',
      format: formatMs,
      target: { ratio: 0.7, baseline: '9d9fb8d' },
    },
  },
  measure: async (environment) => ({
    start: await timeInClone(environment, { script: 'start', until: 'Try these in another terminal' }),
  }),
});

/**
 * Runs an npm script in a fresh clone. Returns the milliseconds until the script exits or prints `until`, in which case
 * it is stopped.
 */
const timeInClone = async (
  { build, dir, log }: BenchEnvironment,
  { script, until }: { readonly script: string; readonly until?: string },
): Promise<number> => {
  const clone = path.join(dir, 'clone');
  const env = { ...process.env, PATH: systemPath() };
  rmSync(dir, { recursive: true, force: true });
  try {
    await git('clone', '--quiet', '--shared', build.root, clone);
    let output = '';
    let startedAt = Number.NaN;
    let reachedAt: number | null = null;
    const command = ['sh', '-ec', `echo $$; cd "$0"; exec npm run ${script}`, clone];
    const result = await runCommand(await wrapInOverlay(dir, command, env), {
      env,
      timeoutMs: TIMEOUT_MS,
      onStdout: (text) => {
        if (output === '') startedAt = performance.now();
        output += text;
        if (until === undefined || reachedAt !== null || !output.includes(until)) return;
        reachedAt = performance.now();
        process.kill(Number.parseInt(output, 10), 'SIGTERM');
      },
    });
    if (reachedAt === null) expectSuccess(`npm run ${script}`, result);
    log(output.match(/^set-up.*/gm)?.join('\n') ?? '');
    return (reachedAt ?? performance.now()) - startedAt;
  } finally {
    rmSync(dir, { recursive: true, force: true });
  }
};
