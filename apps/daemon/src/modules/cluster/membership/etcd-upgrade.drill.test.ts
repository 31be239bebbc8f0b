// Tests rolling etcd upgrades with real binaries. The cluster starts on an old etcd 3.5 that does not update a member's
// database record on promotion, which newer versions depend on.

import { evaluateEtcdChange } from '@quorate/core/cluster/etcd-change';
import { readEtcdData } from '@quorate/etcd/etcd-data';
import { bytes } from '@quorate/etcd/testing/bytes';
import { etcdVersionDir } from '@quorate/etcd/testing/etcd-binary';
import { startTestCluster, type TestCluster } from '@quorate/etcd/testing/test-cluster';
import type { TestMember } from '@quorate/etcd/testing/test-member';
import { silentLogger } from '@quorate/kit/logger';
import { afterEach, describe, expect, it } from 'vitest';
import { repairMemberRecords } from './member-records';

const TEST_TIMEOUT_MS = 4 * 60_000;
const shortTimeout = { timeoutMs: 1_000 };
const signal = new AbortController().signal;
let cluster: TestCluster | undefined;
afterEach(() => cluster?.stop());

/** Starts three members. Two of them join as learners and are promoted, as in a Quorate cluster. */
const startClusterWithPromotedMembers = async (directory: string): Promise<readonly TestMember[]> => {
  cluster = await startTestCluster(['127.0.21.71'], ['127.0.21.72', '127.0.21.73'], { etcd: directory });
  const members = [...cluster.members];
  const { client, flags } = members[0] as TestMember;
  // etcd sets the cluster version shortly after it starts to serve. A member that joins before that exits.
  await expect.poll(async () => (await readEtcdData(flags.dataDir))?.clusterVersion).toBeTruthy();
  for (const address of ['127.0.21.72', '127.0.21.73']) {
    const member = await cluster.createJoiner(`m${members.length}`, address, members);
    const { peerUrl } = member.flags;
    // etcd rejects new members for a few seconds after a membership change.
    const add = async () => {
      await client.memberAddLearner(peerUrl, shortTimeout).catch(() => undefined);
      return (await client.memberList()).find(({ peerUrls }) => peerUrls.includes(peerUrl))?.id;
    };
    await expect.poll(add, { timeout: 20_000 }).toBeDefined();
    const id = (await add()) ?? 0n;
    await member.use(directory);
    await member.start();
    await expect.poll(() => client.memberPromote(id, shortTimeout).catch(() => false), { timeout: 20_000 }).toBe(true);
    members.push(member);
  }
  return members;
};

const readMemberData = async ({ flags }: TestMember) => {
  const data = await readEtcdData(flags.dataDir);
  if (data === null) throw new Error(`expected ${flags.name} to have a database`);
  return data;
};
const listRecordFlaws = async (members: readonly TestMember[]) =>
  (await Promise.all(members.map(readMemberData))).flatMap(({ flaws }) => flaws);

/** Restarts a member with another etcd version, after the same compatibility check that the daemon runs. */
const switchEtcdVersion = async (member: TestMember, directory: string): Promise<void> => {
  await member.halt();
  await member.use(directory);
  const verdict = evaluateEtcdChange({ servedBy: null, next: member.version(), data: await readMemberData(member) });
  if (verdict.kind === 'refused') throw new Error(verdict.message);
  await member.use(directory);
  await member.start();
};

const expectClusterIntact = async (members: readonly TestMember[]) => {
  for (const { client } of members) {
    expect(await client.get('kept')).toMatchObject({ value: bytes('yes') });
    const names = (await client.memberList()).map(({ name, isLearner }) => `${name}${isLearner ? ' learner' : ''}`);
    expect(names.toSorted()).toEqual(['m0', 'm1', 'm2']);
  }
};

describe('a cluster created with an etcd version that does not record promotions', () => {
  const startOldCluster = async (): Promise<readonly TestMember[]> => {
    const members = await startClusterWithPromotedMembers(etcdVersionDir('stale'));
    await members[0]?.client.txn({ compares: [], then: [{ kind: 'put', key: 'kept', value: bytes('yes') }] });
    return members;
  };

  it.each([
    ['the newest member', [0, 1, 2]],
    ['the oldest member', [2, 1, 0]],
  ])(
    'upgrades to 3.6 and then 3.7 one member at a time, with %s upgraded last',
    async (_title, order) => {
      const members = await startOldCluster();
      for (const directory of [etcdVersionDir('3.6'), etcdVersionDir('3.7')])
        for (const index of order) await switchEtcdVersion(members[index] as TestMember, directory);
      await expectClusterIntact(members);
    },
    TEST_TIMEOUT_MS,
  );

  it(
    'rejects a direct upgrade to 3.7, and allows it after a newer 3.5 has repaired the member records',
    async () => {
      const members = await startOldCluster();
      for (const member of members)
        await expect(switchEtcdVersion(member, etcdVersionDir('3.7'))).rejects.toThrow('as learners');
      for (const member of members) await member.use(etcdVersionDir('3.5'));
      await Promise.all(members.map(({ start }) => start()));
      const repair = async () => {
        for (const { client, flags } of members)
          await repairMemberRecords(
            { etcd: client, logger: silentLogger },
            (await readEtcdData(flags.dataDir))?.flaws ?? [],
            signal,
          ).catch(() => undefined);
        return listRecordFlaws(members);
      };
      await expect.poll(repair, { timeout: 30_000 }).toEqual([]);
      for (const member of members) await switchEtcdVersion(member, etcdVersionDir('3.7'));
      await expectClusterIntact(members);
    },
    TEST_TIMEOUT_MS,
  );
});
