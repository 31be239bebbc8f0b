// Runs three in-process replicas and corrupts one member's database file. The tests run in order and share the cluster.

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
/** A string that is stored verbatim in a record, so that the test can find it in the database file. */
const MARKER = 'the-mark-of-the-drill';
const replicas: LocalReplica[] = [];
const runs = new Map<LocalReplica, Run>();

const initial_cluster = ADDRESSES.map((address, index) => `n${index}=https://${address}:2380`).join(',');
const config = {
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
  await Promise.all(replicas.map(async (replica) => runs.set(replica, await replica.serve(config))));
}, 150_000);
afterAll(async () => {
  for (const replica of replicas.splice(0)) await replica.remove();
}, 60_000);

const replicaAt = (index: number): LocalReplica => {
  const replica = replicas[index];
  if (replica === undefined) throw new Error(`replica ${index} does not exist`);
  return replica;
};
const getStatus = async (replica: LocalReplica): Promise<ClusterStatus> =>
  ClusterStatusSchema.parse(await replica.call('query', 'cluster.status'));
const write = (replica: LocalReplica, name: string) =>
  replica.call('mutation', 'joinTokens.create', { kind: 'cluster', name });

/**
 * Simulates a disk or memory error by changing one letter in every occurrence of the marker. Returns the number of
 * occurrences.
 */
const corruptMarker = async (file: string): Promise<number> => {
  const bytes = await readFile(file);
  const handle = await open(file, 'r+');
  let count = 0;
  try {
    for (let from = bytes.indexOf(MARKER); from >= 0; from = bytes.indexOf(MARKER, from + 1)) {
      await handle.write('T', from);
      count += 1;
    }
  } finally {
    await handle.close();
  }
  return count;
};

describe("a corrupt value in one member's database", () => {
  it('is detected by comparing hashes, and only that member is reported and stopped', async () => {
    await write(replicaAt(0), MARKER);
    const follower = replicas.findIndex((_, index) => index > 0);
    const victim = replicaAt(follower);
    await expect
      .poll(async () => (await getStatus(victim)).members.filter(({ phase }) => phase === 'ready').length, {
        timeout: 20_000,
      })
      .toBe(3);
    // The member keeps running, because etcd's own check at startup could find the change first. etcd maps the file
    // into memory, and writes it at most 100 ms after a change.
    const database = join(victim.dataDir, 'etcd', 'member', 'snap', 'db');
    await expect.poll(() => corruptMarker(database)).toBeGreaterThan(0);
    // A concurrent commit can have copied the original value to another page.
    await expect.poll(() => corruptMarker(database)).toBe(0);

    const findCorruptionCheck = async (replica: LocalReplica) =>
      (await getStatus(replica)).healthChecks.find(({ code }) => code === 'MEMBER_CORRUPT') ?? null;
    await expect
      .poll(() => findCorruptionCheck(replicaAt(0)), { timeout: 60_000, interval: 300 })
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
    // The corrupt replica also reports the problem, after its next poll of the cluster.
    await expect
      .poll(() => findCorruptionCheck(victim), { timeout: 20_000 })
      .toMatchObject({ subject: `n${follower}` });
    // The corrupt replica's etcd is stopped, and the other members keep working.
    await expect
      .poll(async () => (await getStatus(replicaAt(0))).members.find(({ name }) => name === `n${follower}`)?.phase, {
        timeout: 20_000,
      })
      .toBe('unreachable');
    await expect(write(replicaAt(0), 'after')).resolves.toBeDefined();
    expect((await getStatus(replicaAt(0))).quorum.hasQuorum).toBe(true);
    expect((await getStatus(replicaAt(0))).healthChecks.map(({ evidence }) => evidence).join()).not.toContain(
      'alarm:CORRUPT',
    );
  }, 120_000);

  it('is reported as exactly one event', async () => {
    const countEvents = async () =>
      JSON.stringify(await replicaAt(0).call('query', 'events.list', { limit: 50 })).split('member.corrupt').length - 1;
    await expect.poll(countEvents, { timeout: 10_000 }).toBe(1);
  });

  it('keeps the member stopped after a restart, and reports the reason', async () => {
    const victim = replicaAt(1);
    await runs.get(victim)?.stop();
    const run = victim.start(config);
    runs.set(victim, run);
    await expect
      .poll(async () => (await victim.state())?.log.some((line) => line.startsWith('this replica is fenced')), {
        timeout: 20_000,
      })
      .toBe(true);
    expect((await victim.state())?.stage).toBe('starting');
    await expect
      .poll(async () => (await getStatus(victim)).healthChecks.some(({ code }) => code === 'MEMBER_CORRUPT'), {
        timeout: 20_000,
      })
      .toBe(true);
    expect(await run.stop()).toBe('stopped');
  }, 60_000);

  it('is repaired by a rebuild, which removes the member, sets its data aside and joins it again', async () => {
    const victim = replicaAt(1);
    const run = victim.start(config);
    runs.set(victim, run);
    const findVictimMember = async () => (await getStatus(replicaAt(0))).members.find(({ name }) => name === 'n1');
    await expect
      .poll(async () => (await victim.state())?.log.some((line) => line.startsWith('this replica is fenced')), {
        timeout: 20_000,
      })
      .toBe(true);
    const before = await findVictimMember();
    await expect(
      replicaAt(0).call('mutation', 'cluster.rebuildMember', {
        id: (await getStatus(replicaAt(0))).members.find(({ name }) => name === 'n2')?.id,
      }),
    ).rejects.toThrow('CONFLICT');
    await replicaAt(0).call('mutation', 'cluster.rebuildMember', { id: before?.id });
    // The real daemon starts the next run automatically.
    expect(await run.end).toBe('restart');
    runs.set(victim, await victim.serve(config));
    await expect.poll(async () => (await findVictimMember())?.phase, { timeout: 20_000 }).toBe('ready');
    expect((await findVictimMember())?.id).not.toBe(before?.id);
    await expect
      .poll(async () => (await getStatus(replicaAt(0))).quorum, { timeout: 20_000 })
      .toMatchObject({ voters: 3, reachable: 3 });
    await expect
      .poll(async () => (await getStatus(replicaAt(0))).healthChecks.map(({ code }) => code), { timeout: 20_000 })
      .not.toContain('MEMBER_CORRUPT');
  }, 120_000);
});
