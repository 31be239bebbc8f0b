/** Rules of `workers.backup`. The worst failure mode is an operator who believes that backups run: refuse rather than ignore. */
import type { BackupRules } from './backup-schema';
import { formatDuration } from './duration';
import type { RuleProblem } from './rule-problem';
import type { Config } from './schema';

/** Beyond it lie times that no calendar has. */
const LONGEST_MS = 3_650 * 86_400_000;

/** What the rules alone break, in a configuration as in a policy for the whole cluster. */
export const checkBackupRules = (rules: BackupRules): RuleProblem[] => {
  const problems: RuleProblem[] = [];
  const add = (key: keyof BackupRules, value: unknown, rule: string): void => {
    problems.push({ key: `workers.backup.${key}`, value, rule, related: [] });
  };
  for (const key of ['interval', 'target_age'] as const) {
    if (rules[key] <= 0) add(key, formatDuration(rules[key]), 'must be greater than zero');
    if (rules[key] > LONGEST_MS) add(key, formatDuration(rules[key]), `must be at most ${formatDuration(LONGEST_MS)}`);
  }
  if (rules.retention < 1) add('retention', rules.retention, 'must be at least 1');
  return problems;
};

/** What the configuration of backups breaks. Whether the directory can be used is seen when it is. */
export const checkBackup = (config: Config): RuleProblem[] => {
  const { backup } = config.workers;
  return [...checkBackupRules(backup), ...(backup.dir === '' ? [] : checkSnapshotDir(backup.dir, config))];
};

/** What is wrong with a directory of snapshots, on a replica with this configuration. */
export const checkSnapshotDir = (dir: string, { data_dir, etcd }: Pick<Config, 'data_dir' | 'etcd'>): RuleProblem[] => {
  const problem = (rule: string, related: readonly string[] = []): RuleProblem[] => [
    { key: 'workers.backup.dir', value: dir, rule, related },
  ];
  if (!isFullPath(dir)) return problem('must be an absolute directory path');
  if (isWithin(dir, etcd.data_dir ?? `${trimmed(data_dir)}/etcd`) || trimmed(dir) === trimmed(data_dir))
    return problem(
      'must not be data_dir itself or inside the etcd data directory, because a join or restore would move the backups along with the data',
      ['data_dir'],
    );
  return [];
};

export const isFullPath = (dir: string): boolean => dir.startsWith('/') && !dir.split('/').includes('..');

const trimmed = (path: string): string => path.replace(/\/+$/, '');
const isWithin = (path: string, directory: string): boolean => `${trimmed(path)}/`.startsWith(`${trimmed(directory)}/`);
