/**
 * Stores worker registrations and claims in etcd. A claim lists the jobs that a worker is running. A registration
 * expires with the worker's lease, but its claims remain, so that another worker can recover the jobs.
 */
import { getJobSlot, getPageName, idInPage } from '@quorate/core/jobs/job-id';
import type { WorkerRecord } from '@quorate/core/jobs/job-record';
import { listSlots, toSlotRanges } from '@quorate/core/jobs/slots';
import type { Compare, EtcdClient, KeyValue, Op } from '@quorate/etcd/api';
import { keys } from '../../../platform/store/keys';
import { commit, grantLease } from '../../../platform/store/txn';
import { getStorageKey } from './pages';
import { claimCodec, deleteOp, encodeJson, type JobStorage, readOrNull, unchanged, workerCodec } from './records';

export type JobsEtcd = Pick<
  EtcdClient,
  'txn' | 'status' | 'get' | 'range' | 'watch' | 'leaseGrant' | 'leaseRevoke' | 'leaseKeepAliveOnce'
>;

/**
 * A registered worker. `fence` is the create revision of the registration, which every later write of the worker
 * compares.
 */
export type Registration = { readonly id: string; readonly lease: bigint; readonly fence: bigint };

/** Registers a worker with a new lease. The ID must never have been used before. Throws on etcd errors. */
export const registerWorker = async (
  etcd: JobsEtcd,
  worker: { id: string; ttlSeconds: number; record: WorkerRecord },
  signal: AbortSignal,
): Promise<Registration> => {
  const lease = await grantLease({ etcd }, worker.ttlSeconds, { signal });
  const key = keys.jobs.worker(worker.id);
  const result = await commit(
    { etcd },
    {
      compares: [absent(key)],
      then: [{ kind: 'put', key, value: workerCodec.encode(worker.record), lease }],
      reads: [key],
    },
    { signal },
  );
  return { id: worker.id, lease, fence: result.ok ? result.revision : (result.reads[0]?.createRevision ?? 0n) };
};

/**
 * Builds the ID of a built-in worker's session.
 *
 * @param processId - Eight hexadecimal digits that are chosen at random when the replica starts.
 */
export const formatWorkerId = (replica: string, processId: string, session: number): string =>
  `${replica}-${processId}${session.toString(16).padStart(4, '0')}`;

/** Returns the part of a worker's ID that all sessions of its process share. */
export const getWorkerProcess = (id: string): string => id.slice(0, id.lastIndexOf('-') + 9);

/**
 * Unregisters the earlier sessions under which a replica ran long jobs. They have ended, because a replica has one
 * process, so a restarted replica does not have to wait for their long leases.
 */
export const unregisterLongWorkers = async (etcd: JobsEtcd, replica: string, signal: AbortSignal): Promise<void> => {
  const { kvs } = await etcd.range({ prefix: keys.jobs.worker(`${replica}-`) }, { signal });
  for (const { kv, record } of kvs.map(parseWorkerEntry))
    if (record?.isLong && record.replica === replica) await etcd.leaseRevoke(kv.lease, { signal });
};

/** Rewrites a registration if it still has `modRevision`. Returns the new revision, or null on a conflict. */
export const changeWorker = async (
  etcd: JobsEtcd,
  {
    worker,
    modRevision,
    record,
  }: { readonly worker: Registration; readonly modRevision: bigint; readonly record: WorkerRecord },
  signal: AbortSignal,
): Promise<bigint | null> => {
  const put = {
    kind: 'put' as const,
    key: keys.jobs.worker(worker.id),
    value: workerCodec.encode(record),
    lease: worker.lease,
  };
  const result = await commit(
    { etcd },
    { compares: [unchanged({ key: put.key, modRevision })], then: [put] },
    { signal },
  );
  return result.ok ? result.revision : null;
};

/** Unregisters a worker by revoking its lease. */
export const unregisterWorker = (etcd: JobsEtcd, { lease }: Registration, signal: AbortSignal): Promise<void> =>
  etcd.leaseRevoke(lease, { signal });

export type JobRequests = { readonly kinds: readonly string[]; readonly queues?: readonly string[] | undefined };

/** The registered workers at one revision. */
export type WorkerList = {
  /**
   * The built-in workers, oldest registration first. The first is the primary worker, which runs the cluster-wide
   * tasks.
   */
  readonly workers: readonly string[];
  /** The registrations under which the replicas run long jobs. */
  readonly longWorkers: readonly string[];
  /** The external workers and unreadable registrations, each with its mod revision. */
  readonly external: ReadonlyMap<string, bigint>;
  /** What each external worker has requested, by worker ID. A worker without `queues` accepts any queue. */
  readonly requests: ReadonlyMap<string, JobRequests>;
  readonly revision: bigint;
};

type WorkerEntry = { readonly id: string; readonly kv: KeyValue; readonly record: WorkerRecord | null };
const parseWorkerEntry = (kv: KeyValue): WorkerEntry => ({
  id: kv.key.slice(keys.jobs.workers.length),
  kv,
  record: readOrNull(kv, workerCodec.decode),
});

const buildWorkerList = (entries: readonly WorkerEntry[], revision: bigint): WorkerList => {
  const all = entries.toSorted((left, right) => Number(left.kv.createRevision - right.kv.createRevision));
  const builtIn = all.filter(({ record }) => record !== null && record.external === undefined);
  const others = all.filter(({ record }) => record === null || record.external !== undefined);
  const toRequests = ({ record }: WorkerEntry): JobRequests => ({
    kinds: record?.external?.kinds ?? [],
    queues: record?.external?.queues,
  });
  return {
    workers: builtIn.flatMap(({ id, record }) => (record?.isLong ? [] : [id])),
    longWorkers: builtIn.flatMap(({ id, record }) => (record?.isLong ? [id] : [])),
    external: new Map(others.map(({ id, kv }) => [id, kv.modRevision])),
    requests: new Map(others.map((entry) => [entry.id, toRequests(entry)])),
    revision,
  };
};

/** Reads the registered workers. */
export const readWorkerList = async (etcd: Pick<JobsEtcd, 'range'>, signal: AbortSignal): Promise<WorkerList> => {
  const { kvs, revision } = await etcd.range({ prefix: keys.jobs.workers }, { signal });
  return buildWorkerList(kvs.map(parseWorkerEntry), revision);
};

/** Yields the registered workers immediately and after each change, until the signal aborts. */
export const watchWorkerList = async function* (
  etcd: Pick<JobsEtcd, 'range' | 'watch'>,
  signal: AbortSignal,
): AsyncGenerator<WorkerList> {
  const { kvs, revision } = await etcd.range({ prefix: keys.jobs.workers }, { signal });
  const entries = new Map(kvs.map((kv) => [kv.key, parseWorkerEntry(kv)]));
  yield buildWorkerList([...entries.values()], revision);
  for await (const { events } of etcd.watch({ prefix: keys.jobs.workers, fromRevision: revision + 1n, signal })) {
    for (const { kind, kv } of events) {
      if (kind === 'put') entries.set(kv.key, parseWorkerEntry(kv));
      else entries.delete(kv.key);
    }
    yield buildWorkerList([...entries.values()], events.at(-1)?.kv.modRevision ?? revision);
  }
};

/** A reference to a job in a claim. */
export type JobRef = {
  readonly id: string;
  readonly storage: JobStorage;
  readonly attempt: number;
  readonly timeoutMs?: number | undefined;
};

/** A stored claim. The jobs of one page are consecutive and in slot order. */
export type FoundClaim = {
  readonly key: string;
  readonly worker: string;
  readonly modRevision: bigint;
  readonly replica: string;
  readonly claimedAtMs: number;
  /** The revision of the transaction that created the claim. */
  readonly createRevision: bigint;
  /** The fencing offset that was in force at that revision. */
  readonly fenceOffset: bigint;
  readonly jobs: readonly JobRef[];
};

/** The fencing token of the jobs in a claim, as a decimal number. */
export const getFencingToken = ({
  createRevision,
  fenceOffset,
}: Pick<FoundClaim, 'createRevision' | 'fenceOffset'>): string => String(createRevision + fenceOffset);

/** Indexes claims by job ID. Each entry has the job's claim, fencing token and attempt number. */
export const mapJobsToClaims = (claims: readonly FoundClaim[]) => {
  const byJob = new Map<string, { readonly claim: FoundClaim; readonly fence: string; readonly attempt: number }>();
  for (const claim of claims) {
    const fence = getFencingToken(claim);
    for (const { id, attempt } of claim.jobs) byJob.set(id, { claim, fence, attempt });
  }
  return byJob;
};

/** Builds the operation that sets the jobs of a claim, or deletes the claim if there are none. */
export const putClaim = (
  { key, replica, claimedAtMs, fenceOffset }: Pick<FoundClaim, 'key' | 'replica' | 'claimedAtMs' | 'fenceOffset'>,
  jobRefs: readonly JobRef[],
): Op => {
  if (jobRefs.length === 0) return deleteOp(key);
  const jobs = jobRefs
    .filter(({ storage }) => storage !== 'page')
    .map(({ id, attempt, timeoutMs }) => ({ id, attempt, timeoutMs }));
  const groups: { page: string; slots: number[]; timeoutMs: number | undefined }[] = [];
  for (const { id, storage, timeoutMs } of jobRefs) {
    if (storage !== 'page') continue;
    const last = groups.at(-1);
    if (last !== undefined && id.startsWith(last.page)) last.slots.push(getJobSlot(id));
    else groups.push({ page: getPageName(id), slots: [getJobSlot(id)], timeoutMs });
  }
  const pages =
    groups.length === 0 ? undefined : groups.map((group) => ({ ...group, slots: toSlotRanges(group.slots) }));
  return {
    kind: 'put',
    key,
    value: encodeJson({
      v: 1,
      replica,
      claimedAtMs,
      fenceOffset: fenceOffset === 0n ? undefined : String(fenceOffset),
      jobs,
      pages,
    }),
  };
};

const parseClaim = (kv: KeyValue): FoundClaim | null => {
  const record = readOrNull(kv, claimCodec.decode);
  if (record === null) return null;
  const { key, modRevision, createRevision } = kv;
  const { replica, claimedAtMs, pages = [] } = record;
  const jobs = [
    ...record.jobs.map(({ id, attempt, timeoutMs }): JobRef => ({ id, storage: 'standalone', attempt, timeoutMs })),
    ...pages.flatMap(({ page, slots, timeoutMs }) =>
      listSlots(slots).map((slot): JobRef => ({ id: idInPage(page, slot), storage: 'page', attempt: 1, timeoutMs })),
    ),
  ];
  return {
    key,
    worker: key.split('/').at(-2) ?? '',
    modRevision,
    createRevision,
    fenceOffset: BigInt(record.fenceOffset ?? 0),
    replica,
    claimedAtMs,
    jobs,
  };
};

/**
 * Reads all claims at one revision, or the claims of one worker. `isComplete` is false if some claims are unreadable.
 */
export const readClaims = async (
  etcd: Pick<JobsEtcd, 'range'>,
  { worker, revision }: { worker?: string; revision?: bigint },
  signal: AbortSignal,
): Promise<{ readonly claims: readonly FoundClaim[]; readonly isComplete: boolean; readonly revision: bigint }> => {
  const prefix = worker === undefined ? keys.jobs.claims : `${keys.jobs.claims}${worker}/`;
  const range = await etcd.range({ prefix, revision }, { signal });
  const claims = range.kvs.map(parseClaim).filter((claim) => claim !== null);
  return { claims, isComplete: claims.length === range.kvs.length, revision: revision ?? range.revision };
};

/** The number of keys that are read concurrently. */
const READ_CONCURRENCY = 50;

/** Reads the pages and records that hold these jobs, by key, as input for `createLoader`. */
export const readJobValues = async (
  etcd: Pick<JobsEtcd, 'range'>,
  { jobs, revision }: { jobs: readonly Pick<JobRef, 'id' | 'storage'>[]; revision?: bigint | undefined },
  signal: AbortSignal,
): Promise<ReadonlyMap<string, Uint8Array>> => {
  const storageKeys = [...new Set(jobs.map(getStorageKey))];
  const values = new Map<string, Uint8Array>();
  for (let offset = 0; offset < storageKeys.length; offset += READ_CONCURRENCY) {
    const ranges = await Promise.all(
      storageKeys
        .slice(offset, offset + READ_CONCURRENCY)
        .map((prefix) => etcd.range({ prefix, revision }, { signal })),
    );
    for (const { key, value } of ranges.flatMap(({ kvs }) => kvs)) values.set(key, value);
  }
  return values;
};

/** Builds a compare that holds if the key does not exist. */
export const absent = (key: string): Compare => ({ kind: 'create-revision', key, equals: 0n });
/** Builds a compare that holds while the worker is registered, so that its writes fail after its lease expires. */
export const registered = ({ id, fence }: Registration): Compare => ({
  kind: 'create-revision',
  key: keys.jobs.worker(id),
  equals: fence,
});
