/** Whether one version of etcd can serve the data that another one left. What the data say is read by the daemon (`etcd/etcd-data.ts`). Pure. */
import { z } from 'zod';
import soundEtcd from '../health/sound-etcd.json';
import { MemberIdSchema } from './member';
import { inNaturalOrder } from './natural-order';

/** The first release without known defects of membership: it records who was promoted, and forgets who was removed. */
export const SOUND_ETCD: string = soundEtcd.version;

/**
 * What is wrong with a member's record in etcd's database. etcd 3.5 knows its members from elsewhere; newer ones believe the database.
 * - `learner`: it votes, its record still calls it a learner
 * - `removed`: it is no member any more, its record is still there
 * - `nameless`: it votes, its record does not know its name
 */
const RECORD_FLAWS = ['learner', 'removed', 'nameless'] as const;
export type RecordFlaw = (typeof RECORD_FLAWS)[number];

/** What the database of one member says of versions and members. */
export const EtcdDataSchema = z.object({
  /** The minor version that all members spoke, as "3.5"; null until a leader has settled it. */
  clusterVersion: z.string().nullable(),
  /** The form of the database, as "3.6"; null: that of 3.5. */
  storageVersion: z.string().nullable(),
  /** Where a downgrade that is under way leads, as "3.6"; null: there is none. */
  downgradeTo: z.string().nullable(),
  flaws: z.array(z.object({ id: MemberIdSchema, flaw: z.enum(RECORD_FLAWS) })).max(64),
});
export type EtcdData = z.infer<typeof EtcdDataSchema>;

/** `servedBy`: the version that served last, where it is known. `next`: the one that is to serve now. */
type EtcdChange = { readonly servedBy: string | null; readonly next: string; readonly data: EtcdData };

export type EtcdVerdict =
  | { readonly kind: 'serves' }
  /** It would end at its start, or serve a cluster that it does not know. `fix`: the way that works. */
  | { readonly kind: 'refused'; readonly reason: 'older' | 'records'; readonly why: string; readonly fix: string };

const SERVES: EtcdVerdict = { kind: 'serves' };

/** Judges one replica's etcd, before the one that serves is stopped or another one is started. */
export const judgeEtcdChange = ({ servedBy, next, data }: EtcdChange): EtcdVerdict => {
  const left = newestOf(data);
  const to = minorOf(next);
  if (inNaturalOrder(to, left) < 0) return refuseOlder({ servedBy, next, data }, left);
  const wrong = (flaw: RecordFlaw): string[] => data.flaws.filter((one) => one.flaw === flaw).map(({ id }) => id);
  // From 3.6 on etcd keeps the records itself, and a flaw is a moment between two writes.
  if (left !== '3.5' || to === '3.5') return SERVES;
  const learners = wrong('learner');
  const removed = wrong('removed');
  if (removed.length === 0 && learners.length === 0) return SERVES;
  // 3.6 replays every promotion and corrects the records by it, once it is let so far; 3.7 does not, and neither forgets who was removed.
  if (removed.length === 0 && to === '3.6') return SERVES;
  const what = [
    ...(learners.length === 0 ? [] : [`voters ${learners.join(', ')} as learners`]),
    ...(removed.length === 0
      ? []
      : [`the removed ${removed.length === 1 ? 'member' : 'members'} ${removed.join(', ')}`]),
  ];
  return {
    kind: 'refused',
    reason: 'records',
    why: `the database of this replica, written by etcd ${servedBy ?? 'before 3.5.26'}, still lists ${what.join(' and ')}, and etcd ${next} would use these outdated records`,
    fix: `Install etcd ${SOUND_ETCD} or a newer 3.5 release${removed.length === 0 ? ', or 3.6,' : ''} on every replica first. That version corrects the records within seconds. Then upgrade to etcd ${next}.`,
  };
};

const refuseOlder = ({ servedBy, next, data }: EtcdChange, left: string): EtcdVerdict => ({
  kind: 'refused',
  reason: 'older',
  why: `the data of this replica was written by etcd ${servedBy ?? left}, and etcd ${next} cannot read it`,
  fix:
    data.downgradeTo === minorOf(next)
      ? `The cluster is being downgraded to ${data.downgradeTo}, but etcd on this replica was replaced too early. Start the replica with etcd ${left} again, wait a minute, and then replace etcd.`
      : `Reinstall etcd ${left} on this host. To downgrade to ${minorOf(next)}, start a downgrade of the whole cluster while etcd ${left} is still running.`,
});

/** Of what the data are, the newer counts: during a downgrade the one follows the other. */
const newestOf = ({ clusterVersion, storageVersion }: EtcdData): string =>
  [clusterVersion ?? '3.5', storageVersion ?? '3.5'].sort(inNaturalOrder).at(-1) ?? '3.5';

/** Whether newer versions would refuse these data because of what earlier ones left. */
export const blocksUpgrade = (data: EtcdData): boolean =>
  newestOf(data) === '3.5' && data.flaws.some(({ flaw }) => flaw !== 'nameless');

export const isSoundEtcd = (version: string): boolean => inNaturalOrder(version, SOUND_ETCD) >= 0;

/** "3.6" of "3.6.17". */
export const minorOf = (version: string): string => version.split('.').slice(0, 2).join('.');
