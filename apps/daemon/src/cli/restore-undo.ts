/**
 * `quorated restore status` and `quorated restore undo` show and undo a full-cluster restore on one host. They work
 * even if all replicas are stopped.
 */
import { join } from 'node:path';
import type { RestorePreview } from '@quorate/core/api/restore';
import type { RestoreOperation, RestoreRecord } from '@quorate/core/cluster-restore/restore/operation';
import {
  describeChangeCounts,
  formatChangeLines,
  listReviewWarnings,
} from '@quorate/core/cluster-restore/restore/review-text';
import { AppError } from '@quorate/core/errors/app-error';
import { systemClock } from '@quorate/kit/clock';
import { readEnvironment } from '@quorate/kit/environment';
import { acquireLock } from '@quorate/kit/file-lock';
import { restorePhaseText } from '@quorate/kit/terminal/phase-text';
import { Command } from 'commander';
import { type ReplicaPaths, resolvePaths } from '../config/paths';
import { probeOtherMembers, type RecoverHost } from '../main/recover-host';
import { openJournal } from '../modules/cluster-restore/restore/journal';
import { commitOfflineUndo, planOfflineUndo } from '../modules/cluster-restore/restore/offline-undo';
import { previewOfflineUndo } from '../modules/cluster-restore/restore/previews';
import { requireConfirmation } from './confirm';
import { type ConfigOptions, loadConfigForWriting, withConfigOptions } from './options';
import { runCommand } from './print-error';

type Options = ConfigOptions & { readonly json?: boolean; readonly confirm?: string; readonly accept?: boolean };

const subcommand = (name: string, description: string): Command =>
  withConfigOptions(new Command(name).description(description)).option('--json', 'print the result as JSON');

/**
 * Adds the `status` and `undo` subcommands to `quorated restore`. That command's own options must then precede a
 * subcommand.
 */
export const withRestoreSubcommands = (restore: Command): Command =>
  restore.enablePositionalOptions().addCommand(statusCommand()).addCommand(undoCommand());

const statusCommand = (): Command =>
  subcommand(
    'status',
    'Show the progress of the latest full-cluster restore on this host. Read-only, and works whether or not quorated is running.',
  ).action((options: Options) =>
    runCommand(async () => {
      const record = (await openLocalJournal((await loadHost(options)).paths)).current();
      print(
        options,
        { restore: record },
        record === null ? 'no restore has been run on this host\n' : describeRecord(record),
      );
    }),
  );

const undoCommand = (): Command =>
  subcommand(
    'undo',
    'Undo a full-cluster restore on this host. Use this command on every host if the restored cluster cannot reach quorum.',
  )
    .option('--confirm <id>', 'ID of the restore to undo (default: prompt for it)')
    .option(
      '--accept',
      'accept the defaults of the review in advance: keep the newer rules, and confirm no node as off',
    )
    .addHelpText(
      'after',
      `
If the cluster has quorum, use "quorate cluster restore undo" instead, which undoes the restore on all replicas.
Otherwise, stop quorated on every host, run this command on each host, and start quorated again.

Examples:
  sudo quorated restore status
  sudo quorated restore undo --confirm 5f0c1d2e3a4b5c6d`,
    )
    .action((options: Options) => runCommand(() => undo(options)));

const undo = async (options: Options): Promise<void> => {
  const host = await loadHost(options);
  const lock = await acquireLock(join(host.paths.dataDir, 'quorated.lock'));
  try {
    const journal = await openLocalJournal(host.paths);
    const operation = await planOfflineUndo(journal.current(), {
      etcdDir: host.paths.etcdDataDir,
      nowMs: systemClock.now(),
      isAccepted: options.accept,
    });
    await requireOthersStopped(host, operation);
    const preview = await previewOfflineUndo(host.paths.etcdDataDir, operation);
    if (!options.json) process.stdout.write(`${describeUndo(operation)}${describePreview(preview)}`);
    await requireConfirmation(options.confirm, operation.undoes ?? '');
    await commitOfflineUndo(journal, operation);
    print(
      options,
      { ok: true, operation, preview },
      `\nthe previous data will be restored the next time quorated starts; run "systemctl start quorated"\n`,
    );
  } finally {
    await lock.release();
  }
};

const loadHost = async (options: ConfigOptions): Promise<RecoverHost> => {
  const { config } = await loadConfigForWriting(options);
  return { config, paths: resolvePaths(config), searchPath: readEnvironment().PATH ?? '' };
};

const openLocalJournal = ({ dataDir }: ReplicaPaths) =>
  openJournal({ dataDir, clock: systemClock, failpoint: () => undefined });

/**
 * Throws `RESTORE_REFUSED` if other replicas are running. Replicas that have already undone the restore are in the
 * target generation, and are allowed.
 */
const requireOthersStopped = async (host: RecoverHost, { toGeneration, undoes }: RestoreOperation): Promise<void> => {
  const running = (await probeOtherMembers(host, new AbortController().signal)).filter(
    ({ generation }) => generation !== null && generation !== toGeneration,
  );
  if (running.length === 0) return;
  throw new AppError('RESTORE_REFUSED', {
    message: `cannot undo the restore on this host alone while other replicas are running: ${running.map(({ name, generation }) => `${name} (generation ${generation})`).join(', ')}`,
    hint: `Run "quorate cluster restore undo ${undoes}" to undo it on all replicas. If the cluster has no quorum, stop quorated on every host, then run this command on each host.`,
    data: { running },
  });
};

const describeUndo = ({ undoes, voters, toGeneration }: RestoreOperation): string => {
  const needed = Math.floor(voters.length / 2) + 1;
  return `This command undoes restore ${undoes} on this host.
- The cluster returns to the data from before the restore. Data written since then is moved to the set-aside directory. Events and the audit log are kept.
- The cluster (${voters.map(({ name }) => name).join(', ')}) becomes available as generation ${toGeneration} after you undo the restore on ${needed} of ${voters.length} voters.
- Any replica on which you do not undo the restore must rejoin the cluster.
- All users are signed out. Credentials that were revoked since the restore stay revoked.
`;
};

const describePreview = (preview: RestorePreview | null): string => {
  if (preview === null)
    return '\nThe changes cannot be listed on this host. "quorate cluster restore status --changes" lists them after the undo.\n';
  const lines = [describeChangeCounts(preview), ...formatChangeLines(preview.changes), ...listReviewWarnings(preview)];
  return `\n${lines.join('\n')}\n`;
};

const describeRecord = ({ operation, phase, reason, steps }: RestoreRecord): string => {
  const { id, kind, source, undoes, by, coordinator, fromGeneration, toGeneration } = operation;
  const rows = [
    [kind, id],
    kind === 'undo' ? ['undoes', undoes] : ['backup', source?.name],
    ['started by', `${by} on ${coordinator}`],
    ['generation', `${fromGeneration} to ${toGeneration}`],
    ['local phase', restorePhaseText(phase)],
    ...(reason === null ? [] : [['reason', reason]]),
  ];
  const stepLines = steps.map(({ atMs, text }) => `  ${new Date(atMs).toISOString()}  ${text}`);
  return `${rows.map(([name = '', value = '']) => `${String(name).padEnd(12)} ${value}`).join('\n')}\n\n${stepLines.join('\n')}\n`;
};

const print = (options: Options, value: unknown, text: string): void =>
  void process.stdout.write(options.json ? `${JSON.stringify(value)}\n` : text);
