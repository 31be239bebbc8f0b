/**
 * Decides whether an etcd version can run on the data that another version wrote. The daemon reads the facts from
 * etcd's database, and checks them before it starts or upgrades etcd.
 */

import * as z from 'zod';
import { joinWithAnd } from '../text/format';
import { compareNatural } from '../text/natural-order';
import { MemberIdSchema } from './member';
import recommendedEtcd from './recommended-etcd.json' with { type: 'json' };

/** The first etcd release without known membership bugs. It records promotions and removals in its database. */
export const MIN_RECOMMENDED_ETCD: string = recommendedEtcd.version;

/**
 * The ways in which a member's record in etcd's database can be stale. etcd 3.5 reads membership from another store,
 * but newer versions trust the database.
 * - `learner`: the member is a voter, but is recorded as a learner.
 * - `removed`: the member was removed, but its record still exists.
 * - `nameless`: the member is a voter, but its record has no name.
 */
const RECORD_FLAWS = ['learner', 'removed', 'nameless'] as const;
export type RecordFlaw = (typeof RECORD_FLAWS)[number];

/** The versions and stale member records found in one member's database. */
export const EtcdDataSchema = z.object({
  /** The minor version that all members agreed on, such as "3.5". Null until a leader has set it. */
  clusterVersion: z.string().nullable(),
  /** The storage format of the database, such as "3.6". Null for the format of 3.5. */
  storageVersion: z.string().nullable(),
  flaws: z.array(z.object({ id: MemberIdSchema, flaw: z.enum(RECORD_FLAWS) })).max(64),
});
export type EtcdData = z.infer<typeof EtcdDataSchema>;

/** `servedBy` is the etcd version that last ran on the data, or null if unknown. `next` is the version to start. */
type EtcdChange = { readonly servedBy: string | null; readonly next: string; readonly data: EtcdData };

/** The result of `evaluateEtcdChange`. `serves` means that the version can run on the data. */
export type EtcdVerdict =
  | { readonly kind: 'serves' }
  /** etcd would exit at startup (`older`) or use the wrong member list (`records`). `fix` tells the user what to do. */
  | { readonly kind: 'refused'; readonly reason: 'older' | 'records'; readonly message: string; readonly fix: string };

const COMPATIBLE: EtcdVerdict = { kind: 'serves' };

/**
 * Checks whether one replica can switch etcd versions. Call it before stopping the running etcd or starting the new
 * one.
 */
export const evaluateEtcdChange = ({ servedBy, next, data }: EtcdChange): EtcdVerdict => {
  const dataVersion = getDataVersion(data);
  const targetVersion = toMinorVersion(next);
  if (compareNatural(targetVersion, dataVersion) < 0) return rejectOlderVersion({ servedBy, next, data }, dataVersion);
  const idsWithFlaw = (flaw: RecordFlaw): string[] =>
    data.flaws.filter((record) => record.flaw === flaw).map(({ id }) => id);
  // From 3.6 on, etcd maintains these records itself, so a record is stale only briefly between two writes.
  if (dataVersion !== '3.5' || targetVersion === '3.5') return COMPATIBLE;
  const learners = idsWithFlaw('learner');
  const removed = idsWithFlaw('removed');
  if (removed.length === 0 && learners.length === 0) return COMPATIBLE;
  // etcd 3.6 replays promotions after it starts and corrects the records, but 3.7 does not. Neither version deletes the
  // records of removed members.
  if (removed.length === 0 && targetVersion === '3.6') return COMPATIBLE;
  const staleRecords = [
    ...(learners.length === 0 ? [] : [`voters ${learners.join(', ')} as learners`]),
    ...(removed.length === 0
      ? []
      : [`the removed ${removed.length === 1 ? 'member' : 'members'} ${removed.join(', ')}`]),
  ];
  return {
    kind: 'refused',
    reason: 'records',
    message: `the database of this replica, written by etcd ${servedBy ?? 'before 3.5.26'}, still lists ${joinWithAnd(staleRecords)}, and etcd ${next} would use these outdated records`,
    fix: `Install etcd ${MIN_RECOMMENDED_ETCD} or a newer 3.5 release${removed.length === 0 ? ', or 3.6,' : ''} on every replica first. That version corrects the records within seconds. Then upgrade to etcd ${next}.`,
  };
};

const rejectOlderVersion = ({ servedBy, next }: EtcdChange, dataVersion: string): EtcdVerdict => ({
  kind: 'refused',
  reason: 'older',
  message: `the data of this replica was written by etcd ${servedBy ?? dataVersion}, and etcd ${next} cannot read it`,
  fix: `Reinstall etcd ${dataVersion} on this host, or set etcd.binary to the path of that version.`,
});

/**
 * Returns the newer of the cluster version and the storage version. During a downgrade, the storage version changes
 * last.
 */
const getDataVersion = ({ clusterVersion, storageVersion }: EtcdData): string =>
  [clusterVersion ?? '3.5', storageVersion ?? '3.5'].sort(compareNatural).at(-1) ?? '3.5';

/**
 * Checks a step between two full etcd versions in a running cluster. Returns a sentence that says what to do instead,
 * or null if the step is safe. The rules are those of etcd's upgrade guides.
 */
export const findUnsafeEtcdStep = (running: string, next: string): string | null => {
  const [major, minor] = running.split('.');
  const following = `${major}.${Number(minor) + 1}`;
  if (toMinorVersion(next) === toMinorVersion(running)) return null;
  if (compareNatural(next, running) < 0) return 'Quorate does not downgrade etcd to an older minor version.';
  if (!isRecommendedEtcd(running)) return `Upgrade to etcd ${MIN_RECOMMENDED_ETCD} or a newer 3.5 release first.`;
  return toMinorVersion(next) === following ? null : `Upgrade to etcd ${following} first.`;
};

/** Returns true if the data contains stale member records that can block an upgrade from etcd 3.5. */
export const blocksUpgrade = (data: EtcdData): boolean =>
  getDataVersion(data) === '3.5' && data.flaws.some(({ flaw }) => flaw !== 'nameless');

/** Returns true if the etcd version is free of the known membership bugs. */
export const isRecommendedEtcd = (version: string): boolean => compareNatural(version, MIN_RECOMMENDED_ETCD) >= 0;

/** Returns the major and minor parts of a version: "3.6.17" → "3.6". */
export const toMinorVersion = (version: string): string => version.split('.').slice(0, 2).join('.');
