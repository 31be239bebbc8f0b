// @module-tag extended
import { mkdir, open, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { type ClusterStatus, ClusterStatusSchema } from '@quorate/core/api/cluster';
import { createClusterCa } from '@quorate/pki/ca';
import { writeClusterCa } from '@quorate/pki/ca-files';
import { createClusterKey, saveClusterKey } from '@quorate/pki/cluster-key';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { createLocalReplica, type LocalReplica, type Run } from './testing/local-replica';

const ADDRESSES = ['127.0.88.21', '127.0.88.22', '127.0.88.23'];
/** Stored as it is, within a record. */
const MARK = 'the-mark-of-the-drill';
const replicas: LocalReplica[] = [];
const runs = new Map<LocalReplica, Run>();

const initial_cluster = ADDRESSES.map((address, index) => `n${index}=https://${address}:2380`).join(',');
const part = {
  etcd: { mode: 'bootstrap', initial_cluster },
  membership: { promote_interval: '1h' },
  maintenance: { hash_interval: '2s' },
};

beforeAll(async () => {
  const ca = await createClusterCa({ now: Date.now });
  const clusterKey = createClusterKey();
  for (const [index, address] of ADDRESSES.entries()) {
    const replica = await createLocalReplica(address, `n${index}`);
    replicas.push(replica);
    await mkdir(join(replica.dataDir, 'ca'), { recursive: true });
    await writeClusterCa(
      {
        certFile: join(replica.dataDir, 'ca', 'cluster-ca.crt'),
        keyFile: join(replica.dataDir, 'ca', 'cluster-ca.key'),
      },
      ca,
    );
    await saveClusterKey(join(replica.dataDir, 'ca', 'cluster.key'), clusterKey);
  }
  await Promise.all(replicas.map(async (replica) => runs.set(replica, await replica.serve(part))));
}, 150_000);
afterAll(async () => {
  for (const replica of replicas.splice(0)) await replica.remove();
}, 60_000);

const at = (index: number): LocalReplica => {
  const replica = replicas[index];
  if (replica === undefined) throw new Error('there are three replicas');
  return replica;
};
const status = async (replica: LocalReplica): Promise<ClusterStatus> =>
  ClusterStatusSchema.parse(await replica.call('query', 'cluster.status'));
const write = (replica: LocalReplica, name: string) =>
  replica.call('mutation', 'joinTokens.create', { kind: 'cluster', name });

/** Changes one letter of every copy of the mark in the file: a value that a disk or a memory changed. */
const flip = async (file: string): Promise<number> => {
  const bytes = await readFile(file);
  const handle = await open(file, 'r+');
  let found = 0;
  try {
    for (let from = bytes.indexOf(MARK); from >= 0; from = bytes.indexOf(MARK, from + 1)) {
      await handle.write('T', from);
      found += 1;
    }
  } finally {
    await handle.close();
  }
  return found;
};

describe('a value that changed on the disk of one member', () => {
  it('is found by comparison, and that member alone is named and stopped', async () => {
    await write(at(0), MARK);
    const follower = replicas.findIndex((_, index) => index > 0);
    const victim = at(follower);
    await expect
      .poll(async () => (await status(victim)).members.filter(({ phase }) => phase === 'ready').length, {
        timeout: 20_000,
      })
      .toBe(3);
    // etcd writes its database at most 100 ms after a change, and always before it ends.
    await runs.get(victim)?.stop();
    expect(await flip(join(victim.dataDir, 'etcd', 'member', 'snap', 'db'))).toBeGreaterThan(0);
    runs.set(victim, victim.start(part));

    const corrupt = async (replica: LocalReplica) =>
      (await status(replica)).healthChecks.find(({ code }) => code === 'MEMBER_CORRUPT') ?? null;
    await expect
      .poll(() => corrupt(at(0)), { timeout: 60_000, interval: 300 })
      .toMatchObject({
        severity: 'critical',
        subject: `n${follower}`,
        evidence: expect.stringMatching(
          /^at revision \d+, the hash is [0-9a-f]{8} on n\d but [0-9a-f]{8} on n\d, n\d$/,
        ),
      });
    await expect
      .poll(async () => (await victim.state())?.log.at(-1), { timeout: 20_000 })
      .toMatch(/^this replica is fenced/);
    // Its own page says so as well, from its next look at the cluster on.
    await expect.poll(() => corrupt(victim), { timeout: 20_000 }).toMatchObject({ subject: `n${follower}` });
    // Its etcd is gone; the others do not mind.
    await expect
      .poll(async () => (await status(at(0))).members.find(({ name }) => name === `n${follower}`)?.phase, {
        timeout: 20_000,
      })
      .toBe('unreachable');
    await expect(write(at(0), 'after')).resolves.toBeDefined();
    expect((await status(at(0))).quorum.hasQuorum).toBe(true);
    expect((await status(at(0))).healthChecks.map(({ code }) => code)).not.toContain('ALARM_CORRUPT');
  }, 120_000);

  it('is told as an event, once', async () => {
    const events = async () =>
      JSON.stringify(await at(0).call('query', 'events.list', { limit: 50 })).split('member.corrupt').length - 1;
    await expect.poll(events, { timeout: 10_000 }).toBe(1);
  });

  it('keeps its member stopped over a restart, and says why', async () => {
    const victim = at(1);
    await runs.get(victim)?.stop();
    const run = victim.start(part);
    runs.set(victim, run);
    await expect
      .poll(async () => (await victim.state())?.log.some((line) => line.startsWith('this replica is fenced')), {
        timeout: 20_000,
      })
      .toBe(true);
    expect((await victim.state())?.stage).toBe('starting');
    await expect
      .poll(async () => (await status(victim)).healthChecks.some(({ code }) => code === 'MEMBER_CORRUPT'), {
        timeout: 20_000,
      })
      .toBe(true);
    expect(await run.stop()).toBe('stopped');
  }, 60_000);

  it('is overcome by rebuilding the member: removed, its data aside, joined again', async () => {
    const victim = at(1);
    const run = victim.start(part);
    runs.set(victim, run);
    const marked = async () => (await status(at(0))).members.find(({ name }) => name === 'n1');
    await expect
      .poll(async () => (await victim.state())?.log.some((line) => line.startsWith('this replica is fenced')), {
        timeout: 20_000,
      })
      .toBe(true);
    const before = await marked();
    await expect(
      at(0).call('mutation', 'cluster.rebuildMember', {
        id: (await status(at(0))).members.find(({ name }) => name === 'n2')?.id,
      }),
    ).rejects.toThrow('CONFLICT');
    await at(0).call('mutation', 'cluster.rebuildMember', { id: before?.id });
    // A real daemon begins its next run by itself.
    expect(await run.end).toBe('restart');
    runs.set(victim, await victim.serve(part));
    await expect.poll(async () => (await marked())?.phase, { timeout: 20_000 }).toBe('ready');
    expect((await marked())?.id).not.toBe(before?.id);
    await expect
      .poll(async () => (await status(at(0))).quorum, { timeout: 20_000 })
      .toMatchObject({ voters: 3, reachable: 3 });
    await expect
      .poll(async () => (await status(at(0))).healthChecks.map(({ code }) => code), { timeout: 20_000 })
      .not.toContain('MEMBER_CORRUPT');
  }, 120_000);
});
