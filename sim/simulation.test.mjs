// Runs the scenarios, except the long ones, and some fixed seeds. `npm run sim` replays each of them with its timeline.
import { rmSync } from 'node:fs';
import { dirname } from 'node:path';
import { afterAll, describe, expect, it } from 'vitest';
import { buildSimulator } from './build.mjs';
import { runSimulation } from './run.mjs';

/** Consecutive seeds cover the twelve workloads in turn. `npm test` runs those of VM operations and migrations. */
const SEEDS = Array.from({ length: 12 }, (_, index) => index + 1);
const SHORT_SEEDS = [5, 6];
const extended = { tags: ['extended'] };

const program = await buildSimulator(process.env.TEST_MUTATION);
const { titles } = await runSimulation(program, { seed: 1, isListing: true });
afterAll(() => rmSync(dirname(program), { recursive: true }));

async function expectToPass(request, signal) {
  const { outcome, reason, trace } = await runSimulation(program, request, { signal });
  const { seed, faultMinutes, scenario } = request;
  const replay = scenario === undefined ? `--seed ${seed} --fault-minutes ${faultMinutes}` : `--scenario "${scenario}"`;
  expect(outcome, `${reason}\nReplay it with: npm run sim -- ${replay}\n`).not.toBe('failed');
  return trace;
}

describe.concurrent('the simulated cluster', () => {
  it('replays a seed exactly', async ({ signal }) => {
    const request = { seed: 3, faultMinutes: 1 };
    expect(await expectToPass(request, signal)).toBe(await expectToPass(request, signal));
  });

  for (const seed of SEEDS)
    it(`keeps its guarantees with seed ${seed}`, SHORT_SEEDS.includes(seed) ? {} : extended, ({ signal }) =>
      expectToPass({ seed, faultMinutes: SHORT_SEEDS.includes(seed) ? 1 : 2 }, signal),
    );

  for (const scenario of titles.filter((title) => !title.startsWith('long: ')))
    it(scenario, extended, ({ signal }) => expectToPass({ seed: 1, scenario }, signal));
});
