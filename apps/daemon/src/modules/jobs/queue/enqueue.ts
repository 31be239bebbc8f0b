/**
 * The writer: new jobs of one moment go as pages in one transaction, and each caller is answered for itself once that is written to a majority. The same
 * transaction claims them when the worker here may begin them at once, and takes along what that worker has ended.
 */
import { isAppError } from '@quorate/core/errors/app-error';
import { createPageNames, idInPage } from '@quorate/core/jobs/job-id';
import type { JobRecord } from '@quorate/core/jobs/job-record';
import { PAGE_JOBS } from '@quorate/core/jobs/slots';
import type { Compare, Op } from '@quorate/etcd/api';
import type { Clock } from '@quorate/kit/clock';
import { type Room, roomOf } from '../store/end-store';
import { LANE_OPS_MAX, type Lane, type LaneWrite } from '../store/lane';
import { encodePage, fitsPage, homeKeyOf, isSameHead, PAGE_CHARS, textInPage } from '../store/pages';
import { encodeJson, joinWrites, type OwnHome, putOpen, putReady, putWaiting } from '../store/records';
import type { Held } from '../store/worker-store';
import type { JobNotes } from '../worker/job-notes';
import { createPump } from '../worker/pump';
import type { Ends } from '../worker/settle';

/** A job to be, with everything decided but its id. */
export type NewJob = { readonly queueId: string; readonly priority: number; readonly record: JobRecord };
/** What must hold for these jobs to be new, and what keeps it so. */
export type Guard = {
  readonly compares: readonly Compare[];
  readonly ops: (ids: readonly string[]) => readonly Op[];
};

/** A claim that goes with what writes its jobs; one of its three ends follows. */
export type AtOnce = {
  readonly write: Partial<LaneWrite>;
  readonly stands: (revision: bigint, values: ReadonlyMap<string, Uint8Array>) => void;
  /** It is not written, nor will be. */
  readonly refused: () => void;
  readonly unsure: (error: unknown) => void;
};
/** The worker of this replica, as the writer sees it. */
export type Hand = {
  /** Null: they wait for whoever has room. */
  readonly propose: (
    wanted: readonly (NewJob & { readonly count: number })[],
    jobs: () => readonly Held[],
  ) => AtOnce | null;
  /** As many ends as there is room for; null: none. */
  readonly ends: (room: Room) => Ends | null;
};

export type Enqueuer = {
  /**
   * Writes jobs of a load of at most `ENQUEUE_OPS_MAX` together; resolves to their ids, in order, or to null when the guard does not hold. Throws what
   * etcd refuses with.
   */
  readonly enqueue: (jobs: readonly NewJob[], guard?: Guard | null) => Promise<readonly string[] | null>;
};
/** `present` hears of the worker that lives now; `poke`, that it has ends. */
export type Writer = Enqueuer & { readonly present: (worker: Hand | null) => void; readonly poke: () => void };

/** A guard's own operations, and the claim of jobs that begin at once. */
const SPARE_OPS = 9;
/** What a transaction of new jobs holds at most, as a `Load` counts it. */
export const ENQUEUE_OPS_MAX = LANE_OPS_MAX - SPARE_OPS;
/** For the pages that the jobs of one call fill beyond the first. */
const MORE_PAGES_OPS = 10;

const isReady = ({ runAtMs, awaits }: JobRecord): boolean => runAtMs === undefined && awaits === undefined;
const isSameSheet = (one: NewJob, other: NewJob): boolean =>
  one.queueId === other.queueId && one.priority === other.priority && isSameHead(one.record, other.record);
/** Of a job outside of pages, but for its count: its record, and when it is due, what it waits for or its entry. */
const opsAlone = (record: JobRecord, home: OwnHome): number =>
  isReady(record) && home === 'live' ? 1 : 1 + Math.max(1, record.awaits?.length ?? 0);

/** Operations that jobs take together at most, in pages or without; the same for the same jobs, on every replica. */
export const createLoad = (): { readonly add: (job: NewJob) => number; readonly of: (home: OwnHome) => number } => {
  const queues = new Set<string>();
  const heads: NewJob[] = [];
  const ops = { live: 0, own: 0 };
  const of = (home: OwnHome): number => ops[home] + queues.size;
  return {
    of,
    add: (job) => {
      queues.add(job.queueId);
      ops.live += opsAlone(job.record, 'live');
      if (!fitsPage(job.record)) ops.own += opsAlone(job.record, 'own');
      else if (!heads.some((head) => isSameSheet(head, job))) ops.own += heads.push(job) === 1 ? 2 + MORE_PAGES_OPS : 2;
      return Math.max(of('live'), of('own'));
    },
  };
};

type Call = {
  readonly jobs: readonly NewJob[];
  /** Of each job: what is written of it. */
  readonly texts: readonly string[];
  readonly bytes: number;
  readonly guard: Guard | null;
  /** Given when it is gathered. */
  ids: readonly string[];
  readonly resolve: (ids: readonly string[] | null) => void;
  readonly reject: (error: unknown) => void;
};
/** A page to be, or one job outside of any: then `texts` is null. */
type Sheet = NewJob & { readonly page: string; readonly texts: string[] | null; count: number; chars: number };
type Batch = {
  readonly calls: readonly Call[];
  readonly sheets: readonly Sheet[];
  readonly home: OwnHome;
  readonly atOnce: AtOnce | null;
  readonly ends: Ends | null;
};

type WriterDeps = {
  /** What has a condition of its own goes alone, on lanes of its own: its failure must not be that of others. */
  readonly lanes: { readonly shared: readonly Lane[]; readonly guarded: readonly Lane[] };
  readonly clock: Pick<Clock, 'now'>;
  readonly signal: AbortSignal;
  readonly random: () => number;
  /** `live`: nothing may be written in pages yet. */
  readonly home: () => OwnHome;
  readonly notes: Pick<JobNotes, 'enqueued'>;
};

/** About what a job takes outside of its text: keys, and the head of its page. */
const JOB_BYTES = 16;
const SHEET_BYTES = 1_000;
/**
 * While a transaction of several callers is under way, further ones wait for it, so long at most, or until they have so many jobs: a transaction costs as much as
 * five calls.
 */
const GATHER = { ms: 10, jobs: 64 };

export const createWriter = ({ lanes, clock, signal, random, home: homeNow, notes }: WriterDeps): Writer => {
  const nameOf = createPageNames(random);
  let worker: Hand | null = null;
  let isCallersTurn = false;
  const shared: Call[] = [];
  const guarded: Call[] = [];
  /** Under way, of several callers; each with what ends the wait for it. */
  const crowded = new Map<Batch, NodeJS.Timeout>();
  const isGathering = (): boolean =>
    crowded.size > 0 && shared.length > 0 && shared.reduce((sum, { jobs }) => sum + jobs.length, 0) < GATHER.jobs;

  /** Takes as many of these callers as there is room for, the first in any case, and gives their jobs ids. */
  const gather = (waiting: Call[], home: OwnHome, room: Room): Pick<Batch, 'calls' | 'sheets'> => {
    const sheets: Sheet[] = [];
    const queues = new Set<string>();
    const nowMs = clock.now();
    const place = (job: NewJob, text: string): string => {
      const { queueId, priority, record } = job;
      const isPaged = home === 'own' && fitsPage(record);
      let sheet = isPaged ? sheets.findLast((one) => one.texts !== null && isSameSheet(one, job)) : undefined;
      if (sheet === undefined || sheet.count >= PAGE_JOBS || sheet.chars >= PAGE_CHARS) {
        sheet = {
          queueId,
          priority,
          record,
          page: nameOf({ queueId, priority, nowMs }),
          texts: isPaged ? [] : null,
          count: 0,
          chars: 0,
        };
        sheets.push(sheet);
        room.ops -= (isPaged ? 2 : opsAlone(record, home)) + (queues.has(queueId) ? 0 : 1);
        room.bytes -= SHEET_BYTES;
        queues.add(queueId);
      }
      sheet.texts?.push(text);
      sheet.chars += text.length;
      sheet.count += 1;
      return idInPage(sheet.page, sheet.count - 1);
    };
    let taken = 0;
    for (const call of waiting) {
      if (taken > 0 && (call.guard !== null || call.bytes > room.bytes || opsOf(call.jobs, home) > room.ops)) break;
      call.ids = call.jobs.map((job, at) => place(job, call.texts[at] ?? ''));
      room.bytes -= call.bytes;
      taken += 1;
    }
    return { calls: waiting.splice(0, taken), sheets };
  };

  const next = (waiting: Call[]): Batch | null => {
    const [first] = waiting;
    // A part that was cut as older versions cut it may be too much for pages.
    const home = first !== undefined && opsOf(first.jobs, 'own') > ENQUEUE_OPS_MAX ? 'live' : homeNow();
    const room = roomOf(ENQUEUE_OPS_MAX);
    // Ends first. When they leave no room for the first caller, the next transaction is for callers alone: neither keeps the other waiting.
    const ends = waiting === shared && !(isCallersTurn && first !== undefined) ? (worker?.ends(room) ?? null) : null;
    const fits =
      ends === null || first === undefined || (opsOf(first.jobs, home) <= room.ops && first.bytes <= room.bytes);
    if (waiting === shared) isCallersTurn = !fits;
    const { calls, sheets } = gather(fits ? waiting : [], home, ends === null ? roomOf(ENQUEUE_OPS_MAX) : room);
    if (calls.length === 0 && ends === null) return null;
    const mayBegin = home === 'own' && sheets.length > 0 && sheets.every(({ record }) => isReady(record));
    return {
      calls,
      sheets,
      home,
      ends,
      atOnce: mayBegin ? (worker?.propose(sheets, () => sheets.flatMap(heldIn)) ?? null) : null,
    };
  };

  const send = async (lane: Lane, batch: Batch): Promise<void> => {
    const waitNoMore = (): void => {
      clearTimeout(crowded.get(batch));
      if (crowded.delete(batch)) pump.poke();
    };
    if (batch.calls.length > 1) crowded.set(batch, setTimeout(waitNoMore, GATHER.ms));
    try {
      const isWritten = await writeBatch(batch, (write) => lane.write(write, { signal, untilSure: false }));
      for (const { count } of isWritten ? batch.sheets : []) notes.enqueued(count);
      for (const { resolve, ids } of batch.calls) resolve(isWritten ? ids : null);
    } catch (error) {
      for (const { reject } of batch.calls) reject(error);
    }
    waitNoMore();
  };

  const pump = createPump(lanes.shared, { next: () => (isGathering() ? null : next(shared)), send });
  const guardedPump = createPump(lanes.guarded, { next: () => next(guarded), send });
  return {
    enqueue: (jobs, guard = null) =>
      new Promise((resolve, reject) => {
        const texts = jobs.map(({ record }) => textInPage(record));
        const bytes = texts.reduce((sum, text) => sum + JOB_BYTES + Buffer.byteLength(text), 0);
        (guard === null ? shared : guarded).push({ jobs, texts, bytes, guard, ids: [], resolve, reject });
        (guard === null ? pump : guardedPump).poke();
      }),
    poke: pump.poke,
    present: (now) => {
      worker = now;
    },
  };
};

const opsOf = (jobs: readonly NewJob[], home: OwnHome): number => {
  if (jobs.length === 1 && jobs[0]?.record.awaits === undefined) return 3;
  const load = createLoad();
  for (const job of jobs) load.add(job);
  return load.of(home);
};

const heldIn = ({ page, texts }: Sheet): Held[] =>
  texts?.map((_, slot) => ({ id: idInPage(page, slot), home: 'page', attempt: 1 })) ?? [
    { id: idInPage(page, 0), home: 'own', attempt: 1 },
  ];

/** What holds the jobs of a sheet that are ready. */
const homeOf = ({ page, record, texts }: Sheet): Extract<Op, { kind: 'put' }> => ({
  kind: 'put',
  key: homeKeyOf({ id: idInPage(page, 0), home: texts === null ? 'own' : 'page' }),
  value: texts === null ? encodeJson(record) : encodePage(record, texts),
});

/** Its jobs as nobody has claimed them. */
const unclaimed = (sheet: Sheet, home: OwnHome): Partial<LaneWrite> => {
  const { page, queueId, record, count } = sheet;
  if (sheet.texts === null)
    return isReady(record)
      ? putReady(idInPage(page, 0), record, home)
      : putWaiting(idInPage(page, 0), record, 'scheduled');
  const open = putOpen(page, { v: 1, kind: record.kind, timeoutMs: record.timeoutMs, slots: [[0, count]] });
  return { ops: [homeOf(sheet), open], counts: [{ queueId, phase: 'queued', by: count }] };
};

/** False: a guard does not hold. When anything else does not, the jobs go by themselves, under the same ids: nobody fails for another's reason. */
const writeBatch = async (
  { calls, sheets, home, atOnce, ends }: Batch,
  write: (write: LaneWrite) => ReturnType<Lane['write']>,
): Promise<boolean> => {
  const guards = () =>
    calls.flatMap(({ guard, ids }) => (guard === null ? [] : [{ compares: guard.compares, ops: guard.ops(ids) }]));
  const plain = () => joinWrites([...sheets.map((sheet) => unclaimed(sheet, home)), ...guards()]);
  if (atOnce === null && ends === null) return (await write(plain())).ok;
  let isSent = false;
  try {
    const homes = atOnce === null ? [] : sheets.map(homeOf);
    const counts = sheets.map(({ queueId, count }) => ({ queueId, phase: 'running' as const, by: count }));
    const taking = atOnce === null ? plain() : joinWrites([{ ops: homes, counts }, atOnce.write, ...guards()]);
    const both = ends === null ? taking : joinWrites([taking, await ends.prepare()]);
    isSent = true;
    const result = await write(both);
    if (result.ok) {
      ends?.written(result.revision);
      atOnce?.stands(result.revision, new Map(homes.map(({ key, value }) => [key, value])));
      return true;
    }
  } catch (error) {
    ends?.alone();
    if (!isSent || isNotApplied(error)) atOnce?.refused();
    else atOnce?.unsure(error);
    throw error;
  }
  ends?.alone();
  atOnce?.refused();
  return calls.length > 0 && (await write(plain())).ok;
};

/** Only of these is it known for all copies that were sent. */
const isNotApplied = (error: unknown): boolean =>
  isAppError(error, 'NO_SPACE') ||
  ((isAppError(error, 'TIMEOUT') || isAppError(error, 'ETCD_UNAVAILABLE') || isAppError(error, 'NO_QUORUM')) &&
    error.data.outcome === 'not-applied');
