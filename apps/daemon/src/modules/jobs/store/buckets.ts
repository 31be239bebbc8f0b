/** Leases that take away jobs that are over: one for each hour and kind of end, shared by all replicas. Never one for each job. */
import type { OverRecord } from '@quorate/core/jobs/job-record';
import type { EtcdClient } from '@quorate/etcd/api';
import { z } from 'zod';
import { keys } from '../../../platform/store/keys';
import { createCodec } from '../../../platform/store/records';
import { commit, grantLease } from '../../../platform/store/txn';
import type { Bucket } from './lane';

const HOUR_SECONDS = 3_600;
const DAY_SECONDS = 24 * HOUR_SECONDS;
/** Succeeded 7 days, the others 30, lines of logs too; what an idempotency key answered, a day. An hour more, because the lease begins with the first job of its hour. */
const RETENTION_SECONDS = {
  succeeded: 7 * DAY_SECONDS,
  failed: 30 * DAY_SECONDS,
  cancelled: 30 * DAY_SECONDS,
  log: 30 * DAY_SECONDS,
  once: DAY_SECONDS,
} as const;

const codec = createCodec(z.object({ v: z.literal(1), lease: z.string() }));
type BucketsEtcd = Pick<EtcdClient, 'txn' | 'status' | 'get' | 'leaseGrant' | 'leaseRevoke'>;

type BucketKind = OverRecord['phase'] | 'log' | 'once';

/** The hour that a job which ended then is counted in. */
export const bucketName = (kind: BucketKind, atMs: number): string =>
  `${kind}-${Math.floor(atMs / 1_000 / HOUR_SECONDS).toString(36)}`;

export type Buckets = (kind: BucketKind, nowMs: number, signal: AbortSignal) => Promise<Bucket>;

/** The bucket of a job that ends now. The wall clock only names the hour: the lease lasts its full time from its first job on. */
export const createBuckets = (etcd: BucketsEtcd): Buckets => {
  const known = new Map<string, Promise<Bucket>>();
  return (kind, nowMs, signal) => {
    const name = bucketName(kind, nowMs);
    const found = known.get(name);
    if (found !== undefined) return found;
    // Five kinds, and the hour before: older ones are not asked for again.
    if (known.size > 10) known.clear();
    const opened = openBucket(etcd, { name, ttlSeconds: RETENTION_SECONDS[kind] + HOUR_SECONDS }, signal);
    known.set(name, opened);
    opened.catch(() => known.delete(name));
    return opened;
  };
};

const openBucket = async (
  etcd: BucketsEtcd,
  { name, ttlSeconds }: { name: string; ttlSeconds: number },
  signal: AbortSignal,
): Promise<Bucket> => {
  const key = keys.jobs.lease(name);
  const found = await etcd.get(key, { signal });
  if (found !== null) return { name, lease: BigInt(codec.decode(found).value.lease) };
  const lease = await grantLease({ etcd }, ttlSeconds, { signal });
  const value = codec.encode({ v: 1, lease: String(lease) });
  const made = await commit(
    { etcd },
    {
      compares: [{ kind: 'create-revision', key, equals: 0n }],
      then: [{ kind: 'put', key, value, lease }],
      reads: [key],
    },
    { signal },
  );
  if (made.ok) return { name, lease };
  await etcd.leaseRevoke(lease, { signal }).catch(() => undefined);
  const other = made.reads[0] ?? null;
  if (other === null) return openBucket(etcd, { name, ttlSeconds }, signal);
  return { name, lease: BigInt(codec.decode(other).value.lease) };
};
