import { makeJobId } from '@quorate/core/jobs/job-id';
import type { JobRecord } from '@quorate/core/jobs/job-record';
import { startTestEtcd, type TestEtcd } from '@quorate/etcd/testing/start-test-etcd';
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import { keys } from '../../../platform/store/keys';
import { createBuckets } from './buckets';
import { cancelResting } from './changes-store';
import { endJobs } from './end-store';
import { createLane, type LaneWrite } from './lane';
import { entryOf, heldOf, readLive, takeFrom } from './open-store';
import { findJob } from './read-store';
import { joinWrites, type OwnHome, putReady } from './records';
import { readLostClaims, recoverClaim } from './tend-store';
import { putClaim, readClaims, registered, registerWorker, unregisterWorker } from './worker-store';

const NEVER = new AbortController().signal;
const SURE = { signal: NEVER, untilSure: false };
let server: TestEtcd;
beforeAll(async () => {
  server = await startTestEtcd({ address: '127.0.42.14' });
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
const lane = (name: string) => createLane(server.client, name);
const write = async (...parts: Partial<LaneWrite>[]): Promise<boolean> =>
  (await lane('any').write(joinWrites(parts), SURE)).ok;
const endDeps = () => ({ buckets: createBuckets(server.client), random: () => 0.5, signal: NEVER });
const never = (): never => {
  throw new Error('it is not there');
};

/** A job as whoever would claim it has seen it, and its claim by a worker. */
const seeOne = async (home: OwnHome) => {
  await write(putReady(ID, record, home));
  const open = await server.client.get(keys.jobs.open(ID));
  const entry = (open === null ? (await readLive(server.client, NEVER)).get('abc1234')?.[0] : entryOf(open)) ?? never();
  return async (id: string) => {
    const worker = await registerWorker(
      server.client,
      { id, ttlSeconds: 60, record: { v: 2, replica: 'n1', startedAtMs: 0 } },
      NEVER,
    );
    const key = keys.jobs.claim(id, 1, home === 'live');
    const claim = {
      compares: [registered(worker)],
      ops: [putClaim({ key, replica: 'n1', claimedAtMs: 5, fenceOffset: 0n }, heldOf(entry, [0]))],
    };
    return { worker, isClaimed: await write(claim, takeFrom([{ entry, rest: [] }])) };
  };
};

describe.each(['own', 'live'] as const)('a job in %s/', (home) => {
  it('is claimed by one of two who have seen it', async () => {
    const claimAs = await seeOne(home);
    expect([(await claimAs('w1')).isClaimed, (await claimAs('w2')).isClaimed]).toEqual([true, false]);
  });

  it('is not cancelled by who has looked right before its claim', async () => {
    const claimAs = await seeOne(home);
    const job = (await findJob(server.client, ID, NEVER)) ?? never();
    await claimAs('w1');
    expect(await write(cancelResting(job, { nowMs: 9, bucket: { name: 'cancelled-0', lease: 0n } }))).toBe(false);
  });

  it('is recovered once when its worker is gone, and not before; that worker records nothing after it', async () => {
    const { worker } = await (await seeOne(home))('w1');
    const claim = (await readClaims(server.client, {}, NEVER)).claims[0] ?? never();
    const recover = (name: string) =>
      recoverClaim({ etcd: server.client, lane: lane(name), ...endDeps() }, claim, {
        nowMs: 10,
        wasClusterAway: false,
      });
    expect([(await readLostClaims(server.client, NEVER)).lost, await recover('w2')]).toEqual([[], 0]);
    await unregisterWorker(server.client, worker, NEVER);
    expect((await readLostClaims(server.client, NEVER)).lost).toEqual([claim]);
    expect((await Promise.all([recover('w2'), recover('w3')])).sort()).toEqual([0, 1]);
    const job = { id: ID, home, attempt: 1, record, sizeBytes: 0, rest: null };
    expect(
      await write(
        (await endJobs(endDeps(), claim, [{ job, end: { kind: 'succeeded', result: null }, endedAtMs: 9 }])).write,
      ),
    ).toBe(false);
    expect(await findJob(server.client, ID, NEVER)).toMatchObject({
      phase: 'queued',
      home,
      record: { attempts: 1, lost: 1 },
    });
  });
});

describe('a worker of an older version', () => {
  it('loses the shard that a job is claimed from, so that its own claim of it is refused', async () => {
    const claimAs = await seeOne('live');
    await write({
      ops: ['04', '05'].map((shard) => ({
        kind: 'put',
        key: keys.jobs.owner(shard),
        value: Buffer.from('{"v":1,"worker":"old"}'),
      })),
    });
    await claimAs('w1');
    expect([await server.client.get(keys.jobs.owner('04')), await server.client.get(keys.jobs.owner('05'))]).toEqual([
      null,
      expect.anything(),
    ]);
  });
});

describe('a lane', () => {
  it('knows that another process of its name has written, and goes on behind it', async () => {
    const one = lane('twin');
    const other = lane('twin');
    const put = (at: ReturnType<typeof lane>, id: string) =>
      at.write({ compares: [], ...putReady(id, record, 'own') }, SURE);
    const ids = ['1', '2', '3', '4'].map((digit) =>
      makeJobId({ queueId: 'qqqqqqq', shard: '09', priority: 5, nowMs: 1, tail: `0000000${digit}` }),
    );
    for (const [at, id] of ids.entries()) expect((await put(at % 2 === 0 ? one : other, id)).ok).toBe(true);
    const { kvs } = await server.client.range({ prefix: keys.jobs.countsOf('twin') });
    expect(kvs.map(({ value }) => JSON.parse(new TextDecoder().decode(value)))).toEqual([{ queued: 4 }]);
  });
});
