/**
 * Limits the space that idempotency records take in etcd. Records are never evicted, so new job and key-value requests
 * are rejected while the share for their kind of key is full. See DESIGN.md.
 */
import { getKeyKind, type KeyKind } from '@quorate/core/api/idempotency-keys';
import { AppError } from '@quorate/core/errors/app-error';
import { formatBytes } from '@quorate/core/text/format';
import type { EtcdClient, KeyValue, Op } from '@quorate/etcd/api';
import type { Clock } from '@quorate/kit/clock';
import { Registry } from 'prom-client';
import { createGauge } from '../metrics/registry';
import { keys } from '../store/keys';
import { GENERATED_MARK, toJobRecordRange, toKeyName } from './retention';
import { isChargedResponse } from './store';

type BudgetDeps = {
  readonly etcd: Pick<EtcdClient, 'range' | 'txn'>;
  readonly clock: Pick<Clock, 'monotonic'>;
  /** The budget for both kinds of keys together, in bytes of keys and values. */
  readonly budgetBytes: number;
};
type BytesByKind = Readonly<Record<KeyKind, number>>;

/** Generated keys need less space, because most of them are released within a second. */
const SHARES = { generated: 0.25, chosen: 0.75 } as const satisfies Record<KeyKind, number>;
const KINDS = ['generated', 'chosen'] as const;
/** The number of records from which the average size is calculated. */
const SAMPLE_SIZE = 256;
const MIN_MEASURE_INTERVAL_MS = 2_000;
const MAX_MEASURE_INTERVAL_MS = 30_000;
/** etcd needs more time to count more keys, so the interval is this multiple of the last measurement's duration. */
const MEASURE_INTERVAL_FACTOR = 50;
const RETRY_AFTER_SECONDS = 60;
const HIGH_RATIO = 0.8;

const REMEDIES = {
  generated:
    'Retry later. These records expire after about an hour. Reuse one client for many requests, because a client releases its keys with its later requests.',
  chosen:
    'Retry later. These records expire after 24 hours. Let the client library generate the keys, or use unique keys to deduplicate jobs.',
} as const satisfies Record<KeyKind, string>;

/** Creates the budget. It measures the records only while requests with keys arrive or metrics are read. */
export const createKeyBudget = ({ etcd, clock, budgetBytes }: BudgetDeps) => {
  const getLimitBytes = (kind: KeyKind): number => Math.floor(SHARES[kind] * budgetBytes);
  let used: BytesByKind | null = null;
  let dueAtMs = Number.NEGATIVE_INFINITY;
  let measuring: Promise<void> | null = null;

  /** Never rejects. If etcd does not respond, the last measurement stays in use. */
  const measure = async (): Promise<void> => {
    const startedAtMs = clock.monotonic();
    used = await measureRecords(etcd).catch(() => used);
    const intervalMs = MEASURE_INTERVAL_FACTOR * (clock.monotonic() - startedAtMs);
    dueAtMs = clock.monotonic() + Math.min(MAX_MEASURE_INTERVAL_MS, Math.max(MIN_MEASURE_INTERVAL_MS, intervalMs));
    measuring = null;
  };
  const measureIfDue = (): Promise<void> | null => {
    if (clock.monotonic() >= dueAtMs) measuring ??= measure();
    return measuring;
  };
  const isFull = (kind: KeyKind): boolean => used !== null && used[kind] >= getLimitBytes(kind);

  const findKindError = async (kind: KeyKind): Promise<AppError | null> => {
    const measured = measureIfDue();
    // Only a rejection waits for a current measurement.
    if (isFull(kind)) await measured;
    return isFull(kind) ? budgetFullError(kind, getLimitBytes(kind)) : null;
  };

  return {
    /** Returns `IDEMPOTENCY_BUDGET_FULL` if there is no space for a new record with this kind of key, and else null. */
    findBudgetError: (key: string): Promise<AppError | null> => findKindError(getKeyKind(key)),
    /**
     * Returns the error for each of a caller's keys under which no job may be enqueued. A key that already has a record
     * is always accepted. etcd is read only while a share is full.
     *
     * @param jobKeys - At most 1,024 keys.
     */
    findRejectedJobKeys: async (
      identity: string,
      jobKeys: readonly string[],
      signal: AbortSignal,
    ): Promise<ReadonlyMap<string, AppError>> => {
      const errors = { generated: await findKindError('generated'), chosen: await findKindError('chosen') };
      const rejected = jobKeys.flatMap((key) => {
        const error = errors[getKeyKind(key)];
        return error === null ? [] : [[key, error] as const];
      });
      if (rejected.length === 0) return new Map();
      const reads = rejected.map(([key]): Op => ({ kind: 'get', ...toJobRecordRange(toKeyName(identity, key)) }));
      const { gets } = await etcd.txn({ compares: [], then: reads }, { signal });
      return new Map(rejected.filter((_, index) => gets[index] === null));
    },
    /** Returns the use and the limit of each share in the Prometheus text format. An unknown use is omitted. */
    metricsText: async (): Promise<string> => {
      await measureIfDue();
      return renderMetrics(used, getLimitBytes);
    },
  };
};
export type KeyBudget = ReturnType<typeof createKeyBudget>;

/** The estimated size of the records of one kind of key, and their limit. */
export type KeyShare = { readonly keyKind: KeyKind; readonly bytes: number; readonly limitBytes: number };

/** Measures the local member, and returns the fullest share that is at least 80% full, or null. Throws etcd errors. */
export const findHighKeyShare = async (etcd: BudgetDeps['etcd'], budgetBytes: number): Promise<KeyShare | null> => {
  const used = await measureRecords(etcd);
  const [fullest] = KINDS.map((keyKind) => ({
    keyKind,
    bytes: used[keyKind],
    limitBytes: Math.floor(SHARES[keyKind] * budgetBytes),
  })).sort((a, b) => b.bytes / b.limitBytes - a.bytes / a.limitBytes);
  return fullest !== undefined && fullest.bytes >= HIGH_RATIO * fullest.limitBytes ? fullest : null;
};

const measureRecords = async (etcd: BudgetDeps['etcd']): Promise<BytesByKind> => {
  const bytes = { generated: 0, chosen: 0 };
  for (const prefix of [keys.storedResponses, keys.jobs.idempotencyKey('')]) {
    const boundary = `${prefix}${GENERATED_MARK}`;
    bytes.generated += await estimateBytes(etcd, { prefix: boundary });
    bytes.chosen += await estimateBytes(etcd, { prefix, before: boundary });
  }
  return bytes;
};

/** Multiplies the number of records by the average size of the first ones, which their hashed names make a sample. */
const estimateBytes = async (
  etcd: BudgetDeps['etcd'],
  range: { readonly prefix: string; readonly before?: string },
): Promise<number> => {
  const { kvs, count } = await etcd.range({ ...range, limit: SAMPLE_SIZE, serializable: true }, { timeoutMs: 2_000 });
  const sampleBytes = kvs.reduce((sum, kv) => sum + getCountedBytes(kv), 0);
  return kvs.length === 0 ? 0 : Math.round((sampleBytes / kvs.length) * Number(count));
};

/** The responses of project members have their own budgets, and must not be able to block other callers. */
const getCountedBytes = (kv: KeyValue): number => (isChargedResponse(kv) ? 0 : kv.key.length + kv.value.length);

const budgetFullError = (kind: KeyKind, limitBytes: number): AppError =>
  new AppError('IDEMPOTENCY_BUDGET_FULL', {
    message: `the records of ${kind} idempotency keys have reached their limit of ${formatBytes(limitBytes)}`,
    hint: `${REMEDIES[kind]} To raise the limit, increase etcd.quota_backend_bytes on every replica.`,
    data: { keyKind: kind, limitBytes, retryAfterSeconds: RETRY_AFTER_SECONDS, outcome: 'not-applied' },
  });

const renderMetrics = (used: BytesByKind | null, getLimitBytes: (kind: KeyKind) => number): Promise<string> => {
  const registry = new Registry();
  const usedGauge = createGauge(registry, 'quorate_idempotency_bytes');
  const limitGauge = createGauge(registry, 'quorate_idempotency_limit_bytes');
  for (const kind of KINDS) {
    if (used !== null) usedGauge.set({ kind }, used[kind]);
    limitGauge.set({ kind }, getLimitBytes(kind));
  }
  return registry.metrics();
};
