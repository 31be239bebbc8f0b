/** The policy of backups for the whole cluster: `/v1/backups/policy`. What it says has the names and forms of `workers.backup` in the configuration. */
import { z } from 'zod';
import { BackupRulesTextSchema } from '../backup/rules-text';
import { type BackupRules, BackupRulesSchema, WholeBackupRulesSchema } from '../config/backup-schema';
import { S3ConfigSchema } from '../config/off-site-schema';
import type { RuleProblem } from '../config/rule-problem';
import { checkBackupRules, isFullPath } from '../config/rules-backup';
import { checkBucket, checkPingUrl } from '../config/rules-off-site';

const etag = z.string().regex(/^[0-9]{1,20}$/);
const ifMatch = etag
  .optional()
  .describe(
    'The `etag` of the policy as you last read it. If the policy has changed since then, the request fails with STALE_EDIT.',
  );

const BucketSchema = S3ConfigSchema.omit({ secret_access_key: true, secret_access_key_path: true });

/** Where snapshots go and who hears of them, for the whole cluster; secrets are never shown. Null: nothing is set. */
const PlaceSchema = z.object({
  dir: z.string().nullable(),
  s3: BucketSchema.nullable(),
  /** Host of `ping_url`. */
  pingHost: z.string().nullable(),
});
const NO_PLACE: z.output<typeof PlaceSchema> = { dir: null, s3: null, pingHost: null };

export const BackupPolicySchema = z.object({
  /** `files`: none is set, and each replica goes by its configuration file. */
  source: z.enum(['cluster', 'files']),
  /** Without a policy those of one replica, one with backups enabled if there is one: what a first policy begins with. */
  rules: BackupRulesTextSchema,
  place: PlaceSchema.default(NO_PLACE),
  /** Rules that the files of the replicas do not agree on. */
  differing: z.array(z.string()),
  setAt: z.string().nullable(),
  setBy: z.string().nullable(),
  /** Every replica, with what its own configuration says: that goes before the policy there. */
  replicas: z.array(
    z.object({
      replica: z.string(),
      /** Null: it has none (an older version), and neither takes nor keeps snapshots. */
      dir: z.string().nullable(),
      /** Keys that its configuration sets, as in `workers.backup`, and where: "/etc/quorate/quorate.yaml:12". */
      overrides: z.array(z.object({ key: z.string(), source: z.string() })).default([]),
      /** Whether it goes by what is shown here. False: it is away, or about to take it up. */
      isFollowing: z.boolean(),
    }),
  ),
  /** True: more is kept than it says, as before a restore, until somebody sets it again. */
  isUnconfirmed: z.boolean().default(false),
  /** "0" while none is set. */
  etag,
});
export type BackupPolicy = z.infer<typeof BackupPolicySchema>;
export const BackupPolicyOutputSchema = z.object({ policy: BackupPolicySchema });

/** By the rules of the configuration; `at`: the key in it that is judged here. */
const addIssues = (problems: readonly RuleProblem[], context: z.RefinementCtx, at = 'workers.backup'): void => {
  for (const { key, rule } of problems) {
    const path = key.slice(at.length).split('.');
    context.addIssue({ code: 'custom', path: path.filter((part) => part !== ''), message: rule });
  }
};
const judge = (rules: BackupRules, context: z.RefinementCtx): void => addIssues(checkBackupRules(rules), context);

/** What is left out stays as it is; null takes it away. */
const place = {
  dir: z
    .string()
    .max(4_096)
    .refine(isFullPath, 'must be an absolute directory path')
    .nullable()
    .optional()
    .describe(
      'Absolute path of the backup directory on every replica. Use null for the default, <data_dir>/backups. Existing backups are moved to the new directory.',
    ),
  s3: BucketSchema.extend({
    secret_access_key: S3ConfigSchema.shape.secret_access_key.describe(
      'S3 secret access key. It is encrypted with the cluster key and never returned. If omitted, the current key is kept.',
    ),
  })
    .superRefine((s3, context) => addIssues(checkBucket(s3), context, 'workers.backup.s3'))
    .nullable()
    .optional()
    .describe('Object store (S3) for off-site copies of cluster backups. Use null to disable off-site copies.'),
  ping_url: z
    .string()
    .max(2_048)
    .superRefine((url, context) => addIssues(checkPingUrl(url), context, 'workers.backup.ping_url'))
    .nullable()
    .optional()
    .describe(
      'URL that receives a GET request after each verified backup. It is stored encrypted and never returned. Use null to remove the URL.',
    ),
};

/** `PUT /v1/backups/policy`: all rules at once. */
export const SetBackupPolicyInputSchema = z
  .object({ ...WholeBackupRulesSchema.shape, ...place, ifMatch })
  .superRefine(judge);
export type SetBackupPolicy = z.output<typeof SetBackupPolicyInputSchema>;

/** `DELETE /v1/backups/policy`: the files hold again. */
export const ResetBackupPolicyInputSchema = z.object({ ifMatch });
export type ResetBackupPolicy = z.output<typeof ResetBackupPolicyInputSchema>;

/** `GET /v1/backups/policy/preview`: what these rules would do, or with `files` what going back to the files would. */
export const PreviewBackupPolicyInputSchema = z
  .object({
    ...BackupRulesSchema.shape,
    files: z
      .boolean()
      .default(false)
      .describe('Preview the effect of deleting the policy and using the configuration files instead.'),
  })
  .superRefine(judge);
export type PreviewBackupPolicy = z.output<typeof PreviewBackupPolicyInputSchema>;
export const BackupPolicyPreviewSchema = z.object({
  /** Snapshots that would be deleted at once, oldest first, and where. `isLast`: no copy would be left anywhere. */
  removed: z.array(z.object({ name: z.string(), from: z.array(z.string()), isLast: z.boolean() })),
  /** When the next ones would be taken, soonest first; empty: none. */
  next: z.array(z.object({ replica: z.string(), at: z.string() })),
});
export type BackupPolicyPreview = z.infer<typeof BackupPolicyPreviewSchema>;
