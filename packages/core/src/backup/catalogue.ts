/** What the cluster knows of the snapshots on the disks of its replicas: one record for each file on each replica, written by the replica that has it. */

import { z } from 'zod';
import { BackupPlaceSchema, BackupRulesSchema } from '../config/backup-schema';
import { withCurrentRuleNames } from '../versions/legacy-names';
import { OffSiteStateSchema, PingStateSchema, StoredFailureSchema } from './follow-up';
import { ManifestSchema } from './manifest';
import { BackupRulesTextSchema } from './rules-text';
import { VerificationSchema } from './verification';

export const CatalogueRecordSchema = z.object({
  v: z.literal(1),
  manifest: ManifestSchema,
  /** Of the copy on this replica; null: not yet. */
  verification: VerificationSchema.nullable(),
  /** The replica it was pulled from; null: taken or imported here. */
  copiedFrom: z.string().nullable(),
  /** The newest time at which nothing had changed since: the snapshot was as good as a new one then. */
  currentAtMs: z.number(),
  /** It was fetched on purpose: until then it stays, however old it is. */
  keptUntilMs: z.number().optional(),
  /** Taken while this cluster was held as a copy of another one: it is nobody else's. */
  isOfCopy: z.boolean().optional(),
});
export type CatalogueRecord = z.output<typeof CatalogueRecordSchema>;

const StoredRulesSchema = z.preprocess(withCurrentRuleNames, BackupRulesTextSchema);

const RetentionSchema = z.object({
  newest: z.number(),
  hourly: z.number(),
  daily: z.number(),
  weekly: z.number(),
  monthly: z.number(),
});

/** How the newest attempts of one replica went: for conditions, metrics and the page. */
export const BackupStateSchema = z.object({
  v: z.literal(1),
  replica: z.string(),
  /** What holds there; `enabled: false` may still hold copies. */
  policy: z.object({
    enabled: z.boolean(),
    intervalMs: z.number(),
    dir: z.string(),
    retention: RetentionSchema,
    each: z.boolean(),
    copies: z.boolean(),
    targetAgeMs: z.number(),
  }),
  /** What its configuration says, which holds while no policy is set for the cluster. Absent: an older version. */
  fileRules: StoredRulesSchema.optional(),
  /** Keys that its configuration says itself, and where: they go before the policy of the cluster. Absent: an older version. */
  said: z.preprocess(withCurrentRuleNames, z.record(z.string(), z.string())).optional(),
  /** What the policy would keep, where nobody has said since a restore that so few are enough; null: there is no such doubt. */
  wantedRetention: RetentionSchema.nullable().optional(),
  /** Whether the directory lies on the disk of the data. Absent: not known. */
  isOnDataDisk: z.boolean().optional(),
  /** Which edit of the policy of the cluster it follows; null: none. */
  followedEdit: z.string().nullable().optional(),
  /** Of the directory; null when it cannot be read. */
  freeBytes: z.number().nullable(),
  lastSuccessAtMs: z.number().nullable(),
  /** Why the newest attempt failed; null: it did not. */
  lastFailure: StoredFailureSchema.nullable(),
  failuresInRow: z.number().int().nonnegative(),
  /** Null: nothing is planned (off, or another replica takes them). */
  nextAtMs: z.number().nullable(),
  /** Absent: there is none in the configuration. */
  offSite: OffSiteStateSchema.optional(),
  ping: PingStateSchema.optional(),
});
export type BackupState = z.output<typeof BackupStateSchema>;

/** The policy that was set for the whole cluster. */
export const BackupPolicyRowSchema = z.object({
  v: z.literal(1),
  /** What the configuration of a replica says goes before it. Absent: it was set by a version that had it hold over the files, and does so until it is set anew. */
  isBelowFiles: z.boolean().optional(),
  place: BackupPlaceSchema.optional(),
  rules: StoredRulesSchema.refine(
    (rules) => BackupRulesSchema.safeParse(rules).success,
    'contains backup rules that this version of Quorate does not support',
  ),
  setBy: z.string(),
  setAtMs: z.number(),
  /** Another one with every change, and never one that was there before. */
  edit: z.string(),
});
export type BackupPolicyRow = z.output<typeof BackupPolicyRowSchema>;
