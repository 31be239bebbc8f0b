/** Who works, and what each holds. A registration hangs on the lease of its worker; its claims do not, so that another finds them when it is gone. */
import { idInPage, pageOf, slotOf } from '@quorate/core/jobs/job-id';
import type { WorkerRecord } from '@quorate/core/jobs/job-record';
import { listSlots, runsOf } from '@quorate/core/jobs/slots';
import type { Compare, EtcdClient, KeyValue, Op } from '@quorate/etcd/api';
import { keys } from '../../../platform/store/keys';
import { commit, grantLease } from '../../../platform/store/txn';
import { homeKeyOf } from './pages';
import { claimCodec, drop, encodeJson, type Home, readOrNull, unchanged, workerCodec } from './records';

export type JobsEtcd = Pick<
  EtcdClient,
  'txn' | 'status' | 'get' | 'range' | 'watch' | 'leaseGrant' | 'leaseRevoke' | 'leaseKeepAliveOnce'
>;

/** A worker that is registered. `fence` is the create revision of its registration: every later write compares it. */
export type Registration = { readonly id: string; readonly lease: bigint; readonly fence: bigint };

/** Registers a worker under a new lease. The id was never used before. Throws what etcd refuses with. */
export const registerWorker = async (
  etcd: JobsEtcd,
  worker: { id: string; ttlSeconds: number; record: WorkerRecord },
  signal: AbortSignal,
): Promise<Registration> => {
  const lease = await grantLease({ etcd }, worker.ttlSeconds, { signal });
  const key = keys.jobs.worker(worker.id);
  const made = await commit(
    { etcd },
    {
      compares: [absent(key)],
      then: [{ kind: 'put', key, value: workerCodec.encode(worker.record), lease }],
      reads: [key],
    },
    { signal },
  );
  return { id: worker.id, lease, fence: made.ok ? made.revision : (made.reads[0]?.createRevision ?? 0n) };
};

/** Writes a registration anew while it is as it was read; resolves to the revision, null when it is not. */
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

export const unregisterWorker = (etcd: JobsEtcd, { lease }: Registration, signal: AbortSignal): Promise<void> =>
  etcd.leaseRevoke(lease, { signal });

/** Who is registered, as of a revision. */
export type Crew = {
  /** Built-in workers, by seniority: what the cluster does once, the first of them does. */
  readonly workers: readonly string[];
  /** Built-in workers of versions before 0.3.0. */
  readonly older: readonly string[];
  /** All others, with the revision that their registration was last written at. */
  readonly external: ReadonlyMap<string, bigint>;
  /** What those have asked for. */
  readonly kinds: ReadonlySet<string>;
  readonly revision: bigint;
};

type Member = { readonly id: string; readonly kv: KeyValue; readonly record: WorkerRecord | null };
const memberOf = (kv: KeyValue): Member => ({
  id: kv.key.slice(keys.jobs.workers.length),
  kv,
  record: readOrNull(kv, workerCodec.decode),
});

const crewOf = (members: readonly Member[], revision: bigint): Crew => {
  const all = members.toSorted((one, other) => Number(one.kv.createRevision - other.kv.createRevision));
  const builtIn = (v: number) =>
    all.flatMap(({ id, record }) => (record?.v === v && record.external === undefined ? [id] : []));
  const others = all.filter(({ record }) => record === null || record.external !== undefined);
  const kinds = new Set(others.flatMap(({ record }) => record?.external?.kinds ?? []));
  return {
    workers: builtIn(2),
    older: builtIn(1),
    external: new Map(others.map(({ id, kv }) => [id, kv.modRevision])),
    kinds,
    revision,
  };
};

export const readCrew = async (etcd: Pick<JobsEtcd, 'range'>, signal: AbortSignal): Promise<Crew> => {
  const { kvs, revision } = await etcd.range({ prefix: keys.jobs.workers }, { signal });
  return crewOf(kvs.map(memberOf), revision);
};

/** At once and with every change, until the signal aborts. */
export const followCrew = async function* (
  etcd: Pick<JobsEtcd, 'range' | 'watch'>,
  signal: AbortSignal,
): AsyncGenerator<Crew> {
  const { kvs, revision } = await etcd.range({ prefix: keys.jobs.workers }, { signal });
  const members = new Map(kvs.map((kv) => [kv.key, memberOf(kv)]));
  yield crewOf([...members.values()], revision);
  for await (const { events } of etcd.watch({ prefix: keys.jobs.workers, fromRevision: revision + 1n, signal })) {
    for (const { kind, kv } of events) {
      if (kind === 'put') members.set(kv.key, memberOf(kv));
      else members.delete(kv.key);
    }
    yield crewOf([...members.values()], events.at(-1)?.kv.modRevision ?? revision);
  }
};

/** A job that a claim names. */
export type Held = {
  readonly id: string;
  readonly home: Home;
  readonly attempt: number;
  readonly timeoutMs?: number | undefined;
};

/** All jobs of one lie in `live/`, or none does. Those of one page follow each other, in the order of their slots. */
export type FoundClaim = {
  readonly key: string;
  readonly worker: string;
  readonly modRevision: bigint;
  readonly replica: string;
  readonly claimedAtMs: number;
  /** Of the claim transaction. */
  readonly createRevision: bigint;
  /** The fencing offset that was in force at that revision. */
  readonly fenceOffset: bigint;
  readonly jobs: readonly Held[];
};

/** The fencing token of the jobs in a claim, as a decimal number. */
export const fenceOf = ({ createRevision, fenceOffset }: Pick<FoundClaim, 'createRevision' | 'fenceOffset'>): string =>
  String(createRevision + fenceOffset);

/** Makes the claim name exactly these. */
export const putClaim = (
  { key, replica, claimedAtMs, fenceOffset }: Pick<FoundClaim, 'key' | 'replica' | 'claimedAtMs' | 'fenceOffset'>,
  held: readonly Held[],
): Op => {
  if (held.length === 0) return drop(key);
  const jobs = held
    .filter(({ home }) => home !== 'page')
    .map(({ id, attempt, timeoutMs }) => ({ id, attempt, timeoutMs }));
  const parts: { page: string; slots: number[]; timeoutMs: number | undefined }[] = [];
  for (const { id, home, timeoutMs } of held) {
    if (home !== 'page') continue;
    const last = parts.at(-1);
    if (last !== undefined && id.startsWith(last.page)) last.slots.push(slotOf(id));
    else parts.push({ page: pageOf(id), slots: [slotOf(id)], timeoutMs });
  }
  const pages = parts.length === 0 ? undefined : parts.map((part) => ({ ...part, slots: runsOf(part.slots) }));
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

const claimIn = (kv: KeyValue): FoundClaim | null => {
  const record = readOrNull(kv, claimCodec.decode);
  if (record === null) return null;
  const { key, modRevision, createRevision } = kv;
  const { replica, claimedAtMs, pages = [] } = record;
  const home = key.startsWith(keys.jobs.olderClaims) ? 'live' : 'own';
  const jobs = [
    ...record.jobs.map(({ id, attempt, timeoutMs }): Held => ({ id, home, attempt, timeoutMs })),
    ...pages.flatMap(({ page, slots, timeoutMs }) =>
      listSlots(slots).map((slot): Held => ({ id: idInPage(page, slot), home: 'page', attempt: 1, timeoutMs })),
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

/** All claims as of one revision, or those of one worker; `isWhole` false: there are others, that cannot be read. */
export const readClaims = async (
  etcd: Pick<JobsEtcd, 'range'>,
  { worker, revision }: { worker?: string; revision?: bigint },
  signal: AbortSignal,
): Promise<{ readonly claims: readonly FoundClaim[]; readonly isWhole: boolean; readonly revision: bigint }> => {
  const prefixes =
    worker === undefined
      ? [keys.jobs.claims]
      : [keys.jobs.claimed, keys.jobs.olderClaims].map((among) => `${among}${worker}/`);
  const ranges = await Promise.all(prefixes.map((prefix) => etcd.range({ prefix, revision }, { signal })));
  const found = ranges.flatMap(({ kvs }) => kvs.map(claimIn));
  const claims = found.filter((claim) => claim !== null);
  return { claims, isWhole: claims.length === found.length, revision: revision ?? ranges[0]?.revision ?? 0n };
};

/** Keys that are read side by side. */
const TOGETHER = 50;

/** What holds the records of these jobs, by key, for `createLoader`. */
export const readHomes = async (
  etcd: Pick<JobsEtcd, 'range'>,
  { jobs, revision }: { jobs: readonly Pick<Held, 'id' | 'home'>[]; revision?: bigint | undefined },
  signal: AbortSignal,
): Promise<ReadonlyMap<string, Uint8Array>> => {
  const wanted = [...new Set(jobs.map(homeKeyOf))];
  const values = new Map<string, Uint8Array>();
  for (let at = 0; at < wanted.length; at += TOGETHER) {
    const ranges = await Promise.all(
      wanted.slice(at, at + TOGETHER).map((prefix) => etcd.range({ prefix, revision }, { signal })),
    );
    for (const { key, value } of ranges.flatMap(({ kvs }) => kvs)) values.set(key, value);
  }
  return values;
};

export const absent = (key: string): Compare => ({ kind: 'create-revision', key, equals: 0n });
/** Holds while the worker is registered: after the end of its lease nothing of it is accepted. */
export const registered = ({ id, fence }: Registration): Compare => ({
  kind: 'create-revision',
  key: keys.jobs.worker(id),
  equals: fence,
});
