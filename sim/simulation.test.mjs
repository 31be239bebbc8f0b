// Runs every scenario and some fixed seeds. `npm run sim` replays each of them with its timeline.
import { rmSync } from 'node:fs';
import { dirname } from 'node:path';
import { afterAll, describe, expect, it } from 'vitest';
import { buildSimulator } from './build.mjs';
import { runSimulation } from './run.mjs';

/** Consecutive seeds cover the workloads in turn. */
const EXTENDED_SEEDS = Array.from({ length: 12 }, (_, index) => index + 1);

const program = await buildSimulator(process.env.TEST_MUTATION);
const { titles } = await runSimulation(program, { seed: 1, isListing: true });
afterAll(() => rmSync(dirname(program), { recursive: true }));

async function expectToPass(request, signal) {
  const { outcome, reason, trace } = await runSimulation(program, request, { signal });
  const replay = request.scenario === undefined ? `--seed ${request.seed}` : `--scenario "${request.scenario}"`;
  expect(outcome, `${reason}\nReplay it with: npm run sim -- ${replay}\n`).not.toBe('failed');
  return trace;
}

describe.concurrent('the simulated cluster', () => {
  it('replays a seed exactly', async ({ signal }) => {
    const request = { seed: 3, faultMinutes: 1 };
    expect(await expectToPass(request, signal)).toBe(await expectToPass(request, signal));
  });

  for (const seed of EXTENDED_SEEDS)
    it(`keeps its guarantees with seed ${seed}`, { tags: ['extended'] }, ({ signal }) =>
      expectToPass({ seed }, signal),
    );

  for (const scenario of titles) it(scenario, ({ signal }) => expectToPass({ seed: 1, scenario }, signal));
});
