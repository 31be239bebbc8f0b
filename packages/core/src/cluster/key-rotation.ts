/**
 * Replacing the cluster key: what is recorded of it, and what comes next. Pure.
 *
 * Every voter holds the new key before anybody seals with it; so whatever one voter seals, any other opens. The old key stays with them for what is
 * older (snapshots above all), and what is sealed in the store itself is sealed anew.
 */
import { z } from 'zod';
import { MemberIdSchema } from './member';

export const KEY_ROTATION_PHASES = ['hand-out', 'use', 'reseal', 'done'] as const;
export const KeyRotationPhaseSchema = z.enum(KEY_ROTATION_PHASES);
export type KeyRotationPhase = z.infer<typeof KeyRotationPhaseSchema>;

const KeyIdSchema = z.string().regex(/^[0-9a-f]{16}$/);

export const KeyRotationSchema = z.object({
  v: z.literal(1),
  id: KeyIdSchema,
  phase: KeyRotationPhaseSchema,
  /** Ids of the keys, never the keys. */
  from: KeyIdSchema,
  to: KeyIdSchema,
  startedAtMs: z.number().int(),
  startedBy: z.string(),
});
export type KeyRotation = z.infer<typeof KeyRotationSchema>;

/** What a voter says of itself; it is the only writer. */
export const KeyRotationReportSchema = z.object({
  v: z.literal(1),
  rotationId: KeyIdSchema,
  memberId: MemberIdSchema,
  name: z.string(),
  /** The new key is on its disk. */
  holdsNew: z.boolean(),
  /** Id of the key that it seals with. */
  uses: KeyIdSchema,
});
export type KeyRotationReport = z.infer<typeof KeyRotationReportSchema>;

export type KeyRotationView = {
  readonly rotation: KeyRotation;
  readonly members: readonly { readonly id: string; readonly name: string }[];
  readonly reports: readonly KeyRotationReport[];
};
export type KeyRotationStep =
  | { readonly kind: 'advance'; readonly phase: KeyRotationPhase }
  | { readonly kind: 'reseal' }
  | { readonly kind: 'wait'; readonly why: string }
  | { readonly kind: 'over' };

export const isKeyRotating = (rotation: Pick<KeyRotation, 'phase'> | null): boolean =>
  rotation !== null && rotation.phase !== 'done';

/** Whether a voter has reached what the phase asks for. */
export const isKeyThere = (report: KeyRotationReport | undefined, { id, phase, to }: KeyRotation): boolean => {
  if (report === undefined || report.rotationId !== id || !report.holdsNew) return false;
  return phase === 'hand-out' || report.uses === to;
};

/** What the rotation needs next. */
export const planKeyRotation = ({ rotation, members, reports }: KeyRotationView): KeyRotationStep => {
  if (rotation.phase === 'done') return { kind: 'over' };
  const open = members.filter(
    (member) =>
      !isKeyThere(
        reports.find(({ memberId }) => memberId === member.id),
        rotation,
      ),
  );
  if (members.length === 0 || open.length > 0)
    return {
      kind: 'wait',
      why:
        open.length === 0
          ? 'the member list is not available yet'
          : `waiting for ${open.map(({ id, name }) => name || id).join(', ')}`,
    };
  if (rotation.phase === 'hand-out') return { kind: 'advance', phase: 'use' };
  return rotation.phase === 'use' ? { kind: 'advance', phase: 'reseal' } : { kind: 'reseal' };
};
