/**
 * Joins two hosts concurrently on an etcd version that allows several learners. Both become learners before either is
 * promoted, and the crash of one does not block the other.
 */
import { describe, expect, it } from 'vitest';
import { LOCAL_BINARIES, withEtcd } from '../harness/binaries';
import type { Cluster } from '../harness/cluster';
import { findEtcdVersion } from '../harness/other-etcd';
import type { StartOptions } from '../harness/replica-process';
import { expectSuccess } from '../harness/run-command';
import { useCluster } from '../harness/test-cluster';
import { waitFor } from '../harness/wait-for';
import { dieAt, expectKilled, resetCluster } from './failpoints';

/**
 * Resets the cluster to one replica and starts two joins. The second host is already queued when the first one starts,
 * however slow the test host is.
 */
const startTwoJoins = async (
  cluster: Cluster,
  startOptions: { readonly first?: StartOptions; readonly second?: StartOptions } = {},
) => {
  await resetCluster(cluster);
  const founder = cluster.replica(0);
  const first = cluster.replica(1);
  const second = cluster.replica(2);
  for (const joiner of [first, second]) expectSuccess(`quorated join on ${joiner.name}`, await cluster.join(joiner));
  second.start(startOptions.second);
  await waitFor(() => second.output().includes('waiting for another host'), {
    timeoutMs: 30_000,
    description: `${second.name} to wait for the other join`,
  });
  first.start(startOptions.first);
  return { founder, first, second };
};

describe('two hosts that join with multiple learners allowed', { timeout: 120_000 }, () => {
  const binaries = withEtcd(LOCAL_BINARIES, findEtcdVersion('3.6').dir);
  const getCluster = useCluster('join-learners', { count: 3, block: 177, binaries, config: { promoteInterval: '1s' } });
  const roles = async () =>
    (await getCluster().members(getCluster().replica(0))).members.map(({ role }) => role).sort();
  const expectThreeVoters = async (): Promise<void> => {
    const { replicas, replica, waitVoters, tokens } = getCluster();
    await Promise.all(replicas.map((joiner) => joiner.waitReady()));
    await waitVoters(replica(0), ['quorate-0', 'quorate-1', 'quorate-2']);
    expect((await tokens(replica(0))).flatMap(({ uses }) => uses.map(({ memberName }) => memberName)).sort()).toEqual([
      'quorate-1',
      'quorate-2',
    ]);
  };

  it('are both learners before either is promoted, so neither waits for the cluster to settle', async () => {
    const { founder, second } = await startTwoJoins(getCluster());
    await expectThreeVoters();
    const changes = founder.log().filter(({ msg }) => msg === 'learner added' || msg === 'learner promoted');
    expect(changes.slice(0, 3).map(({ msg }) => msg)).toEqual(['learner added', 'learner added', 'learner promoted']);
    expect(second.output()).not.toContain('connected for long enough');
  });

  it('promote only the second if the first dies while waiting, and the cluster stays writable', async () => {
    const { founder, first, second } = await startTwoJoins(getCluster(), { first: dieAt('joiner:catching-up') });
    await expectKilled(first);
    await second.waitReady();
    await waitFor(async () => (await roles()).join() === 'learner,voter,voter', {
      timeoutMs: 20_000,
      description: 'the member list to show two voters and the dead learner',
    });
    await getCluster().createJoinToken(founder);
    first.start();
    await expectThreeVoters();
  });

  it('promote the first if the second dies before starting its etcd', async () => {
    const { founder, first, second } = await startTwoJoins(getCluster(), { second: dieAt('joiner:installed') });
    await expectKilled(second);
    await first.waitReady();
    await getCluster().createJoinToken(founder);
    second.start();
    await expectThreeVoters();
  });
});
