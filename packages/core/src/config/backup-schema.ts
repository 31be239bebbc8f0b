/**
 * `workers.backup`. Each of its keys may also be set for the whole cluster, by a policy in etcd; what the configuration of a replica says itself goes before
 * it. `describe()` texts become docs/reference/config.md.
 */
import { z } from 'zod';
import { SNAPSHOT_COMPRESSIONS, SNAPSHOT_ENCRYPTIONS } from '../backup/encoding';
import { DurationSchema } from './duration';
import { PingUrlSchema, S3ConfigSchema } from './off-site-schema';

const rules = {
  enabled: z.boolean().describe('Whether this replica takes snapshots by itself; otherwise it only keeps copies of what others have taken.'),
  interval: DurationSchema.describe('Time between snapshots.'),
  retention: z.number().int().describe('Number of newest snapshots to keep.'),
  keep_hourly: z.number().int().min(0).max(10_000).describe('Beside the newest: the newest of each of so many hours that have one.'),
  keep_daily: z.number().int().min(0).max(10_000).describe('The same for days, in UTC.'),
  keep_weekly: z.number().int().min(0).max(10_000).describe('The same for weeks, from Monday, in UTC.'),
  keep_monthly: z.number().int().min(0).max(10_000).describe('The same for months, in UTC.'),
  per_replica: z
    .boolean()
    .describe('Whether each replica with backups enabled takes its own; otherwise one of them takes one for the cluster, a follower if there is one.'),
  copies: z.boolean().describe('Whether this replica pulls and verifies what other replicas have taken, so that one lost host loses no backup.'),
  target_age: DurationSchema.describe('The newest verified snapshot should never be older; when it is, a condition says so.'),
  compression: z.enum(SNAPSHOT_COMPRESSIONS).describe('How the snapshots that this replica takes are made smaller; copies and imports stay as they come.'),
  encryption: z.enum(SNAPSHOT_ENCRYPTIONS).describe('Whether the snapshots that this replica takes can be read only with the cluster key.'),
  rate_limit: z.number().int().min(0).describe('Bytes a second that a snapshot is written or copied with, at most; 0: as fast as it goes.'),
};
/** Every rule said: for whoever replaces them all, and must not turn one off by leaving it out. */
export const WholeBackupRulesSchema = z.strictObject(rules);

export const BackupConfigSchema = z.strictObject({
  enabled: rules.enabled.default(true),
  interval: rules.interval.prefault('6h'),
  dir: z.string().default('').describe('Full path of the directory of snapshots on this host. Default: backups in data_dir.'),
  retention: rules.retention.default(7),
  keep_hourly: rules.keep_hourly.default(0),
  keep_daily: rules.keep_daily.default(0),
  keep_weekly: rules.keep_weekly.default(0),
  keep_monthly: rules.keep_monthly.default(0),
  per_replica: rules.per_replica.default(false),
  copies: rules.copies.default(true),
  target_age: rules.target_age.prefault('12h'),
  compression: rules.compression.default('none'),
  encryption: rules.encryption.default('none'),
  rate_limit: rules.rate_limit.default(0),
  ping_url: PingUrlSchema,
  s3: S3ConfigSchema.optional().describe('Copies in an object store that speaks the S3 protocol, beside those on replicas.'),
});
export type BackupConfig = z.output<typeof BackupConfigSchema>;

/** The rules among them, in the words of the configuration, and with its defaults. */
export const BackupRulesSchema = BackupConfigSchema.omit({ dir: true, ping_url: true, s3: true });
/** Durations in milliseconds. */
export type BackupRules = z.output<typeof BackupRulesSchema>;

/** Where snapshots go and who hears of them, as a policy for the whole cluster says it. A secret in it is sealed with the cluster key. */
export const BackupPlaceSchema = z.object({
  dir: z.string().optional(),
  ping_url: z.string().optional(),
  s3: z.object({ ...S3ConfigSchema.shape, secret_access_key: z.string() }).optional(),
});
export type BackupPlace = z.output<typeof BackupPlaceSchema>;
