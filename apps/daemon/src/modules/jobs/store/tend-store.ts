/** What keeps the queue in order: jobs of lost workers, jobs whose time has come, pages that nobody needs any more. */
import { AppError } from '@quorate/core/errors/app-error';
import { pageOf, timeOfText, timeText } from '@quorate/core/jobs/job-id';
import type { KeyValue, Op } from '@quorate/etcd/api';
import { keys } from '../../../platform/store/keys';
import { type EndDeps, endJobs, fitEndings, roomOf } from './end-store';
import { LANE_BYTES_MAX, LANE_OPS_MAX, type Lane, type LaneWrite } from './lane';
import { readFreedStep } from './limits-store';
import { createLoader } from './pages';
import {
  decodeJob,
  drop,
  dropWaiting,
  joinWrites,
  type OwnHome,
  putAside,
  putReady,
  readOrNull,
  unchanged,
} from './records';
import { absent, type FoundClaim, type JobsEtcd, readClaims, readCrew, readHomes } from './worker-store';

/** Jobs in one transaction; each takes up to five operations, its count among them. */
const TOGETHER = 23;

type TendDeps = { readonly etcd: JobsEtcd; readonly lane: Lane };

/** Claims of workers that are not registered any more, and the built-in workers that are. */
export const readLostClaims = async (
  etcd: JobsEtcd,
  signal: AbortSignal,
): Promise<{ readonly lost: readonly FoundClaim[]; readonly workers: readonly string[] }> => {
  // Claims first: a worker that registers and claims in between must not look lost.
  const { claims } = await readClaims(etcd, {}, signal);
  if (claims.length === 0) return { lost: [], workers: [] };
  const { workers, older, external } = await readCrew(etcd, signal);
  const present = new Set([...workers, ...older, ...external.keys()]);
  return { lost: claims.filter(({ worker }) => !present.has(worker)), workers };
};

/** Gives the jobs of a lost worker back to their queues; resolves to how many. Several workers may try at once: of them one writes. */
export const recoverClaim = async (
  deps: TendDeps & EndDeps,
  found: FoundClaim,
  at: { nowMs: number; wasClusterAway: boolean },
): Promise<number> => {
  const { etcd, lane, signal } = deps;
  const end = { kind: 'worker-lost' as const, wasClusterAway: at.wasClusterAway };
  let claim = found;
  while (claim.jobs.length > 0) {
    const jobs = claim.jobs.slice(0, TOGETHER);
    const load = createLoader(await readHomes(etcd, { jobs }, signal));
    const all = jobs.map((job) => ({ job: { ...job, ...load(job) }, end, endedAtMs: at.nowMs }));
    const endings = fitEndings(all, roomOf(LANE_OPS_MAX));
    const { write, rest } = await endJobs(deps, claim, endings);
    const queues = endings.flatMap(({ job }) => job.record?.queue ?? []);
    const gone = { compares: [absent(keys.jobs.worker(claim.worker))] };
    const result = await lane.write(joinWrites([gone, write, await readFreedStep(etcd, queues, signal)]), {
      signal,
      untilSure: false,
    });
    if (!result.ok) break;
    claim = { ...claim, jobs: rest, modRevision: result.revision };
  }
  return found.jobs.length - claim.jobs.length;
};

/** Moves jobs whose time has come to where they may be claimed; resolves to when the next may be due. Null: none waits. */
export const releaseDue = async (
  { etcd, lane }: TendDeps,
  { nowMs, home, signal }: { nowMs: number; home: OwnHome; signal: AbortSignal },
): Promise<number | null> => {
  const { kvs } = await etcd.range({ prefix: keys.jobs.dues, limit: TOGETHER }, { signal });
  const waiting = kvs.map(({ key }) => ({ key, ...dueIn(key) }));
  const due = waiting.filter(({ atMs }) => atMs <= nowMs);
  if (due.length === 0) return waiting[0]?.atMs ?? null;
  const { gets } = await etcd.txn(
    { compares: [], then: due.map(({ id }) => ({ kind: 'get', key: keys.jobs.waiting(id) })) },
    { signal },
  );
  let bytes = 0;
  const writes = due.flatMap(({ key, id }, index) => {
    const kv = gets[index] ?? null;
    bytes += kv?.value.length ?? 0;
    const asRead = { compares: [unchanged({ key: keys.jobs.waiting(id), modRevision: kv?.modRevision ?? 0n })] };
    return index > 0 && bytes > LANE_BYTES_MAX ? [] : [asRead, dueStep({ key, id, home }, kv)];
  });
  await lane.write(joinWrites(writes), { signal, untilSure: false });
  return nowMs;
};

const dueStep = (
  { key, id, home }: { key: string; id: string; home: OwnHome },
  kv: KeyValue | null,
): Partial<LaneWrite> => {
  const record = readOrNull(kv, decodeJob);
  if (kv !== null && record === null) return { ops: [drop(key), drop(kv.key), ...putAside(id, kv.value).ops] };
  if (record === null || keys.jobs.due(record.runAtMs ?? 0, id) !== key) return { ops: [drop(key)] };
  const { runAtMs, ...rest } = record;
  return joinWrites([
    dropWaiting(id, record),
    putReady(id, runAtMs === undefined ? rest : { ...rest, readyAtMs: runAtMs }, home),
  ]);
};

const dueIn = (key: string): { readonly id: string; readonly atMs: number } => {
  const [time = '', id = ''] = key.slice(keys.jobs.dues.length).split('/');
  return { id, atMs: timeOfText(time) };
};

/** When jobs are due that somebody has written from now on, the first of each write, until the signal aborts. */
export const followDue = async function* (etcd: Pick<JobsEtcd, 'watch'>, signal: AbortSignal): AsyncGenerator<number> {
  for await (const { events } of etcd.watch({ prefix: keys.jobs.dues, signal })) {
    const times = events.flatMap(({ kind, kv }) => (kind === 'put' ? [dueIn(kv.key).atMs] : []));
    if (times.length > 0) yield Math.min(...times);
  }
};

const SWEEP_READ = 2_000;
const SWEEP_TOGETHER = 50;

/**
 * Takes away the pages from before a time that nothing names: no entry in `open/`, no claim, no ends. Seen so at one revision it stays so, because each step
 * names only what was named before. So a clock that is wrong costs no job.
 */
export const sweepPages = async (
  etcd: JobsEtcd,
  at: { beforeMs: number; write: (write: LaneWrite) => Promise<unknown> },
  signal: AbortSignal,
): Promise<void> => {
  const prefix = keys.jobs.pages;
  const before = `${keys.jobs.pages}${timeText(at.beforeMs)}`;
  let from: string = prefix;
  for (let more = true; more; ) {
    const range = await etcd.range({ prefix, from, before, limit: SWEEP_READ, keysOnly: true }, { signal });
    from = `${range.kvs.at(-1)?.key}\0`;
    more = range.more;
    for (let next = 0; next < range.kvs.length; next += SWEEP_TOGETHER) {
      const pages = range.kvs.slice(next, next + SWEEP_TOGETHER).map(({ key }) => key.slice(key.lastIndexOf('/') + 1));
      const then = pages.flatMap((page): Op[] => [
        { kind: 'get', key: keys.jobs.open(page) },
        { kind: 'get', key: keys.jobs.ends(page), through: `${keys.jobs.ends(page)}~` },
      ]);
      const { gets, revision } = await etcd.txn({ compares: [], then }, { signal });
      const { claims, isWhole } = await readClaims(etcd, { revision }, signal);
      if (!isWhole)
        throw new AppError('RECORD_UNREADABLE', {
          message: `job cleanup is paused because a record under ${keys.jobs.claims} is unreadable`,
        });
      const claimed = new Set(claims.flatMap(({ jobs }) => jobs.map(({ id }) => pageOf(id))));
      const unnamed = pages.filter((page, index) => !gets[2 * index] && !gets[2 * index + 1] && !claimed.has(page));
      if (unnamed.length > 0) await at.write(joinWrites([{ ops: unnamed.map((page) => drop(keys.jobs.page(page))) }]));
    }
  }
};
