/**
 * Replacing the CA of a running cluster: what is recorded of it, what each replica has to reach in each phase, and what comes next. Pure.
 *
 * The order is what keeps every replica in contact with every other: all trust both CAs before anybody shows a certificate of the new one, and all
 * show one before anybody stops trusting the old one. etcd reads whom it trusts only when it starts, so both steps of trust are rolling restarts.
 */
import { z } from 'zod';
import { MemberIdSchema } from './member';

/** `trust-both` → `issue` → `drop-old` → `done`; or, before anything was issued, `trust-both` → `take-back` → `aborted`. */
export const CA_ROTATION_PHASES = ['trust-both', 'issue', 'drop-old', 'done', 'take-back', 'aborted'] as const;
export const CaRotationPhaseSchema = z.enum(CA_ROTATION_PHASES);
export type CaRotationPhase = z.infer<typeof CaRotationPhaseSchema>;

const FingerprintSchema = z.string().regex(/^sha256:[0-9a-f]{64}$/);
const CaSchema = z.object({ certPem: z.string(), fingerprint: FingerprintSchema });

export const CaRotationSchema = z.object({
  v: z.literal(1),
  id: z.string().regex(/^[0-9a-f]{16}$/),
  phase: CaRotationPhaseSchema,
  from: CaSchema,
  to: CaSchema,
  /** The one member that may restart now. */
  turn: MemberIdSchema.nullable(),
  startedAtMs: z.number().int(),
  startedBy: z.string(),
  /** Since when it is in this phase. */
  phaseAtMs: z.number().int(),
  /** It stays where all trust both, so that clients can take the new CA, until somebody lets it go on. */
  isHeld: z.boolean().optional(),
});
export type CaRotation = z.infer<typeof CaRotationSchema>;

/** What a replica says of itself; it is the only writer. */
export const CaRotationReportSchema = z.object({
  v: z.literal(1),
  rotationId: z.string(),
  memberId: MemberIdSchema,
  name: z.string(),
  /** Fingerprints of the CAs that its run, and the etcd in it, began to trust. */
  trusts: z.array(FingerprintSchema),
  /** The same, as its files say for its next start. */
  willTrust: z.array(FingerprintSchema),
  /** Of the CA that its certificates are of. */
  issuer: FingerprintSchema,
  /** The key of the new CA is on its disk. */
  holdsNewKey: z.boolean(),
});
export type CaRotationReport = z.infer<typeof CaRotationReportSchema>;

export type CaTarget = { readonly trusts: readonly string[]; readonly issuer: string; readonly needsNewKey: boolean };

export const isRotating = (rotation: Pick<CaRotation, 'phase'> | null): boolean =>
  rotation !== null && rotation.phase !== 'done' && rotation.phase !== 'aborted';

/** What every replica has to reach before the rotation goes on. */
export const caTarget = ({ phase, from, to }: CaRotation): CaTarget => {
  const both = [from.fingerprint, to.fingerprint];
  if (phase === 'trust-both') return { trusts: both, issuer: from.fingerprint, needsNewKey: true };
  if (phase === 'issue') return { trusts: both, issuer: to.fingerprint, needsNewKey: true };
  const isNew = phase === 'drop-old' || phase === 'done';
  const only = isNew ? to.fingerprint : from.fingerprint;
  return { trusts: [only], issuer: only, needsNewKey: false };
};

export const isSameTrust = (one: readonly string[], other: readonly string[]): boolean =>
  one.length === other.length && one.every((fingerprint) => other.includes(fingerprint));

/** How far a replica is: `prepares` what is on its disk, `restart` is all that is missing, or `there`. */
export const caProgress = (report: CaRotationReport | null, rotation: CaRotation): 'prepares' | 'restart' | 'there' => {
  const target = caTarget(rotation);
  if (report === null || report.rotationId !== rotation.id) return 'prepares';
  if (report.issuer !== target.issuer || !isSameTrust(report.willTrust, target.trusts)) return 'prepares';
  if (target.needsNewKey && !report.holdsNewKey && report.issuer !== rotation.to.fingerprint) return 'prepares';
  return isSameTrust(report.trusts, target.trusts) ? 'there' : 'restart';
};

export type RotatingMember = {
  readonly id: string;
  readonly name: string;
  readonly isReady: boolean;
  readonly isLeader: boolean;
};
export type CaRotationView = {
  readonly rotation: CaRotation;
  /** Every member of etcd. */
  readonly members: readonly RotatingMember[];
  readonly reports: readonly CaRotationReport[];
};

/** At most one change; `wait` says whom for. */
export type CaRotationStep =
  | { readonly kind: 'advance'; readonly phase: CaRotationPhase }
  | { readonly kind: 'turn'; readonly to: string | null; readonly why: string }
  | { readonly kind: 'wait'; readonly why: string }
  /** All are there; somebody has to let it go on. */
  | { readonly kind: 'held'; readonly why: string }
  | { readonly kind: 'over' };

const NEXT: Readonly<Record<CaRotationPhase, CaRotationPhase | null>> = {
  'trust-both': 'issue',
  issue: 'drop-old',
  'drop-old': 'done',
  'take-back': 'aborted',
  done: null,
  aborted: null,
};

/** What the rotation needs next. One member restarts at a time, only while all others are up, the leader last. */
export const planCaRotation = ({ rotation, members, reports }: CaRotationView): CaRotationStep => {
  const next = NEXT[rotation.phase];
  if (next === null) return { kind: 'over' };
  if (members.length === 0) return { kind: 'wait', why: 'the member list is not available yet' };
  const progress = (id: string) => caProgress(reports.find(({ memberId }) => memberId === id) ?? null, rotation);
  const open = members.filter(({ id }) => progress(id) !== 'there');
  const down = members.filter(({ isReady }) => !isReady);
  const isHeld = rotation.phase === 'trust-both' && rotation.isHeld === true;
  if (open.length === 0 && isHeld)
    return {
      kind: 'held',
      why: 'every replica trusts both CAs; the rotation is paused so that clients can install the new CA',
    };
  if (open.length === 0)
    return down.length === 0 ? { kind: 'advance', phase: next } : { kind: 'wait', why: silent(down) };
  const holder = open.find(({ id }) => id === rotation.turn);
  if (holder !== undefined) return { kind: 'wait', why: `${holder.name} is restarting` };
  const away = open.filter(({ isReady }) => !isReady);
  if (away.length > 0) return { kind: 'wait', why: silent(away) };
  const preparing = open.filter(({ id }) => progress(id) === 'prepares');
  if (preparing.length > 0)
    return {
      kind: 'wait',
      why: `${namesOf(preparing)} ${preparing.length === 1 ? 'is' : 'are'} preparing certificates`,
    };
  if (down.length > 0) return { kind: 'wait', why: `${silent(down)}, so restarts are paused` };
  const [first] = [...open].sort((a, b) => Number(a.isLeader) - Number(b.isLeader) || (a.name < b.name ? -1 : 1));
  return first === undefined
    ? { kind: 'wait', why: 'no more replicas need to be restarted' }
    : { kind: 'turn', to: first.id, why: `${first.name} restarts next` };
};

const silent = (members: readonly RotatingMember[]): string =>
  `${namesOf(members)} ${members.length === 1 ? 'is' : 'are'} unreachable`;
const namesOf = (members: readonly RotatingMember[]): string => members.map(({ id, name }) => name || id).join(', ');
