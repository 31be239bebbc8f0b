/**
 * Expires finished jobs, logs and idempotency keys with shared etcd leases. A bucket is the lease for one hour and one
 * kind of record. All replicas share the buckets, so no job needs its own lease.
 */
import type { FinishedJobRecord } from '@quorate/core/jobs/job-record';
import type { EtcdClient } from '@quorate/etcd/api';
import { z } from 'zod';
import { keys } from '../../../platform/store/keys';
import { createCodec } from '../../../platform/store/records';
import { commit, grantLease } from '../../../platform/store/txn';
import type { Bucket } from './lane';

const HOUR_SECONDS = 3_600;
const DAY_SECONDS = 24 * HOUR_SECONDS;
/**
 * The retention by kind of record. `idempotency` means idempotency keys. Each lease lasts one hour longer, because it
 * starts with the first record of its hour.
 */
const RETENTION_SECONDS = {
  succeeded: 7 * DAY_SECONDS,
  failed: 30 * DAY_SECONDS,
  cancelled: 30 * DAY_SECONDS,
  log: 30 * DAY_SECONDS,
  idempotency: DAY_SECONDS,
} as const;

const codec = createCodec(z.object({ v: z.literal(1), lease: z.string() }));
type BucketsEtcd = Pick<EtcdClient, 'txn' | 'status' | 'get' | 'leaseGrant' | 'leaseRevoke'>;

type BucketKind = FinishedJobRecord['phase'] | 'log' | 'idempotency';

/** Returns the name of the bucket for a kind of record and a time. */
export const bucketName = (kind: BucketKind, atMs: number): string =>
  `${kind}-${Math.floor(atMs / 1_000 / HOUR_SECONDS).toString(36)}`;

export type Buckets = (kind: BucketKind, nowMs: number, signal: AbortSignal) => Promise<Bucket>;

/**
 * Creates a cached lookup that returns the current bucket, creating it if needed. The wall clock only selects the
 * bucket's name and does not affect how long the lease lasts.
 */
export const createBuckets = (etcd: BucketsEtcd): Buckets => {
  const cache = new Map<string, Promise<Bucket>>();
  return (kind, nowMs, signal) => {
    const name = bucketName(kind, nowMs);
    const found = cache.get(name);
    if (found !== undefined) return found;
    // There are five kinds, and only the current and the previous hour are requested.
    if (cache.size > 10) cache.clear();
    const bucket = getOrCreateBucket(etcd, { name, ttlSeconds: RETENTION_SECONDS[kind] + HOUR_SECONDS }, signal);
    cache.set(name, bucket);
    bucket.catch(() => cache.delete(name));
    return bucket;
  };
};

const getOrCreateBucket = async (
  etcd: BucketsEtcd,
  { name, ttlSeconds }: { name: string; ttlSeconds: number },
  signal: AbortSignal,
): Promise<Bucket> => {
  const key = keys.jobs.lease(name);
  const found = await etcd.get(key, { signal });
  if (found !== null) return { name, lease: BigInt(codec.decode(found).value.lease) };
  const lease = await grantLease({ etcd }, ttlSeconds, { signal });
  const value = codec.encode({ v: 1, lease: String(lease) });
  const result = await commit(
    { etcd },
    {
      compares: [{ kind: 'create-revision', key, equals: 0n }],
      then: [{ kind: 'put', key, value, lease }],
      reads: [key],
    },
    { signal },
  );
  if (result.ok) return { name, lease };
  await etcd.leaseRevoke(lease, { signal }).catch(() => undefined);
  const existing = result.reads[0] ?? null;
  if (existing === null) return getOrCreateBucket(etcd, { name, ttlSeconds }, signal);
  return { name, lease: BigInt(codec.decode(existing).value.lease) };
};
