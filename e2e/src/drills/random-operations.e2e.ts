/**
 * Runs random VM operations on three replicas and two nodes, with cancellations, crashes, cluster restores and undos,
 * and compares the cluster with a model after each one. "The model-based drill" in e2e/README.md lists the checks.
 *
 * `DRILL_SEED` is a list of integers, separated by commas. `DRILL_OPERATIONS` sets the number of operations per seed.
 */
import { afterAll, describe, expect, it } from 'vitest';
import * as z from 'zod';
import { createNodeHosts } from '../harness/node-host';
import { canRunOverlay } from '../harness/overlay-requirements';
import { useCluster } from '../harness/test-cluster';
import { hasQemu } from '../harness/vm-processes';
import { OPERATIONS } from '../vm-model/operations';
import { type Counts, createCounts, formatCounts, runRandomOperations } from '../vm-model/run';
import { startTestbed } from '../vm-model/testbed';

const LONG_OPERATIONS = 500;
const IntegerSchema = z.coerce.number().int();
const SEEDS = process.env['DRILL_SEED']?.split(',') ?? ['1'];
const TARGET = IntegerSchema.parse(process.env['DRILL_OPERATIONS'] ?? LONG_OPERATIONS);
const config = { workers: { backup: { enabled: false, copies: false, retention: 100 } } };

describe.runIf(hasQemu() && canRunOverlay())('random VM operations with faults', () => {
  const runs: Counts[] = [];
  afterAll(() => {
    process.stderr.write(`Random operations with the seeds ${SEEDS.join(', ')}:\n${formatCounts(runs)}`);
  });

  describe.each(SEEDS)('seed %s', (seed) => {
    const getCluster = useCluster(`random-${seed}`, { count: 3, founders: 3, block: 167, overlay: true, config });
    const nodeHosts = createNodeHosts();
    afterAll(() => nodeHosts.close());

    it(`match the model after each of ${TARGET} operations`, { timeout: 900_000 + TARGET * 15_000 }, async () => {
      const counts = createCounts();
      runs.push(counts);
      const testbed = await startTestbed(getCluster(), nodeHosts);
      await runRandomOperations(testbed, { seed: IntegerSchema.parse(seed), target: TARGET, counts });

      // An operation that is never possible would pass every check. A short run cannot reach the rarest ones.
      const untested = OPERATIONS.map(({ kind }) => kind).filter((kind) => !counts.succeeded.has(kind));
      expect(untested.length, `untested: ${untested.join(', ')}`).toBeLessThanOrEqual(
        TARGET < LONG_OPERATIONS ? OPERATIONS.length / 2 : 0,
      );
    });
  });
});
