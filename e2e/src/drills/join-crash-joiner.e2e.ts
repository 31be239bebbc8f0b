/**
 * Kills the joining replica right after steps of the join become durable, several times per join. Rerunning the join
 * command, or just restarting the daemon, must finish the join, with no leftover learner and a token that was used
 * exactly once.
 */
import { describe, it } from 'vitest';
import { expectSuccess } from '../harness/run-command';
import { useCluster } from '../harness/test-cluster';
import { dieAt, expectJoinedOnce, expectKilled, resetCluster } from './failpoints';

/**
 * Consecutive failpoints are mostly in different cases, because a restarted replica can skip the failpoint of the next
 * step.
 */
const CASES = [
  { by: 'the same command', points: 'reserved, learner-added, installed, catching-up' },
  { by: 'the same command', points: 'checked, cleared, started, promoted' },
  { by: 'a daemon restart', points: 'learner-added, installed, catching-up' },
];

describe('a joining replica that crashes', () => {
  const getCluster = useCluster('join-crash-joiner', { count: 2, block: 32 });

  it.each(CASES)(
    'at each of the steps $points becomes a voter through $by',
    { timeout: 120_000 },
    async ({ by, points }) => {
      const cluster = getCluster();
      const joiner = cluster.replica(1);
      await resetCluster(cluster);
      const joinToken = await cluster.createJoinToken(cluster.replica(0));
      expectSuccess('quorated join', await cluster.join(joiner, { joinToken }));
      for (const point of points.split(', ')) {
        joiner.start(dieAt(`joiner:${point}`));
        await expectKilled(joiner);
        if (by === 'the same command')
          expectSuccess('the retry of quorated join', await cluster.join(joiner, { joinToken, isRetry: true }));
      }
      joiner.start();
      await joiner.waitReady();
      await expectJoinedOnce(cluster, joiner, joinToken);
    },
  );
});
