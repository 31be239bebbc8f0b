/** Converts backup rules to the text format that users read and write. */
import * as z from 'zod';
import { type BackupRules, BackupRulesSchema } from '../../config/backup-schema';
import { formatDuration } from '../../text/duration';

/** Backup rules as used in records, API responses and forms, with durations such as "6h". Unknown keys are dropped. */
export const BackupRulesTextSchema = z.object({
  ...BackupRulesSchema.shape,
  interval: z.string(),
  target_age: z.string(),
});
export type BackupRulesText = z.output<typeof BackupRulesTextSchema>;

/** Formats the durations in `rules`. If given a complete backup configuration, returns only the rules. */
export const toRulesText = (rules: BackupRules): BackupRulesText =>
  BackupRulesTextSchema.parse({
    ...rules,
    interval: formatDuration(rules.interval),
    target_age: formatDuration(rules.target_age),
  });

/** Returns the names of the rules whose values differ between the given rule sets. */
export const findDifferingRules = (all: readonly BackupRulesText[]): readonly (keyof BackupRulesText)[] =>
  BackupRulesTextSchema.keyof().options.filter((key) => new Set(all.map((rules) => rules[key])).size > 1);
