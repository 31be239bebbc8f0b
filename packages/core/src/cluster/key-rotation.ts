/**
 * The stored records and the planner for rotating the cluster key.
 *
 * Every voter receives the new key before any voter encrypts with it, so all voters can always decrypt each other's
 * data. Voters keep the old key for older data, mainly snapshots. Secrets stored in etcd are re-encrypted.
 */
import { z } from 'zod';
import { MemberIdSchema } from './member';

/** In the phase `use`, the voters encrypt with the new key. `reencrypt` then converts the stored secrets. */
export const KEY_ROTATION_PHASES = ['distribute', 'use', 'reencrypt', 'done'] as const;
export const KeyRotationPhaseSchema = z.enum(KEY_ROTATION_PHASES);
export type KeyRotationPhase = z.infer<typeof KeyRotationPhaseSchema>;

const KeyIdSchema = z.string().regex(/^[0-9a-f]{16}$/);

// @stored etcd/cluster-key-rotation
export const KeyRotationSchema = z.object({
  v: z.literal(1),
  id: KeyIdSchema,
  phase: KeyRotationPhaseSchema,
  /** The IDs of the old and the new key. The record never contains the keys themselves. */
  from: KeyIdSchema,
  to: KeyIdSchema,
  startedAtMs: z.number().int(),
  startedBy: z.string(),
});
export type KeyRotation = z.infer<typeof KeyRotationSchema>;

/** A voter's progress in a rotation. Only that voter writes the record. */
// @stored etcd/cluster-key-rotation-reports
export const KeyRotationReportSchema = z.object({
  v: z.literal(1),
  rotationId: KeyIdSchema,
  memberId: MemberIdSchema,
  name: z.string(),
  /** Whether the voter has the new key on disk. */
  hasNewKey: z.boolean(),
  /** The ID of the key that the voter encrypts with. */
  uses: KeyIdSchema,
});
export type KeyRotationReport = z.infer<typeof KeyRotationReportSchema>;

export type KeyRotationView = {
  readonly rotation: KeyRotation;
  readonly members: readonly { readonly id: string; readonly name: string }[];
  readonly reports: readonly KeyRotationReport[];
};
/**
 * The next action of a rotation. `reencrypt` re-encrypts the stored secrets, and `done` means that the rotation has
 * finished.
 */
export type KeyRotationStep =
  | { readonly kind: 'advance'; readonly phase: KeyRotationPhase }
  | { readonly kind: 'reencrypt' }
  | { readonly kind: 'wait'; readonly reason: string }
  | { readonly kind: 'done' };

/** Returns true if a key rotation exists and is not done. */
export const isKeyRotating = (rotation: Pick<KeyRotation, 'phase'> | null): boolean =>
  rotation !== null && rotation.phase !== 'done';

/** Returns true if a voter's report shows that the voter has finished the current phase. */
export const hasCompletedKeyPhase = (
  report: KeyRotationReport | undefined,
  { id, phase, to }: KeyRotation,
): boolean => {
  if (report === undefined || report.rotationId !== id || !report.hasNewKey) return false;
  return phase === 'distribute' || report.uses === to;
};

/** Returns the next step of the rotation. A phase ends only after all members have finished it. */
export const planKeyRotation = ({ rotation, members, reports }: KeyRotationView): KeyRotationStep => {
  if (rotation.phase === 'done') return { kind: 'done' };
  const pending = members.filter(
    (member) =>
      !hasCompletedKeyPhase(
        reports.find(({ memberId }) => memberId === member.id),
        rotation,
      ),
  );
  if (members.length === 0 || pending.length > 0)
    return {
      kind: 'wait',
      reason:
        pending.length === 0
          ? 'the member list is not available yet'
          : `waiting for ${pending.map(({ id, name }) => name || id).join(', ')}`,
    };
  if (rotation.phase === 'distribute') return { kind: 'advance', phase: 'use' };
  return rotation.phase === 'use' ? { kind: 'advance', phase: 'reencrypt' } : { kind: 'reencrypt' };
};
