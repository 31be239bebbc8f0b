// Tests against a real etcd that the store's compare-and-swap conditions prevent double claims and stale writes.

import { makeJobId } from '@quorate/core/jobs/job-id';
import type { JobRecord } from '@quorate/core/jobs/job-record';
import { type ServiceEtcd, startServiceEtcd } from '@quorate/etcd/testing/start-service-etcd';
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import { keys } from '../../../platform/store/keys';
import { cancelInactiveJob } from './changes-store';
import { readLostClaims, recoverClaim } from './maintenance-store';
import { getEntryJobs, parseOpenEntry, takeFromEntries } from './open-store';
import { planOutcomes } from './outcome-store';
import { findJob } from './read-store';
import { joinWrites, putReady } from './records';
import { putClaim, readClaims, registered, registerWorker, unregisterWorker } from './worker-store';
import { createWriteChannel, type QueueWrite } from './write-channel';

const NEVER = new AbortController().signal;
const WRITE_OPTIONS = { signal: NEVER, retryUntilKnown: false };
let server: ServiceEtcd;
beforeAll(async () => {
  server = await startServiceEtcd({ address: '127.0.42.14' });
});
afterAll(async () => {
  await server?.stop();
});
afterEach(() => server.clear());

const record: JobRecord = {
  ...{ v: 1, kind: 'test.run', queue: 'default', payload: {}, createdAtMs: 0, createdBy: 'ada', attempts: 0 },
  retry: { attempts: 25, first: 1_000, factor: 2, cap: 300_000 },
};
const ID = makeJobId({ queueId: 'abc1234', shard: '04', priority: 5, nowMs: 1, tail: '00000000' });
const channel = (name: string) => createWriteChannel(server.client, name);
const write = async (...parts: Partial<QueueWrite>[]): Promise<boolean> =>
  (await channel('any').write(joinWrites(parts), WRITE_OPTIONS)).ok;
const endDeps = () => ({ random: () => 0.5, signal: NEVER });
const failMissing = (): never => {
  throw new Error('the expected record does not exist');
};

/** Queues a job and reads its entry. Returns a function that registers a worker and claims the job with that entry. */
const queueJob = async () => {
  await write(putReady(ID, record));
  const open = await server.client.get(keys.jobs.open(ID));
  const entry = parseOpenEntry(open ?? failMissing()) ?? failMissing();
  return async (id: string) => {
    const worker = await registerWorker(
      server.client,
      { id, ttlSeconds: 60, record: { v: 1, replica: 'n1', startedAtMs: 0 } },
      NEVER,
    );
    const key = keys.jobs.claim(id, 1);
    const claim = {
      compares: [registered(worker)],
      ops: [putClaim({ key, replica: 'n1', claimedAtMs: 5, fenceOffset: 0n }, getEntryJobs(entry, [0]))],
    };
    return { worker, isClaimed: await write(claim, takeFromEntries([{ entry, rest: [] }])) };
  };
};

describe('a queued job', () => {
  it('is claimed by only one of two workers that read the same entry', async () => {
    const claimAs = await queueJob();
    expect([(await claimAs('w1')).isClaimed, (await claimAs('w2')).isClaimed]).toEqual([true, false]);
  });

  it('cannot be canceled based on a read from before its claim', async () => {
    const claimAs = await queueJob();
    const job = (await findJob(server.client, ID, NEVER)) ?? failMissing();
    await claimAs('w1');
    expect(await write(cancelInactiveJob(job, { nowMs: 9 }))).toBe(false);
  });

  it('is recovered exactly once after its worker is gone, and that worker can no longer write an outcome', async () => {
    const { worker } = await (await queueJob())('w1');
    const claim = (await readClaims(server.client, {}, NEVER)).claims[0] ?? failMissing();
    const recover = (name: string) =>
      recoverClaim({ etcd: server.client, channel: channel(name), ...endDeps() }, claim, {
        nowMs: 10,
        wasClusterAway: false,
      });
    expect([(await readLostClaims(server.client, NEVER)).lost, await recover('w2')]).toEqual([[], 0]);
    await unregisterWorker(server.client, worker, NEVER);
    expect((await readLostClaims(server.client, NEVER)).lost).toEqual([claim]);
    expect((await Promise.all([recover('w2'), recover('w3')])).sort()).toEqual([0, 1]);
    const job = { id: ID, storage: 'standalone' as const, attempt: 1, record, sizeBytes: 0, rest: null };
    expect(
      await write(
        planOutcomes(endDeps(), claim, [{ job, end: { kind: 'succeeded', result: null }, endedAtMs: 9 }]).write,
      ),
    ).toBe(false);
    expect(await findJob(server.client, ID, NEVER)).toMatchObject({
      phase: 'queued',
      storage: 'standalone',
      record: { attempts: 1, lost: 1 },
    });
  });
});

describe('a channel', () => {
  it('detects a write from another process with the same channel name and keeps the counts correct', async () => {
    const first = channel('twin');
    const second = channel('twin');
    const put = (targetChannel: ReturnType<typeof channel>, id: string) =>
      targetChannel.write({ compares: [], ...putReady(id, record) }, WRITE_OPTIONS);
    const ids = ['1', '2', '3', '4'].map((digit) =>
      makeJobId({ queueId: 'qqqqqqq', shard: '09', priority: 5, nowMs: 1, tail: `0000000${digit}` }),
    );
    for (const [targetChannel, id] of ids.entries())
      expect((await put(targetChannel % 2 === 0 ? first : second, id)).ok).toBe(true);
    const { kvs } = await server.client.range({ prefix: keys.jobs.channelCountsPrefix('twin') });
    expect(kvs.map(({ value }) => JSON.parse(new TextDecoder().decode(value)))).toEqual([{ queued: 4 }]);
  });
});
