import { judgeEtcdChange } from '@quorate/core/cluster/etcd-change';
import { readEtcdData } from '@quorate/etcd/etcd-data';
import { bytes } from '@quorate/etcd/testing/bytes';
import { otherEtcd } from '@quorate/etcd/testing/etcd-binary';
import { startTestCluster, type TestCluster } from '@quorate/etcd/testing/test-cluster';
import type { TestMember } from '@quorate/etcd/testing/test-member';
import { silentLogger } from '@quorate/kit/logger';
import { afterEach, describe, expect, it } from 'vitest';
import { mendMemberRecords } from './member-records';

const MINUTES = 4 * 60_000;
const quick = { timeoutMs: 1_000 };
const signal = new AbortController().signal;
let cluster: TestCluster | undefined;
afterEach(() => cluster?.stop());

/** Three members, two of which joined as learners: as Quorate makes them. */
const grown = async (directory: string): Promise<readonly TestMember[]> => {
  cluster = await startTestCluster(['127.0.21.71'], ['127.0.21.72', '127.0.21.73'], { etcd: directory });
  const members = [...cluster.members];
  const { client } = members[0] as TestMember;
  for (const address of ['127.0.21.72', '127.0.21.73']) {
    const member = await cluster.newcomer(`m${members.length}`, address, members);
    const { peerUrl } = member.flags;
    // etcd adds nobody for some seconds after the last change.
    const add = async () => {
      await client.memberAddLearner(peerUrl, quick).catch(() => undefined);
      return (await client.memberList()).find(({ peerUrls }) => peerUrls.includes(peerUrl))?.id;
    };
    await expect.poll(add, { timeout: 20_000 }).toBeDefined();
    const id = (await add()) ?? 0n;
    await member.use(directory);
    await member.start();
    await expect.poll(() => client.memberPromote(id, quick).catch(() => false), { timeout: 20_000 }).toBe(true);
    members.push(member);
  }
  return members;
};

const dataOf = async ({ flags }: TestMember) => {
  const data = await readEtcdData(flags.dataDir);
  if (data === null) throw new Error(`${flags.name} has a database`);
  return data;
};
const flawsOf = async (members: readonly TestMember[]) =>
  (await Promise.all(members.map(dataOf))).flatMap(({ flaws }) => flaws);

/** As the daemon does it: judged first, then exchanged. */
const exchange = async (member: TestMember, directory: string): Promise<void> => {
  await member.halt();
  await member.use(directory);
  const verdict = judgeEtcdChange({ servedBy: null, next: member.version(), data: await dataOf(member) });
  if (verdict.kind === 'refused') throw new Error(verdict.why);
  await member.use(directory);
  await member.start();
};

const expectWhole = async (members: readonly TestMember[]) => {
  for (const { client } of members) {
    expect(await client.get('kept')).toMatchObject({ value: bytes('yes') });
    const names = (await client.memberList()).map(({ name, isLearner }) => `${name}${isLearner ? ' learner' : ''}`);
    expect(names.toSorted()).toEqual(['m0', 'm1', 'm2']);
  }
};

describe('a cluster that began with an etcd that does not record promotions', () => {
  const begin = async (): Promise<readonly TestMember[]> => {
    const members = await grown(otherEtcd('stale'));
    await members[0]?.client.txn({ compares: [], then: [{ kind: 'put', key: 'kept', value: bytes('yes') }] });
    return members;
  };

  it.each([
    ['the one that began last', [0, 1, 2]],
    ['the one that began first', [2, 1, 0]],
  ])(
    'goes on with 3.6 and then 3.7, one after the other, and %s last',
    async (_title, order) => {
      const members = await begin();
      for (const directory of [otherEtcd('3.6'), otherEtcd('3.7')])
        for (const at of order) await exchange(members[at] as TestMember, directory);
      await expectWhole(members);
    },
    MINUTES,
  );

  it(
    'is refused by 3.7 before anything is lost; a sound 3.5 mends its records without another restart',
    async () => {
      const members = await begin();
      for (const member of members) await expect(exchange(member, otherEtcd('3.7'))).rejects.toThrow('as learners');
      for (const member of members) await member.use(otherEtcd('3.5'));
      await Promise.all(members.map(({ start }) => start()));
      const mend = async () => {
        for (const { client, flags } of members)
          await mendMemberRecords(
            { etcd: client, logger: silentLogger },
            (await readEtcdData(flags.dataDir))?.flaws ?? [],
            signal,
          ).catch(() => undefined);
        return flawsOf(members);
      };
      await expect.poll(mend, { timeout: 30_000 }).toEqual([]);
      for (const member of members) await exchange(member, otherEtcd('3.7'));
      await expectWhole(members);
    },
    MINUTES,
  );
});
