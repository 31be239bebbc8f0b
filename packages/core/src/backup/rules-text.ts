/** The rules of backups as people read and write them. Pure. */
import { z } from 'zod';
import { type BackupRules, BackupRulesSchema } from '../config/backup-schema';
import { formatDuration } from '../config/duration';

/** As records, answers and forms have them: durations are texts, "6h". A key that a newer version knows is left out. */
export const BackupRulesTextSchema = z.object({
  ...BackupRulesSchema.shape,
  interval: z.string(),
  target_age: z.string(),
});
export type BackupRulesText = z.output<typeof BackupRulesTextSchema>;

/** Of a whole configuration of backups it takes the rules alone. */
export const rulesTextOf = (rules: BackupRules): BackupRulesText =>
  BackupRulesTextSchema.parse({
    ...rules,
    interval: formatDuration(rules.interval),
    target_age: formatDuration(rules.target_age),
  });

/** Names of the rules that are not the same everywhere. */
export const differingRules = (all: readonly BackupRulesText[]): readonly (keyof BackupRulesText)[] =>
  BackupRulesTextSchema.keyof().options.filter((key) => new Set(all.map((rules) => rules[key])).size > 1);
