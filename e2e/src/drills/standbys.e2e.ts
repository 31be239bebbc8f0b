/**
 * Tests a standby (a replica without a vote) on real clusters. In the first cluster, every replica also rotates its
 * issuing CA every ten seconds, which must have no visible effect. `sim/src/scenarios/standbys.sim.ts` covers the
 * replacement of a voter, restores and key rotations.
 */
import { describe, expect, it } from 'vitest';
import { LOCAL_BINARIES, withEtcd } from '../harness/binaries';
import { createEtcdInstallation } from '../harness/installed-etcd';
import { findEtcdVersion } from '../harness/other-etcd';
import { testDir } from '../harness/paths';
import type { Replica } from '../harness/replica';
import { expectSuccess } from '../harness/run-command';
import { useCluster } from '../harness/test-cluster';
import { waitForVersion } from '../harness/upgradable-installation';
import { waitFor } from '../harness/wait-for';
import { startClientWrites } from '../traffic/client-writes';

const WAIT = { timeoutMs: 60_000 };

describe('a standby', () => {
  const binaries = withEtcd(LOCAL_BINARIES, findEtcdVersion('3.7').dir);
  const config = { rotateEvery: '10s', promoteInterval: '1s', rejoin: 'approval' } as const;
  const getCluster = useCluster('standbys', { count: 4, founders: 3, block: 134, story: true, binaries, config });
  const run = async (via: Replica, ...args: string[]) =>
    expectSuccess(args.join(' '), await via.quorate(args, WAIT)).stdout;
  const roles = async (via: Replica) =>
    (await getCluster().members(via)).members
      .map(({ role, phase }) => `${role}${phase === 'ready' ? '' : ` ${phase}`}`)
      .join();
  const waitForRoles = (via: Replica, expected: string) =>
    waitFor(async () => expect(await roles(via)).toBe(expected) ?? true, {
      ...WAIT,
      description: `${via.name} to list ${expected}`,
    });

  it('is created by demoting a voter without a restart, and lets another standby join', async () => {
    const { bootstrap, join, replica, replicas, waitVoters, status, adminToken } = getCluster();
    const first = await bootstrap();
    const demoted = replica(2);
    const spare = replica(3);
    await waitVoters(first, ['quorate-0', 'quorate-1', 'quorate-2']);
    expect((await first.quorate(['cluster', 'member', 'set', '--standby', demoted.name, '--yes'])).stderr).toContain(
      'MEMBER_REMOVE_UNSAFE',
    );
    const pid = demoted.pid();
    const writes = startClientWrites({ replicas: replicas.slice(0, 2), adminToken });
    expect(await run(first, 'cluster', 'member', 'set', '--standby', demoted.name, '--yes', '--force')).toContain(
      'is now a standby',
    );
    await demoted.waitReady(WAIT);
    expect(demoted.pid()).toBe(pid);
    const { invitation } = JSON.parse(await run(demoted, 'host', 'add', '--standby', '--json'));
    expectSuccess('quorated join', await join(spare, { invitation }));
    spare.start();
    await spare.waitReady(WAIT);
    await waitForRoles(spare, 'voter,voter,standby,standby');
    expect((await status(first)).healthChecks.filter(({ code }) => code === 'JOIN_INCOMPLETE')).toEqual([]);
    await run(spare, 'cluster', 'member', 'set', '--voter', demoted.name, '--yes');
    await waitForRoles(demoted, 'voter,voter,voter,standby');
    expect((await writes.stop()).failed).toEqual([]);
  });

  it('reads writes from other replicas, accepts writes, and is defragmented', async () => {
    const voter = getCluster().replica(0);
    const standby = getCluster().replica(3);
    for (let round = 0; round < 20; round += 1) {
      const [writer, reader] = round % 2 === 0 ? [voter, standby] : [standby, voter];
      await writer.mutate('kv.put', { key: 'master', value: String(round) });
      expect(await reader.query('kv.get', { key: 'master' })).toMatchObject({ value: String(round) });
    }
    expect(await run(standby, 'kv', 'get', 'master', '--local')).toContain('19');
    await run(standby, 'file', 'put', standby.configFile);
    await expect.poll(() => run(voter, 'file', 'list'), { timeout: 30_000 }).toContain('4 of 4');
    expect(
      (
        await standby.call({
          method: 'POST',
          path: '/v1/cluster/database/defragment',
          token: getCluster().adminToken(),
        })
      ).status,
    ).toBe(202);
    const state = () => standby.query('tasks.get', { id: 'database.defragment' });
    await waitFor(async () => expect(await state()).toMatchObject({ state: 'succeeded' }) ?? true, {
      ...WAIT,
      description: 'the defragmentation to finish',
    });
    const listEventTypes = async () => (await getCluster().events(voter, standby.name)).map(({ type }) => type);
    await expect.poll(listEventTypes, { timeout: WAIT.timeoutMs }).toContain('certificates.rotated');
  });
});

describe('a cluster with a standby', () => {
  const etcd = createEtcdInstallation(testDir('standbys-bin'));
  etcd.install('3.6');
  const binaries = withEtcd(LOCAL_BINARIES, etcd.dir);
  const getCluster = useCluster('standbys-renewed', {
    count: 4,
    founders: 3,
    block: 135,
    story: true,
    binaries,
    config: { promoteInterval: '1s' },
  });
  const run = async (via: Replica, ...args: string[]) =>
    expectSuccess(args.join(' '), await via.quorate(args, { timeoutMs: 240_000 })).stdout;
  /**
   * Asserts that all four replicas are ready in their original roles, and that a write through the standby is readable
   * on a voter.
   */
  const expectHealthy = async (value: string): Promise<void> => {
    const { members, replica } = getCluster();
    const roles = async () => (await members(replica(3))).members.map(({ role, phase }) => `${role} ${phase}`);
    await expect
      .poll(roles, { timeout: WAIT.timeoutMs })
      .toEqual(['voter ready', 'voter ready', 'voter ready', 'standby ready']);
    await replica(3).mutate('kv.put', { key: 'master', value });
    expect(await replica(0).query('kv.get', { key: 'master' })).toMatchObject({ value });
  };

  it('upgrades etcd on all replicas, including the standby, without a failed write', { timeout: 400_000 }, async () => {
    const { bootstrap, join, replica, replicas, adminToken, waitVoters } = getCluster();
    const first = await bootstrap();
    const standby = replica(3);
    await waitVoters(first, ['quorate-0', 'quorate-1', 'quorate-2']);
    const { invitation } = JSON.parse(await run(first, 'host', 'add', '--standby', '--json'));
    expectSuccess('quorated join', await join(standby, { invitation }));
    standby.start();
    await standby.waitReady(WAIT);
    await expectHealthy('before');
    const writes = startClientWrites({ replicas, adminToken });
    await writes.warmUp();
    const version = etcd.install('3.7');
    await run(replica(0), 'cluster', 'upgrade', '--yes');
    expect((await writes.stop()).failed).toEqual([]);
    await waitForVersion(getCluster(), 'etcdVersion', version);
    await expectHealthy('upgraded');
  });
});
