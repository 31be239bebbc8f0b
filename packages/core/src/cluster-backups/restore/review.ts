/**
 * The list of VMs, rules and credentials that a cluster restore or an undo changes. The same list is the plan before
 * the operation and the review after it.
 */
import { z } from 'zod';
import { OperationIdSchema } from './operation';

/** The kinds that only administrators can list. */
export const CREDENTIAL_CHANGE_KINDS = [
  'user',
  'sign-in',
  'group',
  'api-token',
  'join-token',
  'ssh-key',
  'certificate',
] as const;
/** All kinds, in list order. */
export const CHANGE_KINDS = [
  'security-group',
  'network',
  'load-balancer',
  ...CREDENTIAL_CHANGE_KINDS,
  'settings',
  'project',
  'node',
  'pool',
  'device',
  'image',
  'vm-backup-policy',
  'backup-policy',
  'alert-channel',
  'acme-settings',
  'uploaded-certificate',
  'vm',
] as const;
export const ChangeKindSchema = z.enum(CHANGE_KINDS);
export type ChangeKind = z.output<typeof ChangeKindSchema>;

export const RestoreChangeSchema = z.object({
  kind: ChangeKindSchema,
  name: z.string(),
  /**
   * `added` exists only in the restored data, and `removed` only in the data that is replaced. `adopted` is a VM that
   * the restored data lacks, and that its node reports again. `revoked` is a revocation that stays in force.
   * `kept` is a record that the restore does not roll back.
   */
  action: z.enum(['added', 'changed', 'removed', 'adopted', 'revoked', 'kept']),
  /** What happens, one sentence each. The sentences never contain secrets. */
  details: z.array(z.string()),
  /** True if the change can allow traffic or access that was denied before the restore. */
  opensAccess: z.boolean(),
  /** True if the change alters what nodes filter or publish. Such a change requires acceptance. */
  changesFilters: z.boolean(),
});
export type RestoreChange = z.output<typeof RestoreChangeSchema>;

export const ChangeSummarySchema = z.object({
  /**
   * How much is known about the time after the backup. `partial` means that it comes from one replica, which may have
   * missed the latest writes. With `lost`, newer revocations and rules are unknown, and are not in the list.
   */
  newerState: z.enum(['known', 'partial', 'lost']),
  /** The number of changes, in total and with each property. */
  counts: z.object({ total: z.number(), opensAccess: z.number(), changesFilters: z.number(), revoked: z.number() }),
  /** False if no enabled administrator remains. */
  hasAdministrator: z.boolean(),
});
export type ChangeSummary = z.output<typeof ChangeSummarySchema>;

/** The review of the latest restore or undo. */
export const RestoreReviewSchema = ChangeSummarySchema.extend({
  /** The ID of the restore or undo. */
  id: OperationIdSchema,
  /** While a review is `pending`, nodes keep the filters that they had before the restore. */
  state: z.enum(['pending', 'accepted', 'not-required']),
  createdAt: z.string(),
  acceptedBy: z.string().nullable(),
  acceptedAt: z.string().nullable(),
});
export type RestoreReview = z.output<typeof RestoreReviewSchema>;
