/**
 * Stores job dependencies in etcd. Each unmet dependency is one key, called an edge. This file also builds the writes
 * that release or cancel a waiting job.
 */
import { getJobQueueId } from '@quorate/core/jobs/job-id';
import type { FinishedJobRecord } from '@quorate/core/jobs/job-record';
import { FINISHED_JOB_PHASES } from '@quorate/core/jobs/phase';
import type { KeyValue, Op } from '@quorate/etcd/api';
import { keys } from '../../../platform/store/keys';
import { atOneRevision, locateJobs } from './read-store';
import {
  cancelledRecord,
  countBacklog,
  decodeJob,
  dropWaiting,
  encodeJson,
  joinWrites,
  putFinished,
  putReady,
  putWaiting,
  readOrNull,
  type Step,
  unchanged,
} from './records';
import type { JobsEtcd } from './worker-store';
import type { QueueWrite } from './write-channel';

/** The number of jobs that are looked up in one read. Each job has eight possible keys and a record of up to 500 KB. */
const LOOKUP_BATCH_SIZE = 5;
const EDGE_PAGE_SIZE = 1_000;

/** The state of a dependency. `open` means that the job can still succeed, and `gone` that it does not exist. */
export type DependencyState = 'open' | 'succeeded' | 'failed' | 'cancelled' | 'gone';

/** Reads the state of each job. Each batch of jobs is read at one revision. */
export const readStates = async (
  etcd: Pick<JobsEtcd, 'txn' | 'range'>,
  ids: readonly string[],
  signal: AbortSignal,
): Promise<ReadonlyMap<string, DependencyState>> => {
  const batches = Array.from({ length: Math.ceil(ids.length / LOOKUP_BATCH_SIZE) }, (_, index) =>
    ids.slice(index * LOOKUP_BATCH_SIZE, (index + 1) * LOOKUP_BATCH_SIZE),
  );
  const locations = (
    await Promise.all(batches.map((batch) => atOneRevision(() => locateJobs(etcd, batch, signal))))
  ).flatMap((found) => found.locations);
  return new Map(
    ids.map((id, index) => [
      id,
      FINISHED_JOB_PHASES.find((phase) => phase === locations[index]?.place) ?? (locations[index] ? 'open' : 'gone'),
    ]),
  );
};

/** Returns the IDs of the jobs that wait for this job. */
export const readDependents = async (
  etcd: Pick<JobsEtcd, 'range'>,
  dependency: string,
  signal: AbortSignal,
): Promise<readonly string[]> => {
  const prefix = keys.jobs.dependentsPrefix(dependency);
  return (await etcd.range({ prefix, keysOnly: true }, { signal })).kvs.map(({ key }) => key.slice(prefix.length));
};

type Edge = { readonly dependency: string; readonly id: string };
const parseEdgeKey = (key: string): Edge => {
  const [dependency = '', id = ''] = key.slice(keys.jobs.dependents.length).split('/');
  return { dependency, id };
};

/** Reads one page of edges after the key `after`, in key order. `next` is null on the last page. */
export const readEdges = async (
  etcd: Pick<JobsEtcd, 'range'>,
  { after, limit = EDGE_PAGE_SIZE, revision }: { after: string | null; limit?: number; revision?: bigint },
  signal: AbortSignal,
): Promise<{ readonly edges: readonly Edge[]; readonly next: string | null; readonly revision: bigint }> => {
  const from = after === null ? {} : { from: `${after}\0` };
  const atRevision = revision === undefined ? {} : { revision };
  const page = await etcd.range(
    { prefix: keys.jobs.dependents, keysOnly: true, limit, ...from, ...atRevision },
    { signal },
  );
  return {
    edges: page.kvs.map(({ key }) => parseEdgeKey(key)),
    next: page.more ? (page.kvs.at(-1)?.key ?? null) : null,
    revision: revision ?? page.revision,
  };
};

/** Yields the edges that are created (`by: 1`) or deleted (`by: -1`), starting at a revision. */
export const watchEdges = async function* (
  etcd: Pick<JobsEtcd, 'watch'>,
  fromRevision: bigint,
  signal: AbortSignal,
): AsyncGenerator<readonly (Edge & { readonly by: 1 | -1 })[]> {
  for await (const { events } of etcd.watch({ prefix: keys.jobs.dependents, fromRevision, signal }))
    yield events
      .filter(({ kind, kv }) => kind === 'delete' || kv.createRevision === kv.modRevision)
      .map(({ kind, kv }) => ({ ...parseEdgeKey(kv.key), by: kind === 'put' ? 1 : -1 }));
};

export type WaitingJob = {
  readonly id: string;
  readonly kv: KeyValue;
  readonly record: ReturnType<typeof decodeJob>['value'];
  readonly awaits: readonly string[];
};

/** Reads a job that is waiting for dependencies. Returns null for any other job. */
export const readWaiting = async (
  etcd: Pick<JobsEtcd, 'get'>,
  id: string,
  signal: AbortSignal,
): Promise<WaitingJob | null> => {
  const kv = await etcd.get(keys.jobs.waiting(id), { signal });
  if (kv === null) return null;
  const record = readOrNull(kv, decodeJob);
  return record?.awaits === undefined ? null : { id, kv, record, awaits: record.awaits };
};

/**
 * Builds the write that deletes an edge whose job is no longer waiting, because it was quarantined or manually deleted.
 */
export const dropEdge = ({ dependency, id }: Edge): QueueWrite => ({
  compares: [{ kind: 'mod-revision', key: keys.jobs.waiting(id), equals: 0n }],
  ops: [{ kind: 'delete', key: keys.jobs.dependent(dependency, id) }],
  counts: [],
});

/**
 * Builds the write that marks the dependencies in `met` as succeeded. The job then waits for its other dependencies or
 * its run time, or is queued. The write fails if the job has changed since it was read.
 */
export const meetDependencies = (
  { id, kv, record, awaits }: WaitingJob,
  met: readonly string[],
  nowMs: number,
): QueueWrite => {
  const { awaits: _awaits, ...rest } = record;
  const remaining = awaits.filter((dependency) => !met.includes(dependency));
  if (remaining.length > 0) {
    const edges = met.map((dependency): Op => ({ kind: 'delete', key: keys.jobs.dependent(dependency, id) }));
    return writeIfUnchanged(kv, [
      { ops: [{ kind: 'put', key: kv.key, value: encodeJson({ ...rest, awaits: remaining }) }, ...edges], counts: [] },
    ]);
  }
  const edges = awaits.map((dependency): Op => ({ kind: 'delete', key: keys.jobs.dependent(dependency, id) }));
  if ((rest.runAtMs ?? 0) > nowMs) {
    // The job stays in `waiting/`, so the counts do not change.
    const { ops } = putWaiting(id, rest, 'scheduled');
    return writeIfUnchanged(kv, [{ ops: [...ops, ...edges], counts: [] }]);
  }
  const { runAtMs: _runAtMs, ...readyRecord } = rest;
  return writeIfUnchanged(kv, [dropWaiting(id, record), putReady(id, { ...readyRecord, readyAtMs: nowMs })]);
};

/** Builds the write that cancels a waiting job because a dependency did not succeed. */
export const cancelWaitingJob = (
  { id, kv, record }: WaitingJob,
  options: { error: FinishedJobRecord['error']; nowMs: number },
): QueueWrite => {
  const finished = cancelledRecord(record, options.nowMs);
  return writeIfUnchanged(kv, [
    dropWaiting(id, record),
    putFinished(id, options.error === undefined ? finished : { ...finished, error: options.error }),
    { ops: [], counts: [countBacklog(getJobQueueId(id), record, -1)] },
  ]);
};

const writeIfUnchanged = (kv: KeyValue, steps: readonly Step[]): QueueWrite =>
  joinWrites([{ compares: [unchanged(kv)] }, ...steps]);
