import type { BackupRules } from '../config/backup-schema';
import type { BackupState } from './catalogue';

/** What a replica plans by. Without a directory it takes none, whatever the rules say. */
export const planningPolicyOf = (rules: BackupRules, dir: string): BackupState['policy'] => ({
  enabled: rules.enabled && dir !== '',
  intervalMs: rules.interval,
  dir,
  retention: {
    newest: rules.retention,
    hourly: rules.keep_hourly,
    daily: rules.keep_daily,
    weekly: rules.keep_weekly,
    monthly: rules.keep_monthly,
  },
  each: rules.per_replica,
  copies: rules.copies,
  targetAgeMs: rules.target_age,
});
