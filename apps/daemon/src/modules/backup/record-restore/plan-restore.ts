/** What putting records back would do, judged as of one revision of the snapshot and one of the live store. Writes nothing. */
import type { PlannedRecord, RecordRestorePlan } from '@quorate/core/api/record-restore';
import { kindOf } from '@quorate/core/browse/kinds';
import { mergeSorted } from '@quorate/core/browse/merge';
import { isKindBelow, refusalOfKind, restorablePrefixes } from '@quorate/core/browse/restorable';
import { AppError } from '@quorate/core/errors/app-error';
import type { EtcdClient, KeyValue } from '@quorate/etcd/api';
import { countKinds } from '../../../platform/store/key-families';
import { keyOfPath, pathOf, walkRecords } from '../../../platform/store/walk-records';
import type { JudgeContext, Judged, JudgedWrite } from './judged-record';
import { judgeRecord } from './restorable-records';

/** Where records are read, and as of when. */
export type ReadSide = { readonly name: string; readonly etcd: Pick<EtcdClient, 'range'>; readonly revision: bigint };
export type Sides = { readonly snapshot: ReadSide; readonly live: ReadSide };
export type Selection = { readonly paths?: readonly string[] | undefined; readonly prefix?: string | undefined };

/** A record that is written: what it is made from, and what it becomes. */
export type RestoreUnit = {
  readonly path: string;
  readonly snapshot: KeyValue;
  readonly live: KeyValue | null;
  readonly judged: JudgedWrite;
};
/** The plan, and what there is to write for it. */
export type PlannedRestore = { readonly plan: RecordRestorePlan; readonly units: readonly RestoreUnit[] };

export type PlanOptions = Pick<JudgeContext, 'nowMs' | 'mark'> & {
  /** Records of a kind that there may be in all. */
  readonly limits: Readonly<Record<string, number>>;
  readonly signal: AbortSignal;
};

/** Of one plan: beyond it, the whole state has a restore of its own. */
export const UNITS_MAX = 2_000;
const UNITS_BYTES = 32 * 1024 * 1024;
/** Refused records that are named one by one. */
const REFUSED_MAX = 200;

/** Throws INVALID_INPUT when it is too much for one plan. */
export const planRestore = async (
  sides: Sides,
  selection: Selection,
  options: PlanOptions,
): Promise<PlannedRestore> => {
  const { snapshot, live } = sides;
  const { prefix } = selection;
  const reader = (side: ReadSide) => (key: string) => readKey(side, key, options.signal);
  const context: JudgeContext = {
    nowMs: options.nowMs,
    mark: options.mark,
    inSnapshot: reader(snapshot),
    inLive: reader(live),
  };
  const tally = createTally(prefix === undefined);
  const room = createRoom(live, options);
  let onlyLive = 0;
  for await (const found of prefix === undefined
    ? namedPairs(sides, selection.paths ?? [], options.signal)
    : pairsBelow(sides, prefix, options.signal)) {
    if (found.snapshot === null && found.isNamed)
      tally.add(found, { action: 'refused', reason: 'is not in the backup' });
    else if (found.snapshot === null) onlyLive += 1;
    else
      tally.add(
        found,
        await room.judge(found.path, await judgeRecord({ snapshot: found.snapshot, live: found.live }, context)),
      );
  }
  const refusedKinds = prefix === undefined ? [] : await refusedBelow(snapshot, prefix, options.signal);
  const shown = ({ name, revision }: ReadSide) => ({ name, revision: String(revision) });
  return {
    plan: { snapshot: shown(snapshot), live: shown(live), ...tally.shown(), refusedKinds, onlyLive },
    units: tally.units,
  };
};

type Found = {
  readonly path: string;
  readonly snapshot: KeyValue | null;
  readonly live: KeyValue | null;
  readonly isNamed: boolean;
};

async function* namedPairs(
  { snapshot, live }: Sides,
  paths: readonly string[],
  signal: AbortSignal,
): AsyncGenerator<Found, void, void> {
  for (const path of new Set(paths)) {
    const key = keyOfPath(path);
    const [one, other] = await Promise.all([readKey(snapshot, key, signal), readKey(live, key, signal)]);
    yield { path, snapshot: one, live: other, isNamed: true };
  }
}

async function* pairsBelow(
  { snapshot, live }: Sides,
  prefix: string,
  signal: AbortSignal,
): AsyncGenerator<Found, void, void> {
  for (const part of restorablePrefixes(prefix)) {
    const walk = ({ etcd, revision }: ReadSide) => walkRecords(etcd, { prefix: part, revision }, signal);
    for await (const pairs of mergeSorted(walk(snapshot), walk(live)))
      for (const { key, before, after } of pairs)
        yield { path: pathOf(key), snapshot: before, live: after, isNamed: false };
  }
}

const readKey = async ({ etcd, revision }: ReadSide, key: string, signal: AbortSignal): Promise<KeyValue | null> => {
  const { kvs } = await etcd.range({ prefix: key, limit: 1, revision, serializable: true }, { signal });
  return kvs[0]?.key === key ? kvs[0] : null;
};

const createTally = (areAllShown: boolean) => {
  const counts = { create: 0, change: 0, equal: 0, refused: 0 };
  const records: PlannedRecord[] = [];
  const units: RestoreUnit[] = [];
  let bytes = 0;
  const keep = ({ path, snapshot, live }: Found, judged: JudgedWrite): void => {
    if (snapshot !== null) units.push({ path, snapshot, live, judged });
    bytes += judged.writes.reduce((sum, { value, before }) => sum + (value?.length ?? 0) + (before?.length ?? 0), 0);
    if (units.length > UNITS_MAX || bytes > UNITS_BYTES)
      throw new AppError('INVALID_INPUT', {
        message: `the selection exceeds the limit of ${UNITS_MAX} records or ${UNITS_BYTES / 1024 / 1024} MiB for one restore`,
        hint: 'Use a more specific prefix, and restore the records in several steps.',
      });
  };
  return {
    units,
    shown: () => ({ counts, records }),
    add: (found: Found, judged: Judged): void => {
      counts[judged.action] += 1;
      if (judged.action === 'create' || judged.action === 'change') keep(found, judged);
      const isShown =
        areAllShown || (judged.action !== 'equal' && (judged.action !== 'refused' || counts.refused <= REFUSED_MAX));
      if (isShown) records.push(plannedRecord(found, judged));
    },
  };
};

const plannedRecord = ({ path, snapshot, live }: Found, judged: Judged): PlannedRecord => ({
  path,
  kind: kindOf(path),
  action: judged.action,
  reason: judged.action === 'refused' ? judged.reason : null,
  fields: 'fields' in judged ? [...judged.fields] : [],
  snapshotRevision: snapshot && String(snapshot.modRevision),
  liveRevision: live && String(live.modRevision),
});

/** Refuses what would be one too many of its kind. */
const createRoom = (live: ReadSide, { limits, signal }: PlanOptions) => {
  const room = new Map<string, number>();
  const roomFor = async (kind: string, max: number): Promise<number> => {
    const { count } = await live.etcd.range(
      { prefix: keyOfPath(`${kind}/`), limit: 1, keysOnly: true, revision: live.revision, serializable: true },
      { signal },
    );
    return max - Number(count);
  };
  return {
    judge: async (path: string, judged: Judged): Promise<Judged> => {
      const kind = kindOf(path);
      const max = limits[kind];
      if (judged.action !== 'create' || max === undefined) return judged;
      const left = room.get(kind) ?? (await roomFor(kind, max));
      room.set(kind, left - 1);
      return left > 0 ? judged : { action: 'refused', reason: `would exceed the limit of ${max} records of this type` };
    },
  };
};

/** Kinds that are never put back, as far as the prefix reaches them. */
const refusedBelow = async (
  { etcd, revision }: ReadSide,
  prefix: string,
  signal: AbortSignal,
): Promise<RecordRestorePlan['refusedKinds']> => {
  const below: RecordRestorePlan['refusedKinds'] = [];
  for (const [kind, all] of await countKinds(etcd, revision, signal)) {
    const reason = refusalOfKind(kind);
    if (reason === null || !isKindBelow(kind, prefix)) continue;
    const isPart = kind === 'other' || !`${kind}/`.startsWith(prefix);
    const records = isPart ? await countBelow({ etcd, revision }, prefix, signal) : all;
    if (records > 0) below.push({ kind, records, reason });
  }
  return below;
};

const countBelow = async (
  { etcd, revision }: Pick<ReadSide, 'etcd' | 'revision'>,
  prefix: string,
  signal: AbortSignal,
): Promise<number> =>
  Number(
    (
      await etcd.range(
        { prefix: keyOfPath(prefix), limit: 1, keysOnly: true, revision, serializable: true },
        { signal },
      )
    ).count,
  );
