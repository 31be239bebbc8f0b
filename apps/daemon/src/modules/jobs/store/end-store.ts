/** How attempts end, whoever ends them: jobs leave their claim. Those that succeed in their page share one record; all others get one of their own. */
import { isTooDeep } from '@quorate/core/api/depth';
import { type AttemptEnd, endAttempt } from '@quorate/core/jobs/end-attempt';
import { pageOf, queueIdIn, slotOf } from '@quorate/core/jobs/job-id';
import { type EndsRecord, type JobRecord, type OverRecord, overRecordOf } from '@quorate/core/jobs/job-record';
import { keys } from '../../../platform/store/keys';
import type { Buckets } from './buckets';
import { LANE_BYTES_MAX, type LaneWrite } from './lane';
import { homeKeyOf, type Loaded } from './pages';
import { drop, encodeJson, joinWrites, putAside, putOver, putReady, putWaiting, unchanged } from './records';
import { type FoundClaim, fenceOf, type Held, putClaim } from './worker-store';

/** Whatever `end` says, a job that cannot be read is set aside. */
export type Ending = { readonly job: Held & Loaded; readonly end: AttemptEnd; readonly endedAtMs: number };

/** A larger result takes a record of its own, so that those of a page fit together. */
const RESULT_CHARS = 1_024;
/** What an attempt adds to a record at most: its error, twice. */
const ATTEMPT_BYTES = 12_000;

const staysInPage = ({ job, end }: Ending): boolean =>
  job.home === 'page' &&
  job.record !== null &&
  end.kind === 'succeeded' &&
  (end.result === null || (JSON.stringify(end.result).length <= RESULT_CHARS && !isTooDeep([[[end.result]]])));

/** What is left of a transaction. */
export type Room = { ops: number; bytes: number; readonly classes: Set<string> };
export const roomOf = (ops: number, bytes = LANE_BYTES_MAX): Room => ({ ops, bytes, classes: new Set() });

/** The first of these endings of one claim, as many as there is room for; takes that room. An empty transaction has room for any. */
export const fitEndings = <T extends Ending>(endings: readonly T[], room: Room): readonly T[] => {
  let page = '-';
  // The claim itself.
  room.ops -= 1;
  const beyond = endings.findIndex((ending) => {
    const { job, end } = ending;
    const isInPage = staysInPage(ending);
    if (end.kind === 'succeeded' && end.result !== null) room.bytes -= 3 * JSON.stringify(end.result).length;
    if (!isInPage || !job.id.startsWith(page)) {
      takeRoom(room, ending, isInPage);
      if (isInPage) page = pageOf(job.id);
    }
    return room.ops < 0 || room.bytes < 0;
  });
  return beyond < 0 ? endings : endings.slice(0, beyond);
};

/** For a record of ends, or for that of one job. */
const takeRoom = (room: Room, { job, end }: Ending, isInPage: boolean): void => {
  // A count for the living and for each kind of end, and the sign that a place is free.
  if (!room.classes.has(queueIdIn(job.id))) room.ops -= 5;
  room.classes.add(queueIdIn(job.id));
  room.ops -= isInPage ? 1 : end.kind === 'succeeded' && job.record?.uniqueKey === undefined ? 2 : 4;
  if (!isInPage)
    room.bytes -= Math.min(job.sizeBytes, LANE_BYTES_MAX / 2) + (end.kind === 'succeeded' ? 0 : ATTEMPT_BYTES);
};

export type EndDeps = { readonly buckets: Buckets; readonly random: () => number; readonly signal: AbortSignal };
export type Ended = {
  /** Holds while the claim is as it was known. */
  readonly write: LaneWrite;
  /** What the claim names afterwards. */
  readonly rest: readonly Held[];
  /** For each ending how its job is over; null: it lives on. */
  readonly phases: readonly (OverRecord['phase'] | null)[];
};

/** Throws what etcd refuses with, when the lease of an hour is new. */
export const endJobs = async (deps: EndDeps, claim: FoundClaim, endings: readonly Ending[]): Promise<Ended> => {
  const { replica, worker, claimedAtMs: startedAtMs } = claim;
  const steps: Partial<LaneWrite>[] = [];
  const phases: Ended['phases'][number][] = [];
  const together = new Map<string, EndsRecord['jobs']>();
  for (const ending of endings) {
    const { job, end, endedAtMs } = ending;
    if (end.kind === 'succeeded' && staysInPage(ending)) {
      const page = pageOf(job.id);
      const one: EndsRecord['jobs'][number] = [slotOf(job.id), endedAtMs - startedAtMs, end.result];
      if (together.get(page)?.push(one) === undefined) together.set(page, [one]);
      phases.push('succeeded');
      continue;
    }
    const { step, phase } =
      job.record === null ? setAside(job) : await leave(deps, claim, { ...ending, record: job.record });
    steps.push(step);
    phases.push(phase);
  }
  for (const [page, jobs] of together) {
    const bucket = await deps.buckets('succeeded', startedAtMs + (jobs.at(-1)?.[1] ?? 0), deps.signal);
    const value = encodeJson({ v: 1, replica, worker, fence: fenceOf(claim), startedAtMs, jobs } satisfies EndsRecord);
    const queueId = queueIdIn(page);
    const by = jobs.length;
    steps.push({
      ops: [{ kind: 'put', key: `${keys.jobs.ends(page)}${jobs[0]?.[0]}`, value, lease: bucket.lease }],
      counts: [
        { queueId, phase: 'running', by: -by },
        { queueId, phase: 'succeeded', by, bucket },
      ],
    });
  }
  const gone = endings.length === claim.jobs.length ? null : new Set(endings.map(({ job }) => job.id));
  const rest = gone === null ? [] : claim.jobs.filter(({ id }) => !gone.has(id));
  return {
    write: joinWrites([{ compares: [unchanged(claim)], ops: [putClaim(claim, rest)] }, ...steps]),
    rest,
    phases,
  };
};

type Left = { readonly step: Partial<LaneWrite>; readonly phase: OverRecord['phase'] | null };

/** It runs no more, and is not at home any more. */
const leaveHome = (job: Held): Partial<LaneWrite> => ({
  ops: job.home === 'page' ? [] : [drop(homeKeyOf(job))],
  counts: [{ queueId: queueIdIn(job.id), phase: 'running', by: -1 }],
});

/** What there is of it goes where a person finds it. */
const setAside = (job: Ending['job']): Left => ({
  // An older version may have ended it while its claim stood.
  step:
    job.home === 'live' && job.rest === null
      ? {}
      : joinWrites([leaveHome(job), putAside(job.id, job.rest ?? encodeJson({ v: 1 }))]),
  phase: null,
});

const leave = async (
  { buckets, random, signal }: EndDeps,
  claim: FoundClaim,
  { job, record, end, endedAtMs }: Ending & { record: JobRecord },
): Promise<Left> => {
  const { replica, worker, claimedAtMs: startedAtMs } = claim;
  const { id } = job;
  const fence = fenceOf(claim);
  const left = leaveHome(job);
  const ended = endAttempt(
    record,
    { attempt: { number: job.attempt, replica, worker, startedAtMs, fence }, end, nowMs: endedAtMs },
    random(),
  );
  if ('result' in ended) {
    const { phase, result } = ended;
    const over = putOver(
      id,
      overRecordOf(ended.record, { phase, startedAtMs, endedAtMs, result, fence }),
      await buckets(phase, endedAtMs, signal),
    );
    return {
      step: joinWrites([left, over, { ops: phase === 'cancelled' ? [drop(keys.jobs.cancel(id))] : [] }]),
      phase,
    };
  }
  if (ended.phase === 'queued')
    return {
      step: joinWrites([{ ...left, ops: [] }, putReady(id, ended.record, job.home === 'live' ? 'live' : 'own')]),
      phase: null,
    };
  return {
    step: joinWrites([
      left,
      ended.phase === 'retrying' ? putWaiting(id, ended.record, 'retrying') : putAside(id, encodeJson(ended.record)),
    ]),
    phase: null,
  };
};
