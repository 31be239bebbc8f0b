/**
 * Validation rules for `workers.backup`. Invalid settings are rejected rather than ignored, because an operator must
 * never wrongly believe that backups are running.
 */

import { formatDuration } from '../text/duration';
import { type BackupRules, DELETED_DIR } from './backup-schema';
import type { RuleProblem } from './rule-problem';
import type { Config } from './schema';

/** The upper limit for backup durations (ten years). Very large values would produce invalid dates. */
const MAX_DURATION_MS = 3_650 * 86_400_000;

/** Validates the backup rules. Both the configuration file and the cluster-wide policy use this function. */
export const checkBackupRules = (rules: BackupRules): RuleProblem[] => {
  const problems: RuleProblem[] = [];
  const add = (key: keyof BackupRules, value: unknown, rule: string): void => {
    problems.push({ key: `workers.backup.${key}`, value, rule, related: [] });
  };
  for (const key of ['interval', 'target_age'] as const) {
    if (rules[key] <= 0) add(key, formatDuration(rules[key]), 'must be greater than zero');
    if (rules[key] > MAX_DURATION_MS)
      add(key, formatDuration(rules[key]), `must be at most ${formatDuration(MAX_DURATION_MS)}`);
  }
  if (rules.retention < 1) add('retention', rules.retention, 'must be at least 1');
  return problems;
};

/** Validates `workers.backup`. Whether the directory is writable is checked only when it is used. */
export const checkBackup = (config: Config): RuleProblem[] => {
  const { backup } = config.workers;
  const problems = [...checkBackupRules(backup), ...(backup.dir === '' ? [] : checkSnapshotDir(backup.dir, config))];
  const periodProblems = (['recovery_period', 'object_lock_period'] as const).flatMap((key): RuleProblem[] => {
    const periodMs = backup[key] ?? 0;
    if (periodMs >= 0 && periodMs <= MAX_DURATION_MS) return [];
    const rule = `must be between 0s and ${formatDuration(MAX_DURATION_MS)}`;
    return [{ key: `workers.backup.${key}`, value: formatDuration(periodMs), rule, related: [] }];
  });
  return [...problems, ...periodProblems];
};

/** Validates the backup directory against the data directories of a replica. */
export const checkSnapshotDir = (dir: string, { data_dir, etcd }: Pick<Config, 'data_dir' | 'etcd'>): RuleProblem[] => {
  const problem = (rule: string, related: readonly string[] = []): RuleProblem[] => [
    { key: 'workers.backup.dir', value: dir, rule, related },
  ];
  if (!isSafeAbsolutePath(dir)) return problem('must be an absolute directory path');
  if (dir.split('/').includes(DELETED_DIR))
    return problem(`must not be inside a directory named ${DELETED_DIR}, which holds deleted backups`);
  if (
    isWithin(dir, etcd.data_dir ?? `${trimTrailingSlash(data_dir)}/etcd`) ||
    trimTrailingSlash(dir) === trimTrailingSlash(data_dir)
  )
    return problem(
      'must not be data_dir itself or inside the etcd data directory, because a join or restore would move the backups along with the data',
      ['data_dir'],
    );
  return [];
};

/** Returns true if the path is absolute and has no ".." segment. */
export const isSafeAbsolutePath = (dir: string): boolean => dir.startsWith('/') && !dir.split('/').includes('..');

const trimTrailingSlash = (path: string): string => path.replace(/(?<!\/)\/+$/, '');
const isWithin = (path: string, directory: string): boolean =>
  `${trimTrailingSlash(path)}/`.startsWith(`${trimTrailingSlash(directory)}/`);
