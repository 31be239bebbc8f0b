/** What each replica reports about S3 Object Lock, and the cluster's status that follows from those reports. */
import * as z from 'zod';
import { LockModeSchema } from '../../config/backup-schema';
import { getExtensionTimeMs, type LockSettings, type ObjectLock, ObjectLockSchema } from './object-lock';

/** The lock that a replica has applied to the bucket `place`. `untilMs` is the end of the requested locks. */
export const AppliedLockSchema = ObjectLockSchema.extend({ place: z.string(), untilMs: z.number() });
export type AppliedLock = z.output<typeof AppliedLockSchema>;
// @stored data/object-lock.json
export const AppliedLockFileSchema = AppliedLockSchema.extend({ v: z.literal(1), clusterId: z.string() });

const MissingLockReasonSchema = z.enum(['no-object-store', 'not-enabled', 'no-period']);
export type MissingLockReason = z.output<typeof MissingLockReasonSchema>;

export const ObjectLockStateSchema = z.object({
  /** The bucket's location name without a lineage, or null if no object store is configured. */
  place: z.string().nullable(),
  lock: ObjectLockSchema.nullable(),
  /** The time since which the replica has had this place and lock. */
  sinceMs: z.number(),
  /** Why objects are not locked, although the replica or the bucket is set up for it. */
  missing: MissingLockReasonSchema.nullable(),
  /** The earlier lock that the current one fails to continue. */
  reducedFrom: AppliedLockSchema.nullable(),
  /** The replica's latest complete pass. Every object that existed at `atMs` is locked until `untilMs` or longer. */
  pass: z.object({ atMs: z.number(), untilMs: z.number(), objects: z.number() }).nullable(),
  failure: z.object({ atMs: z.number(), message: z.string() }).nullable(),
});
export type ObjectLockState = z.output<typeof ObjectLockStateSchema>;

export const ObjectLockStatusSchema = z.object({
  place: z.string().nullable(),
  mode: LockModeSchema.nullable().describe('Null if objects are not locked.'),
  periodMs: z.number().nullable().describe('How long an object stays locked after it was deleted or overwritten.'),
  lockedUntil: z.string().nullable().describe('No lock ends before this time. Null until all objects were checked.'),
  objects: z.number().nullable().describe('The number of locked objects at the latest check.'),
  isBehind: z.boolean().describe('True if the locks were not extended in time, and end before the period is over.'),
  error: z.string().nullable().describe('Why the latest attempt to extend the locks failed.'),
  missing: z
    .array(z.object({ replica: z.string(), reason: MissingLockReasonSchema }))
    .describe('The replicas that do not lock objects, although they or the bucket are set up for it.'),
  reduced: z
    .array(z.object({ replica: z.string(), place: z.string(), mode: LockModeSchema, periodMs: z.number() }))
    .describe('The replicas that no longer apply an earlier lock, with that lock.'),
});
export type ObjectLockStatus = z.output<typeof ObjectLockStatusSchema>;

type ReplicaState = { readonly replica: string; readonly objectLock?: ObjectLockState | undefined };
type CurrentLock = Pick<ObjectLockState, 'place' | 'lock'>;

const MAX_PASS_INTERVAL_MS = 3_600_000;

/** Returns the time between two passes over the bucket. */
export const getPassIntervalMs = (lock: ObjectLock): number =>
  Math.min(MAX_PASS_INTERVAL_MS, getExtensionTimeMs(lock) / 4);

/** Returns true if an earlier lock has ended or become weaker, unless the replica's own configuration asks for that. */
export const isLockReduced = (
  applied: AppliedLock,
  { place, lock, settings }: CurrentLock & { readonly settings: LockSettings },
  nowMs: number,
): boolean => {
  if (settings.periodMs === 0 || applied.untilMs <= nowMs) return false;
  if (lock === null || place !== applied.place) return true;
  const isWeaker = lock.periodMs < applied.periodMs || (lock.mode === 'governance' && applied.mode === 'compliance');
  return isWeaker && settings.periodMs === null;
};

/** Returns the states of the replicas whose passes also satisfy `current`, sorted by the replicas' names. */
const listPeers = (states: readonly ReplicaState[], { place, lock }: CurrentLock) =>
  states
    .flatMap(({ replica, objectLock }) => (objectLock?.place === place ? [{ replica, ...objectLock }] : []))
    .filter((peer) => peer.lock !== null && peer.lock.periodMs >= (lock?.periodMs ?? 0))
    .sort((a, b) => (a.replica < b.replica ? -1 : 1));

const findLatestPass = (peers: readonly ObjectLockState[]) =>
  peers.flatMap(({ pass }) => pass ?? []).sort((a, b) => b.atMs - a.atMs)[0];

/**
 * Returns true if the replica `self` should extend the locks now. The first replica by name does this. Each other
 * replica waits longer, so it takes over if the replicas before it are down or fail.
 */
export const isPassDue = (states: readonly ReplicaState[], self: string, nowMs: number): boolean => {
  const own = states.find(({ replica }) => replica === self)?.objectLock;
  if (own?.lock == null) return false;
  const peers = listPeers(states, own);
  const rank = peers.findIndex(({ replica }) => replica === self);
  const startMs = findLatestPass(peers)?.atMs ?? (rank === 0 ? Number.NEGATIVE_INFINITY : own.sinceMs);
  return Math.abs(nowMs - startMs) >= (rank + 1) * getPassIntervalMs(own.lock);
};

/** Combines the replicas' reports. Returns null if no replica has anything to do with Object Lock. */
export const summarizeObjectLock = (states: readonly ReplicaState[], nowMs: number): ObjectLockStatus | null => {
  const all = states.flatMap(({ replica, objectLock }) =>
    objectLock === undefined ? [] : [{ replica, ...objectLock }],
  );
  const [strongest] = all.toSorted((a, b) => (b.lock?.periodMs ?? 0) - (a.lock?.periodMs ?? 0));
  if (strongest === undefined) return null;
  const { place, lock } = strongest;
  const peers = listPeers(states, strongest);
  const pass = findLatestPass(peers);
  const failure = peers.find((peer) => peer.failure !== null && peer.failure.atMs > (pass?.atMs ?? 0))?.failure;
  const isBehind =
    lock !== null &&
    nowMs > (pass === undefined ? strongest.sinceMs + getExtensionTimeMs(lock) : pass.untilMs - lock.periodMs);
  return {
    place,
    mode: lock?.mode ?? null,
    periodMs: lock?.periodMs ?? null,
    lockedUntil: pass === undefined ? null : new Date(pass.untilMs).toISOString(),
    objects: pass?.objects ?? null,
    isBehind,
    error: failure?.message ?? null,
    missing: all.flatMap(({ replica, missing }) => (missing === null ? [] : [{ replica, reason: missing }])),
    reduced: all.flatMap(({ replica, reducedFrom: from }) =>
      from === null ? [] : [{ replica, place: from.place, mode: from.mode, periodMs: from.periodMs }],
    ),
  };
};

/** Why a replica does not lock objects, as a clause. */
export const MISSING_LOCK_REASONS = {
  'no-object-store': 'a lock period is set, but no object store is configured',
  'not-enabled': 'a lock period is set, but the bucket does not have Object Lock',
  'no-period': 'the bucket has Object Lock, but no default retention, and no lock period is set',
} as const satisfies Record<MissingLockReason, string>;
