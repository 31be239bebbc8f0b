/**
 * Kills a joining replica right after steps of the join become durable. Rerunning the join command must finish the join,
 * with no leftover learner and a token that was used exactly once. `sim/src/scenarios/joins.sim.ts` covers every step on
 * both sides.
 */
import { describe, it } from 'vitest';
import { expectSuccess } from '../harness/run-command';
import { useCluster } from '../harness/test-cluster';
import { dieAt, expectJoinedOnce, expectKilled } from './failpoints';

describe('a joining replica that crashes', () => {
  const getCluster = useCluster('join-crash', { count: 2, block: 32 });

  it('becomes a voter through the same command', { timeout: 120_000 }, async () => {
    const cluster = getCluster();
    const joiner = cluster.replica(1);
    const joinToken = await cluster.createJoinToken(await cluster.bootstrap());
    expectSuccess('quorated join', await cluster.join(joiner, { joinToken }));
    for (const point of ['reserved', 'learner-added', 'installed', 'catching-up']) {
      joiner.start(dieAt(`joiner:${point}`));
      await expectKilled(joiner);
      expectSuccess('the retry of quorated join', await cluster.join(joiner, { joinToken, isRetry: true }));
    }
    joiner.start();
    await joiner.waitReady();
    await expectJoinedOnce(cluster, joiner, joinToken);
  });
});
