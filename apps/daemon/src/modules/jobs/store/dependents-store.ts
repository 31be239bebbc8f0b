/** Jobs that come after others: an edge for each dependency that is not met yet, and what becomes of the one that waits. */
import type { OverRecord } from '@quorate/core/jobs/job-record';
import { FINISHED_JOB_PHASES } from '@quorate/core/jobs/phase';
import type { KeyValue, Op } from '@quorate/etcd/api';
import { keys } from '../../../platform/store/keys';
import type { Bucket, LaneWrite } from './lane';
import { atOneRevision, locateJobs } from './read-store';
import {
  cancelledRecord,
  decodeJob,
  dropWaiting,
  encodeJson,
  joinWrites,
  type OwnHome,
  putOver,
  putReady,
  putWaiting,
  readOrNull,
  type Step,
  unchanged,
} from './records';
import type { JobsEtcd } from './worker-store';

/** Jobs looked at in one read: each has eight places, and a record of up to half a megabyte in one of them. */
const LOOK_TOGETHER = 5;
const EDGES_AT_ONCE = 1_000;

/** What a dependency is to whoever waits for it; `open`: it may still succeed. */
export type DependencyState = 'open' | 'succeeded' | 'failed' | 'cancelled' | 'gone';

/** As of one revision for each part. */
export const readStates = async (
  etcd: Pick<JobsEtcd, 'txn' | 'range'>,
  ids: readonly string[],
  signal: AbortSignal,
): Promise<ReadonlyMap<string, DependencyState>> => {
  const parts = Array.from({ length: Math.ceil(ids.length / LOOK_TOGETHER) }, (_, at) =>
    ids.slice(at * LOOK_TOGETHER, (at + 1) * LOOK_TOGETHER),
  );
  const spots = (await Promise.all(parts.map((part) => atOneRevision(() => locateJobs(etcd, part, signal))))).flatMap(
    (found) => found.spots,
  );
  return new Map(
    ids.map((id, at) => [
      id,
      FINISHED_JOB_PHASES.find((phase) => phase === spots[at]?.place) ?? (spots[at] ? 'open' : 'gone'),
    ]),
  );
};

/** Who waits for this job. */
export const readDependents = async (
  etcd: Pick<JobsEtcd, 'range'>,
  dependency: string,
  signal: AbortSignal,
): Promise<readonly string[]> => {
  const prefix = keys.jobs.dependentsOf(dependency);
  return (await etcd.range({ prefix, keysOnly: true }, { signal })).kvs.map(({ key }) => key.slice(prefix.length));
};

type Edge = { readonly dependency: string; readonly id: string };
const edgeOf = (key: string): Edge => {
  const [dependency = '', id = ''] = key.slice(keys.jobs.dependents.length).split('/');
  return { dependency, id };
};

/** Some edges behind one of them, in the order of their keys. */
export const readEdges = async (
  etcd: Pick<JobsEtcd, 'range'>,
  { after, limit = EDGES_AT_ONCE, revision }: { after: string | null; limit?: number; revision?: bigint },
  signal: AbortSignal,
): Promise<{ readonly edges: readonly Edge[]; readonly next: string | null; readonly revision: bigint }> => {
  const from = after === null ? {} : { from: `${after}\0` };
  const at = revision === undefined ? {} : { revision };
  const page = await etcd.range({ prefix: keys.jobs.dependents, keysOnly: true, limit, ...from, ...at }, { signal });
  return {
    edges: page.kvs.map(({ key }) => edgeOf(key)),
    next: page.more ? (page.kvs.at(-1)?.key ?? null) : null,
    revision: revision ?? page.revision,
  };
};

/** Edges as they come and go, behind a revision. */
export const followEdges = async function* (
  etcd: Pick<JobsEtcd, 'watch'>,
  fromRevision: bigint,
  signal: AbortSignal,
): AsyncGenerator<readonly (Edge & { readonly by: 1 | -1 })[]> {
  for await (const { events } of etcd.watch({ prefix: keys.jobs.dependents, fromRevision, signal }))
    yield events
      .filter(({ kind, kv }) => kind === 'delete' || kv.createRevision === kv.modRevision)
      .map(({ kind, kv }) => ({ ...edgeOf(kv.key), by: kind === 'put' ? 1 : -1 }));
};

export type Waiting = {
  readonly id: string;
  readonly kv: KeyValue;
  readonly record: ReturnType<typeof decodeJob>['value'];
  readonly awaits: readonly string[];
};

/** The job, if it waits for others. */
export const readWaiting = async (
  etcd: Pick<JobsEtcd, 'get'>,
  id: string,
  signal: AbortSignal,
): Promise<Waiting | null> => {
  const kv = await etcd.get(keys.jobs.waiting(id), { signal });
  if (kv === null) return null;
  const record = readOrNull(kv, decodeJob);
  return record?.awaits === undefined ? null : { id, kv, record, awaits: record.awaits };
};

/** Takes away an edge whose job waits no more: it was set aside, or its record was taken away by hand. */
export const dropEdge = ({ dependency, id }: Edge): LaneWrite => ({
  compares: [{ kind: 'mod-revision', key: keys.jobs.waiting(id), equals: 0n }],
  ops: [{ kind: 'delete', key: keys.jobs.dependent(dependency, id) }],
  counts: [],
});

/** Of what it waits for these have succeeded. It goes on waiting for the others or for its time, or may run. Holds while it is as it was read. */
export const meetDependencies = (
  { id, kv, record, awaits }: Waiting,
  met: readonly string[],
  { nowMs, home }: { nowMs: number; home: OwnHome },
): LaneWrite => {
  const { awaits: _awaits, ...rest } = record;
  const left = awaits.filter((dependency) => !met.includes(dependency));
  if (left.length > 0) {
    const edges = met.map((dependency): Op => ({ kind: 'delete', key: keys.jobs.dependent(dependency, id) }));
    return write(kv, [
      { ops: [{ kind: 'put', key: kv.key, value: encodeJson({ ...rest, awaits: left }) }, ...edges], counts: [] },
    ]);
  }
  const edges = awaits.map((dependency): Op => ({ kind: 'delete', key: keys.jobs.dependent(dependency, id) }));
  if ((rest.runAtMs ?? 0) > nowMs) {
    // The place stays the same, and so does the count.
    const { ops } = putWaiting(id, rest, 'scheduled');
    return write(kv, [{ ops: [...ops, ...edges], counts: [] }]);
  }
  const { runAtMs: _runAtMs, ...live } = rest;
  return write(kv, [dropWaiting(id, record), putReady(id, { ...live, readyAtMs: nowMs }, home)]);
};

/** It will never run: one that it comes after has not succeeded. */
export const giveUpWaiting = (
  { id, kv, record }: Waiting,
  why: { error: OverRecord['error']; nowMs: number; bucket: Bucket },
): LaneWrite => {
  const over = cancelledRecord(record, why.nowMs);
  return write(kv, [
    dropWaiting(id, record),
    putOver(id, why.error === undefined ? over : { ...over, error: why.error }, why.bucket),
  ]);
};

const write = (kv: KeyValue, steps: readonly Step[]): LaneWrite =>
  joinWrites([{ compares: [unchanged(kv)] }, ...steps]);
