/**
 * The schema of `workers.backup`. Each key except those of `CONFIG_ONLY_KEYS` can also be set by the cluster-wide
 * backup policy in etcd, but a replica's own configuration takes precedence.
 * docs/reference/config.md is generated from the `describe()` texts.
 */
import * as z from 'zod';
import { TimeZoneSchema } from '../schedules/time-zone';
import { DurationSchema } from '../text/duration';
import { PingUrlSchema, S3ConfigSchema } from './off-site-schema';

/** Limited to what Node.js can stream natively. A file that is compressed but not encrypted is a regular gzip file. */
export const SNAPSHOT_COMPRESSIONS = ['none', 'gzip'] as const;
/** `cluster-key` means the age format, with an identity that is derived from the cluster key. */
export const SNAPSHOT_ENCRYPTIONS = ['none', 'cluster-key'] as const;

/** The modes of S3 Object Lock. */
export const LockModeSchema = z.enum(['compliance', 'governance']);

/** The subdirectory of a backup directory that holds the deleted snapshots during their recovery period. */
export const DELETED_DIR = '.deleted';

/** The keys that protect backups from API callers, and that the policy therefore does not have. */
export const CONFIG_ONLY_KEYS = { recovery_period: true, object_lock_period: true, object_lock_mode: true } as const;

const rules = {
  enabled: z
    .boolean()
    .describe(
      'Create cluster backups automatically on this replica. If false, the replica only stores copies of backups from other replicas.',
    ),
  interval: DurationSchema.describe('Interval between cluster backups.'),
  retention: z.number().int().describe('Number of most recent cluster backups to keep.'),
  keep_hourly: z
    .number()
    .int()
    .min(0)
    .max(10_000)
    .describe('Also keep the last backup of each hour, for this many hours. Hours without a backup are not counted.'),
  keep_daily: z
    .number()
    .int()
    .min(0)
    .max(10_000)
    .describe('Also keep the last backup of each day, for this many days. Days without a backup are not counted.'),
  keep_weekly: z
    .number()
    .int()
    .min(0)
    .max(10_000)
    .describe(
      'Also keep the last backup of each week (starting Monday), for this many weeks. Weeks without a backup are not counted.',
    ),
  keep_monthly: z
    .number()
    .int()
    .min(0)
    .max(10_000)
    .describe(
      'Also keep the last backup of each month, for this many months. Months without a backup are not counted.',
    ),
  time_zone: TimeZoneSchema.default('UTC').describe(
    'Time zone in which retention counts hours, days, weeks and months.',
  ),
  per_replica: z
    .boolean()
    .describe(
      'Create a separate backup on every replica that has backups enabled. If false, one replica, preferably a follower, creates the backup for the cluster.',
    ),
  copies: z
    .boolean()
    .describe('Copy and verify the backups of other replicas, so that no backup is lost if one host fails.'),
  target_age: DurationSchema.describe(
    'Maximum age of the latest verified backup. A health check fails if the backup is older.',
  ),
  compression: z
    .enum(SNAPSHOT_COMPRESSIONS)
    .describe('Compression for backups that this replica creates. Copied and imported backups are not recompressed.'),
  encryption: z
    .enum(SNAPSHOT_ENCRYPTIONS)
    .describe(
      'Encryption for backups that this replica creates. With `cluster-key`, a backup can be read only with the cluster key.',
    ),
  rate_limit: z
    .number()
    .int()
    .min(0)
    .describe('Bandwidth limit for writing and copying backups, in bytes per second. 0 means no limit.'),
};
/**
 * The backup rules without defaults. A request that replaces all rules must use this schema, so that it cannot disable
 * a rule by omitting it. Only the time zone is optional.
 */
export const CompleteBackupRulesSchema = z.strictObject(rules);

export const BackupConfigSchema = z.strictObject({
  enabled: rules.enabled.default(true),
  interval: rules.interval.prefault('6h'),
  dir: z
    .string()
    .default('')
    .describe('Absolute path of the backup directory on this host. Default: <data_dir>/backups.'),
  retention: rules.retention.default(7),
  keep_hourly: rules.keep_hourly.default(0),
  keep_daily: rules.keep_daily.default(0),
  keep_weekly: rules.keep_weekly.default(0),
  keep_monthly: rules.keep_monthly.default(0),
  time_zone: rules.time_zone,
  per_replica: rules.per_replica.default(false),
  copies: rules.copies.default(true),
  target_age: rules.target_age.prefault('12h'),
  compression: rules.compression.default('none'),
  encryption: rules.encryption.default('none'),
  rate_limit: rules.rate_limit.default(0),
  recovery_period: DurationSchema.prefault('7d').describe(
    'How long deleted cluster backups and VM backups stay recoverable. Only the configuration can set it, so use the same value on every replica. With 0s, a deletion is permanent.',
  ),
  object_lock_period: DurationSchema.optional().describe(
    "How long backups in the object store stay locked with S3 Object Lock after they are deleted or overwritten. The default is the bucket's default retention, and 0s requests no locks. Only the configuration can set it, so use the same value on every replica.",
  ),
  object_lock_mode: LockModeSchema.default('compliance').describe(
    'S3 Object Lock mode for object_lock_period. No user can remove a lock in `compliance` mode. An access key with the permission s3:BypassGovernanceRetention can remove a lock in `governance` mode.',
  ),
  ping_url: PingUrlSchema,
  s3: S3ConfigSchema.optional().describe('S3-compatible object store for off-site copies of cluster backups.'),
});
export type BackupConfig = z.output<typeof BackupConfigSchema>;

/** The backup rules with their defaults: `workers.backup` without the keys that are not rules of the policy. */
export const BackupRulesSchema = BackupConfigSchema.omit({ dir: true, ping_url: true, s3: true, ...CONFIG_ONLY_KEYS });
/** The parsed backup rules. Durations are in milliseconds. */
export type BackupRules = z.output<typeof BackupRulesSchema>;

/**
 * The backup destinations and the monitoring URL as stored in the cluster-wide policy. Secrets are encrypted with the
 * cluster key.
 */
export const BackupDestinationSchema = z.object({
  dir: z.string().optional(),
  ping_url: z.string().optional(),
  s3: z.object({ ...S3ConfigSchema.shape, secret_access_key: z.string() }).optional(),
});
export type BackupDestination = z.output<typeof BackupDestinationSchema>;
