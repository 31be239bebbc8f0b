import type { BackupRules } from '../../config/backup-schema';
import type { BackupState } from './catalog';

/** Converts backup rules to the policy that the planners use. An empty `dir` disables backups. */
export const toPlanningPolicy = (rules: BackupRules, dir: string): BackupState['policy'] => ({
  enabled: rules.enabled && dir !== '',
  intervalMs: rules.interval,
  dir,
  retention: {
    newest: rules.retention,
    hourly: rules.keep_hourly,
    daily: rules.keep_daily,
    weekly: rules.keep_weekly,
    monthly: rules.keep_monthly,
    ...(rules.time_zone === 'UTC' ? {} : { zone: rules.time_zone }),
  },
  each: rules.per_replica,
  copies: rules.copies,
  targetAgeMs: rules.target_age,
});
