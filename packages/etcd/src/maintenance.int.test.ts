import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import type { EtcdClient } from './api';
import { bytes } from './testing/bytes';
import { startTestEtcd, type TestEtcd } from './testing/start-test-etcd';

let etcd: TestEtcd;
let client: EtcdClient;
beforeAll(async () => {
  etcd = await startTestEtcd({ address: '127.0.48.1' });
  client = etcd.client;
}, 30_000);
afterAll(async () => {
  await etcd?.stop();
});

/** Writes the same keys over and over: all but the newest of them is history. */
const fill = async (rounds: number): Promise<bigint> => {
  let revision = 0n;
  for (let round = 0; round < rounds; round += 1)
    ({ revision } = await client.txn({
      compares: [],
      then: Array.from({ length: 100 }, (_, at) => ({
        kind: 'put' as const,
        key: `fill/${at}`,
        value: bytes('x'.repeat(2_000) + round),
      })),
    }));
  return revision;
};

describe('a compaction', () => {
  it('drops the history before its revision, keeps what is there, and may be repeated', async () => {
    const revision = await fill(10);
    await client.compact(revision);
    await client.compact(revision);
    await client.compact(revision - 3n);
    await expect(client.range({ prefix: 'fill/', revision: revision - 1n })).rejects.toMatchObject({
      data: { etcd: 'compacted' },
    });
    expect((await client.range({ prefix: 'fill/', revision })).count).toBe(100n);
  });

  it('of what is still to come is refused', async () => {
    const { revision } = await client.status();
    await expect(client.compact(revision + 1_000n)).rejects.toMatchObject({
      code: 'CONFLICT',
      data: { etcd: 'future-revision' },
    });
  });

  it('ends a watch that needs older history with the word for it, and leaves one that is up to date alone', async () => {
    const old = (await client.status()).revision;
    const over = new AbortController();
    const seen: bigint[] = [];
    const following = (async () => {
      for await (const { revision } of client.watch({ prefix: 'fill/', fromRevision: old + 1n, signal: over.signal }))
        seen.push(revision);
    })();
    const revision = await fill(5);
    await expect.poll(() => seen.at(-1)).toBe(revision);
    await client.compact(revision);
    const late = (async () => {
      for await (const _ of client.watch({ prefix: 'fill/', fromRevision: old + 1n, signal: over.signal }));
    })();
    await expect(late).rejects.toMatchObject({ code: 'TIMEOUT', data: { etcd: 'compacted' } });
    const after = await fill(1);
    await expect.poll(() => seen.at(-1)).toBe(after);
    over.abort();
    await following;
  });
});

describe('a defragmentation', () => {
  it('gives back what a compaction has freed; the data stays', async () => {
    const revision = await fill(60);
    await client.compact(revision);
    const before = await client.status();
    await client.defragment({ timeoutMs: 60_000 });
    const after = await client.status();
    expect(before.dbSizeBytes).toBeGreaterThan(10_000_000n);
    expect(after.dbSizeBytes).toBeLessThan(before.dbSizeBytes / 4n);
    expect((await client.range({ prefix: 'fill/' })).count).toBe(100n);
    expect((await client.status()).revision).toBe(revision);
  });
});

describe('the alarm of a full database', () => {
  /** Until etcd refuses it: all but the newest of each key is history. */
  const fillUp = async (): Promise<unknown> => {
    for (;;) {
      const full = await fill(20).catch((error: unknown) => error);
      if (typeof full !== 'bigint') return full;
    }
  };

  it('stops writes, not reads and deletes, and goes with compaction, defragmentation and disarming', async () => {
    await expect(fillUp()).resolves.toMatchObject({ code: 'NO_SPACE', data: { outcome: 'not-applied' } });
    const { memberId, revision } = await client.status();
    const alarm = { memberId, kind: 'NOSPACE' as const };
    expect(await client.alarms()).toEqual([alarm]);
    expect((await client.range({ prefix: 'fill/' })).count).toBe(100n);
    await client.txn({ compares: [], then: [{ kind: 'delete', key: 'fill/0' }] });
    await client.compact(revision);
    await client.defragment({ timeoutMs: 60_000 });
    // The space is there again, and still nobody may write.
    await expect(fill(1)).rejects.toMatchObject({ code: 'NO_SPACE' });
    await client.disarm(alarm);
    await client.disarm(alarm);
    expect(await client.alarms()).toEqual([]);
    await expect(fill(1)).resolves.toBeGreaterThan(revision);
  }, 60_000);

  it('comes back with the next write where it was only disarmed', async () => {
    await fillUp();
    const { memberId } = await client.status();
    await client.disarm({ memberId, kind: 'NOSPACE' });
    await expect(fillUp()).resolves.toMatchObject({ code: 'NO_SPACE' });
    expect(await client.alarms()).toEqual([{ memberId, kind: 'NOSPACE' }]);
    await client.compact((await client.status()).revision);
    await client.defragment({ timeoutMs: 60_000 });
    await client.disarm({ memberId, kind: 'NOSPACE' });
  }, 60_000);
});

describe('a hash of the records', () => {
  it('is the same for the same revision, another one for another, and names the compaction it counts from', async () => {
    const revision = await fill(2);
    const { memberId } = await client.status();
    const one = await client.hashKv(revision);
    expect(one).toMatchObject({ memberId, hash: expect.any(Number) });
    const later = await fill(1);
    expect(await client.hashKv(revision)).toEqual(one);
    expect((await client.hashKv(later)).hash).not.toBe(one.hash);
    await client.compact(revision);
    expect((await client.hashKv(later)).compactRevision).toBe(revision);
  });

  it('cannot be had of what is to come', async () => {
    const { revision } = await client.status();
    await expect(client.hashKv(revision + 1_000n)).rejects.toMatchObject({ data: { etcd: 'future-revision' } });
  });
});
