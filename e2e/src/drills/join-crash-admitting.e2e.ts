/**
 * Kills the replica that admits a joining replica right after steps of the join become durable, several times per join.
 * The admitting replica is the only voter, so the join pauses until it restarts. The join must end with a new voter, no
 * leftover learner and a token that was used exactly once.
 */
import { describe, expect, it } from 'vitest';
import { expectSuccess } from '../harness/run-command';
import { useCluster } from '../harness/test-cluster';
import { waitFor } from '../harness/wait-for';
import { dieAt, expectJoinedOnce, expectKilled, keepRestarting, resetCluster } from './failpoints';

/**
 * Consecutive failpoints are in different cases, because a restarted replica can skip the failpoint of the next step.
 */
const CASES = ['checked, learner-added, catching-up, promoted', 'admitted, started, promote-sent'];

describe('a crash of the admitting replica', () => {
  const getCluster = useCluster('join-crash-admitting', { count: 4, block: 33, story: true });

  it.each(CASES)(
    'at each of the steps %s does not prevent the joiner from becoming a voter',
    { timeout: 120_000 },
    async (pointList) => {
      const cluster = getCluster();
      const points = pointList.split(', ');
      const first = cluster.replica(0);
      const joiner = cluster.replica(1);
      await resetCluster(cluster);
      await first.stop();
      first.start(dieAt(`admit:${points[0]}`));
      await first.waitReady();
      const joinToken = await cluster.createJoinToken(first);
      const joining = (async () => {
        const { code } = await cluster.join(joiner, { joinToken });
        if (code !== 0)
          expectSuccess('the retry of quorated join', await cluster.join(joiner, { joinToken, isRetry: true }));
        joiner.start();
      })();
      for (const [index] of points.entries()) {
        await expectKilled(first);
        const next = points[index + 1];
        first.start(next === undefined ? {} : dieAt(`admit:${next}`));
      }
      await joining;
      await first.waitReady();
      await keepRestarting(joiner);
      await expectJoinedOnce(cluster, joiner, joinToken);
    },
  );

  it('before the joiner starts etcd makes the joiner wait and log why, and the join finishes after a restart', {
    timeout: 90_000,
  }, async () => {
    const cluster = getCluster();
    await resetCluster(cluster);
    const first = cluster.replica(0);
    const joiner = cluster.replica(1);
    const joinToken = await cluster.createJoinToken(first, { name: 'nobody there' });
    expectSuccess('quorated join', await cluster.join(joiner, { joinToken }));
    joiner.start(dieAt('joiner:installed'));
    await expectKilled(joiner);
    await first.killAll();
    joiner.start();
    const isWaiting = () =>
      joiner.log().some((line) => line['code'] === 'ETCD_START_FAILED' && line['exitReason'] === 'waiting');
    await waitFor(isWaiting, { timeoutMs: 30_000, description: 'the joining replica to report why it is waiting' });
    first.start();
    await first.waitReady();
    await keepRestarting(joiner);
    await expectJoinedOnce(cluster, joiner, joinToken);
  });

  it('is tolerated without a restart, because another voter finishes the join', { timeout: 120_000 }, async () => {
    const cluster = getCluster();
    const joiner = cluster.replica(3);
    await cluster.addReplica(cluster.replica(2));
    const voters = cluster.replicas.filter((replica) => replica !== joiner);
    const joinToken = await cluster.createJoinToken(cluster.replica(0), { name: 'finished by another' });
    expectSuccess('quorated join', await cluster.join(joiner, { joinToken }));
    joiner.start();
    const admitting = await waitFor(
      () =>
        voters.find((voter) =>
          voter.log().some((line) => line.msg === 'learner added' && line['name'] === joiner.name),
        ),
      {
        timeoutMs: 30_000,
        everyMs: 5,
        description: 'a voter to admit the joining replica',
      },
    );
    await admitting.killAll();
    await keepRestarting(joiner);
    const survivor = voters.find((voter) => voter !== admitting) ?? joiner;
    const token = (await cluster.tokens(survivor)).find((candidate) => candidate.id === joinToken.token.id);
    expect(token).toMatchObject({ state: 'exhausted', uses: [{ memberName: joiner.name }] });
    admitting.start();
    await cluster.waitVoters(
      survivor,
      cluster.replicas.map((replica) => replica.name),
      30_000,
    );
  });
});
