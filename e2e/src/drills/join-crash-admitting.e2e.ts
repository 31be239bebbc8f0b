/**
 * The replica that admits a joiner dies, as by kill -9, right after steps of the join became durable, several times in one join. It is the only voter:
 * nothing goes on until it is back. The join ends with a voter, no learner dangles and the token is used exactly once.
 */
import { describe, expect, it } from 'vitest';
import { expectSuccess } from '../harness/run-command';
import { useCluster } from '../harness/test-cluster';
import { waitFor } from '../harness/wait-for';
import { dieAt, expectJoinedOnce, expectKilled, keepRestarting, startOver } from './crash-and-repeat';

/** Neighbours in different joins: who goes on after a death comes past the next step alive. */
const CASES = ['checked, learner-added, catching-up, promoted', 'admitted, started, promote-sent'];

describe('an admitting replica that dies', () => {
  const present = useCluster('join-crash-admitting', { count: 4, block: 33, story: true });

  it.each(CASES)(
    'once the join is %s, each in turn, comes back, and the joiner becomes a voter',
    { timeout: 120_000 },
    async (inTurn) => {
      const cluster = present();
      const points = inTurn.split(', ');
      const first = cluster.replica(0);
      const joiner = cluster.replica(1);
      await startOver(cluster);
      await first.stop();
      first.start(dieAt(`admit:${points[0]}`));
      await first.waitReady();
      const minted = await cluster.mint(first);
      const joining = (async () => {
        const { code } = await cluster.join(joiner, { minted });
        if (code !== 0) expectSuccess('quorated join once more', await cluster.join(joiner, { minted, again: true }));
        joiner.start();
      })();
      for (const [at] of points.entries()) {
        await expectKilled(first);
        const next = points[at + 1];
        first.start(next === undefined ? {} : dieAt(`admit:${next}`));
      }
      await joining;
      await first.waitReady();
      await keepRestarting(joiner);
      await expectJoinedOnce(cluster, joiner, minted);
    },
  );

  it('before the joiner could start its etcd lets it wait and say why, and become a voter when both are back', {
    timeout: 90_000,
  }, async () => {
    const cluster = present();
    await startOver(cluster);
    const first = cluster.replica(0);
    const joiner = cluster.replica(1);
    const minted = await cluster.mint(first, { name: 'nobody there' });
    expectSuccess('quorated join', await cluster.join(joiner, { minted }));
    joiner.start(dieAt('joiner:installed'));
    await expectKilled(joiner);
    await first.killAll();
    joiner.start();
    const waits = () =>
      joiner.log().some((line) => line['code'] === 'ETCD_START_FAILED' && line['exitReason'] === 'waiting');
    await waitFor(waits, { timeoutMs: 30_000, what: 'the joiner to say why it waits' });
    first.start();
    await first.waitReady();
    await keepRestarting(joiner);
    await expectJoinedOnce(cluster, joiner, minted);
  });

  it('and stays away is not missed: another voter finishes the join', { timeout: 120_000 }, async () => {
    const cluster = present();
    const joiner = cluster.replica(3);
    await cluster.grow(cluster.replica(2));
    const voters = cluster.replicas.filter((replica) => replica !== joiner);
    const minted = await cluster.mint(cluster.replica(0), { name: 'finished by another' });
    expectSuccess('quorated join', await cluster.join(joiner, { minted }));
    joiner.start();
    const admitting = await waitFor(
      () =>
        voters.find((voter) =>
          voter.log().some((line) => line.msg === 'learner added' && line['name'] === joiner.name),
        ),
      {
        timeoutMs: 30_000,
        everyMs: 5,
        what: 'a voter to admit the joiner',
      },
    );
    await admitting.killAll();
    await keepRestarting(joiner);
    const other = voters.find((voter) => voter !== admitting) ?? joiner;
    const token = (await cluster.tokens(other)).find((one) => one.id === minted.token.id);
    expect(token).toMatchObject({ state: 'exhausted', uses: [{ memberName: joiner.name }] });
    admitting.start();
    await cluster.waitVoters(
      other,
      cluster.replicas.map((replica) => replica.name),
      30_000,
    );
  });
});
