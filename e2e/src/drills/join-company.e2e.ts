/** Two hosts that come together, on an etcd that takes several learners: both are learners before either votes, and neither depends on the other's life. */
import { describe, expect, it } from 'vitest';
import type { Cluster } from '../harness/cluster';
import { otherEtcd } from '../harness/other-etcd';
import { OWN_PROGRAMS, withEtcd } from '../harness/programs';
import type { StartOptions } from '../harness/replica-process';
import { expectSuccess } from '../harness/run-command';
import { useCluster } from '../harness/test-cluster';
import { waitFor } from '../harness/wait-for';
import { dieAt, expectKilled, startOver } from './crash-and-repeat';

/** A new cluster of one. The second host is at the door by the time that the first one starts, however slow this machine is. */
const comeTogether = async (
  cluster: Cluster,
  how: { readonly first?: StartOptions; readonly second?: StartOptions } = {},
) => {
  await startOver(cluster);
  const home = cluster.replica(0);
  const first = cluster.replica(1);
  const second = cluster.replica(2);
  for (const joiner of [first, second]) expectSuccess(`quorated join on ${joiner.name}`, await cluster.join(joiner));
  second.start(how.second);
  await waitFor(() => second.output().includes('waiting for another replica'), {
    timeoutMs: 30_000,
    what: `${second.name} to wait for its turn`,
  });
  first.start(how.first);
  return { home, first, second };
};

describe('two hosts that come together', { timeout: 120_000 }, () => {
  const programs = withEtcd(OWN_PROGRAMS, otherEtcd('3.6').dir);
  const present = useCluster('join-company', { count: 3, block: 177, programs, config: { promoteInterval: '1s' } });
  const roles = async () => (await present().members(present().replica(0))).members.map(({ role }) => role).sort();
  const expectThreeVoters = async (): Promise<void> => {
    const { replicas, replica, waitVoters, tokens } = present();
    await Promise.all(replicas.map((one) => one.waitReady()));
    await waitVoters(replica(0), ['quorate-0', 'quorate-1', 'quorate-2']);
    expect((await tokens(replica(0))).flatMap(({ uses }) => uses.map(({ memberName }) => memberName)).sort()).toEqual([
      'quorate-1',
      'quorate-2',
    ]);
  };

  it('are both learners before either has a vote, so that nobody waits for the cluster to settle', async () => {
    const { home, second } = await comeTogether(present());
    await expectThreeVoters();
    const changes = home.log().filter(({ msg }) => msg === 'learner added' || msg === 'learner promoted');
    expect(changes.slice(0, 3).map(({ msg }) => msg)).toEqual(['learner added', 'learner added', 'learner promoted']);
    expect(second.output()).not.toContain('connected for long enough');
  });

  it('give no vote to the first when it dies while it waits: the second gets one, and the cluster goes on writing', async () => {
    const { home, first, second } = await comeTogether(present(), { first: dieAt('joiner:catching-up') });
    await expectKilled(first);
    await second.waitReady();
    await waitFor(async () => (await roles()).join() === 'learner,voter,voter', {
      timeoutMs: 20_000,
      what: 'two voters and the dead learner',
    });
    await present().mint(home);
    first.start();
    await expectThreeVoters();
  });

  it('give the first its vote when the second dies as a learner that never ran', async () => {
    const { home, first, second } = await comeTogether(present(), { second: dieAt('joiner:installed') });
    await expectKilled(second);
    await first.waitReady();
    await present().mint(home);
    second.start();
    await expectThreeVoters();
  });
});
