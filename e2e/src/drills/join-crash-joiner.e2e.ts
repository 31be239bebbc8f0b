/**
 * The joiner dies, as by kill -9, right after steps of the join became durable, several times in one join. Whatever it left behind, the same command, or the
 * daemon's mere restart, goes on to a voter; no learner dangles and the token is used exactly once.
 */
import { describe, it } from 'vitest';
import { expectSuccess } from '../harness/run-command';
import { useCluster } from '../harness/test-cluster';
import { dieAt, expectJoinedOnce, expectKilled, startOver } from './crash-and-repeat';

/** Neighbours in different joins: who goes on after a death comes past the next step alive. */
const CASES = [
  { by: 'the same command', points: 'reserved, learner-added, installed, catching-up' },
  { by: 'the same command', points: 'checked, cleared, started, promoted' },
  { by: 'the mere restart of its daemon', points: 'learner-added, installed, catching-up' },
];

describe('a joiner that dies', () => {
  const present = useCluster('join-crash-joiner', { count: 2, block: 32 });

  it.each(CASES)(
    'once its join is $points, each in turn, becomes a voter by $by',
    { timeout: 120_000 },
    async ({ by, points }) => {
      const cluster = present();
      const joiner = cluster.replica(1);
      await startOver(cluster);
      const minted = await cluster.mint(cluster.replica(0));
      expectSuccess('quorated join', await cluster.join(joiner, { minted }));
      for (const point of points.split(', ')) {
        joiner.start(dieAt(`joiner:${point}`));
        await expectKilled(joiner);
        if (by === 'the same command')
          expectSuccess('quorated join once more', await cluster.join(joiner, { minted, again: true }));
      }
      joiner.start();
      await joiner.waitReady();
      await expectJoinedOnce(cluster, joiner, minted);
    },
  );
});
