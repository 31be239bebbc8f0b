/**
 * The stored data and the decisions for rotating the cluster key.
 *
 * Every voter receives the new key before any voter encrypts with it, so all voters can always decrypt each other's
 * data. Voters keep the old key for older data, mainly snapshots. Secrets stored in etcd are re-encrypted.
 */
import * as z from 'zod';
import { MemberIdSchema } from './member';

const KeyIdSchema = z.string().regex(/^[0-9a-f]{16}$/);

/** The IDs of the old and the new key. The keys themselves are never stored in etcd. */
// @stored operations/cluster-key.rotate
export const KeyRotationSchema = z.object({ from: KeyIdSchema, to: KeyIdSchema });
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

type KeyRotationView = {
  readonly members: readonly { readonly id: string; readonly name: string }[];
  readonly reports: readonly KeyRotationReport[];
};

/**
 * Says which members the rotation `id` waits for, or returns null if all of them have the new key. With `inUse`, they
 * must also encrypt with the key that has this ID.
 */
export const describePendingMembers = (
  { members, reports }: KeyRotationView,
  { id, inUse }: { readonly id: string; readonly inUse: string | null },
): string | null => {
  if (members.length === 0) return 'the member list is not available yet';
  const ready = reports.filter(
    ({ rotationId, hasNewKey, uses }) => rotationId === id && hasNewKey && (inUse === null || uses === inUse),
  );
  const pending = members.filter((member) => !ready.some(({ memberId }) => memberId === member.id));
  return pending.length === 0 ? null : `waiting for ${pending.map((member) => member.name || member.id).join(', ')}`;
};
