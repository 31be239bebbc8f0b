/**
 * The stored records and the planner for rotating the CA of a running cluster.
 *
 * The order of the phases keeps all replicas connected. Every replica trusts both CAs before any replica presents a
 * certificate from the new CA, and every replica presents one before any replica stops trusting the old CA. etcd reads
 * its trusted CAs only at startup, so both trust changes require a rolling restart.
 */
import * as z from 'zod';
import { describeNotReady, MemberIdSchema } from './member';

/** The steps of the operation. Until `issue`, a cancellation leads to `roll-back`. */
export const CaRotationPhaseSchema = z.enum(['trust-both', 'issue', 'drop-old', 'roll-back']);
export type CaRotationPhase = z.infer<typeof CaRotationPhaseSchema>;

const FingerprintSchema = z.string().regex(/^sha256:[0-9a-f]{64}$/);
const CaSchema = z.object({ certPem: z.string(), fingerprint: FingerprintSchema });

/** The stored data of a CA rotation. `from` is the old CA and `to` is the new CA. */
// @stored operations/ca.rotate
export const CaRotationDataSchema = z.object({
  from: CaSchema,
  to: CaSchema,
  /** The only member that may restart now, or null if none may. */
  restartingId: MemberIdSchema.nullable(),
  /**
   * If true, the rotation pauses once all replicas trust both CAs, so that clients can install the new CA. An
   * administrator resumes it.
   */
  isHeld: z.boolean(),
});
export type CaRotationData = z.infer<typeof CaRotationDataSchema>;
export type CaRotation = CaRotationData & { readonly id: string; readonly phase: CaRotationPhase };

/** A replica's progress in a rotation. Only that replica writes the record. */
// @stored etcd/ca-rotation-reports
export const CaRotationReportSchema = z.object({
  v: z.literal(1),
  rotationId: z.string(),
  memberId: MemberIdSchema,
  name: z.string(),
  /** The fingerprints of the CAs that the replica and its etcd loaded at startup. */
  trusts: z.array(FingerprintSchema),
  /** The fingerprints of the CAs that the replica will load from disk at its next start. */
  willTrust: z.array(FingerprintSchema),
  /** The fingerprint of the CA that issued the replica's certificates. */
  issuer: FingerprintSchema,
  /** Whether the replica has the private key of the new CA on disk. */
  hasNewKey: z.boolean(),
});
export type CaRotationReport = z.infer<typeof CaRotationReportSchema>;

/** The state that a phase requires of each replica. CAs are identified by their fingerprints. */
export type CaTarget = { readonly trusts: readonly string[]; readonly issuer: string; readonly needsNewKey: boolean };

/** Returns the state that every replica must reach before the rotation advances to its next phase. */
export const caTarget = ({ phase, from, to }: CaRotation): CaTarget => {
  const both = [from.fingerprint, to.fingerprint];
  if (phase === 'trust-both') return { trusts: both, issuer: from.fingerprint, needsNewKey: true };
  if (phase === 'issue') return { trusts: both, issuer: to.fingerprint, needsNewKey: true };
  const only = phase === 'drop-old' ? to.fingerprint : from.fingerprint;
  return { trusts: [only], issuer: only, needsNewKey: false };
};

/** Returns true if two lists contain the same CA fingerprints, in any order. */
export const isSameTrust = (left: readonly string[], right: readonly string[]): boolean =>
  left.length === right.length && left.every((fingerprint) => right.includes(fingerprint));

/**
 * Returns a replica's progress in the current phase: `prepares` (its files on disk are not ready), `restart` (it only
 * needs to restart) or `complete` (it has finished the phase).
 */
export const caProgress = (
  report: CaRotationReport | null,
  rotation: CaRotation,
): 'prepares' | 'restart' | 'complete' => {
  const target = caTarget(rotation);
  if (report === null || report.rotationId !== rotation.id) return 'prepares';
  if (report.issuer !== target.issuer || !isSameTrust(report.willTrust, target.trusts)) return 'prepares';
  if (target.needsNewKey && !report.hasNewKey && report.issuer !== rotation.to.fingerprint) return 'prepares';
  return isSameTrust(report.trusts, target.trusts) ? 'complete' : 'restart';
};

export type RotatingMember = {
  readonly id: string;
  readonly name: string;
  readonly isReady: boolean;
  /** The member is up, but is not ready because it responds slowly. */
  readonly isSlow?: boolean;
  readonly isLeader: boolean;
};
export type CaRotationView = {
  readonly rotation: CaRotation;
  /** All members of the etcd cluster. */
  readonly members: readonly RotatingMember[];
  readonly reports: readonly CaRotationReport[];
};

/**
 * The next action of a rotation, which makes at most one change. `advance` ends the phase, `restart` lets the member
 * `to` restart, and `reason` is a status message for users.
 */
export type CaRotationStep =
  | { readonly kind: 'advance' }
  | { readonly kind: 'restart'; readonly to: string | null; readonly reason: string }
  | { readonly kind: 'wait'; readonly reason: string }
  /** All replicas have finished the phase, and the rotation is paused until an administrator resumes it. */
  | { readonly kind: 'held'; readonly reason: string };

/**
 * Returns the next step of the rotation. Members restart one at a time and only while all others are up. The leader
 * restarts last.
 */
export const planCaRotation = ({ rotation, members, reports }: CaRotationView): CaRotationStep => {
  if (members.length === 0) return { kind: 'wait', reason: 'the member list is not available yet' };
  const progress = (id: string) => caProgress(reports.find(({ memberId }) => memberId === id) ?? null, rotation);
  const pending = members.filter(({ id }) => progress(id) !== 'complete');
  const down = members.filter(({ isReady }) => !isReady);
  const isHeld = rotation.phase === 'trust-both' && rotation.isHeld === true;
  if (pending.length === 0 && isHeld)
    return {
      kind: 'held',
      reason: 'every replica trusts both CAs; the rotation is paused so that clients can install the new CA',
    };
  if (pending.length === 0)
    return down.length === 0 ? { kind: 'advance' } : { kind: 'wait', reason: describeNotReady(down) };
  const restarting = pending.find(({ id }) => id === rotation.restartingId);
  if (restarting !== undefined) return { kind: 'wait', reason: `${restarting.name} is restarting` };
  const pendingAndDown = pending.filter(({ isReady }) => !isReady);
  if (pendingAndDown.length > 0) return { kind: 'wait', reason: describeNotReady(pendingAndDown) };
  const preparing = pending.filter(({ id }) => progress(id) === 'prepares');
  if (preparing.length > 0)
    return {
      kind: 'wait',
      reason: `${formatNames(preparing)} ${preparing.length === 1 ? 'is' : 'are'} preparing certificates`,
    };
  if (down.length > 0) return { kind: 'wait', reason: `${describeNotReady(down)}, so restarts are paused` };
  const [first] = [...pending].sort((a, b) => Number(a.isLeader) - Number(b.isLeader) || (a.name < b.name ? -1 : 1));
  return first === undefined
    ? { kind: 'wait', reason: 'no more replicas need to be restarted' }
    : { kind: 'restart', to: first.id, reason: `${first.name} restarts next` };
};

const formatNames = (members: readonly RotatingMember[]): string =>
  members.map(({ id, name }) => name || id).join(', ');
