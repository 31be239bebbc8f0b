/** `npm run setup` and `npm start` in a fresh clone, with npm's cache filled and without a browser, where the machine lets us put it aside. */
import { rmSync } from 'node:fs';
import path from 'node:path';
import { outerPath } from '../harness/programs';
import { expectSuccess, runCommand } from '../harness/run-command';
import { git } from './builds';
import { partInTurn } from './in-turn';
import type { BenchScene } from './part';
import { formatMs } from './stats';
import { inThrowAwayLayer } from './throw-away-layer';

const WITHIN_MS = 30 * 60_000;
/** The median of three leaves out the one that had to fill npm's cache. */
const ROUNDS = 3;

export const setupTime = partInTurn({
  name: 'setup',
  maxRounds: ROUNDS,
  figures: {
    setup: { what: '"npm run setup" in a fresh clone', format: formatMs, wanted: { ratio: 0.8, beside: '9d9fb8d' } },
  },
  measure: async (scene) => ({ setup: await timeInClone(scene, { script: 'setup' }) }),
});

export const startTime = partInTurn({
  name: 'npm-start',
  maxRounds: ROUNDS,
  figures: {
    start: {
      what: '"npm start" in a fresh clone → three voters and their page',
      format: formatMs,
      wanted: { ratio: 0.7, beside: '9d9fb8d' },
    },
  },
  measure: async (scene) => ({
    start: await timeInClone(scene, { script: 'start', until: 'Try these in another terminal' }),
  }),
});

/** Milliseconds until the script ends, or says `until`: then it is stopped. */
const timeInClone = async (
  { build, dir, say }: BenchScene,
  { script, until }: { readonly script: string; readonly until?: string },
): Promise<number> => {
  const clone = path.join(dir, 'clone');
  const env = { ...process.env, PATH: outerPath() };
  rmSync(dir, { recursive: true, force: true });
  try {
    await git('clone', '--quiet', '--shared', build.root, clone);
    let said = '';
    let startedAt = Number.NaN;
    let reachedAt: number | null = null;
    const command = ['sh', '-ec', `echo $$; cd "$0"; exec npm run ${script}`, clone];
    const result = await runCommand(await inThrowAwayLayer(dir, command, env), {
      env,
      timeoutMs: WITHIN_MS,
      onStdout: (text) => {
        if (said === '') startedAt = performance.now();
        said += text;
        if (until === undefined || reachedAt !== null || !said.includes(until)) return;
        reachedAt = performance.now();
        process.kill(Number.parseInt(said, 10), 'SIGTERM');
      },
    });
    if (reachedAt === null) expectSuccess(`npm run ${script}`, result);
    say(said.match(/^set-up.*/gm)?.join('\n') ?? '');
    return (reachedAt ?? performance.now()) - startedAt;
  } finally {
    rmSync(dir, { recursive: true, force: true });
  }
};
