import { mkdir } from 'node:fs/promises';
import { userInfo } from 'node:os';
import { join, resolve } from 'node:path';
import { describeDisarmedHostRisk } from '@quorate/core/cluster-restore/recovery/generation';
import type { RestoreReview } from '@quorate/core/cluster-restore/restore/review';
import {
  describeChangeCounts,
  describeReviewState,
  listReviewWarnings,
} from '@quorate/core/cluster-restore/restore/review-text';
import { AppError } from '@quorate/core/errors/app-error';
import { formatTime, pluralize } from '@quorate/core/text/format';
import { reapOrphan } from '@quorate/etcd/orphan';
import { unitState } from '@quorate/host/systemd';
import { ensureDataDir } from '@quorate/kit/data-dir';
import { readEnvironment } from '@quorate/kit/environment';
import { createFailpoint } from '@quorate/kit/failpoint';
import { acquireLock } from '@quorate/kit/file-lock';
import { silentLogger } from '@quorate/kit/logger';
import { parseProxySettings } from '@quorate/kit/proxy-settings';
import { Command, Option } from 'commander';
import { resolvePaths } from '../config/paths';
import { resolveHost } from '../main/host';
import { requireClusterDown } from '../main/require-cluster-down';
import {
  type HostRestoreResult,
  type RestoreOptions as LocalRestoreOptions,
  restoreOnHost,
} from '../main/restore-fresh';
import { type RestoredFromBucket, restoreFromBucket } from '../main/restore-from-bucket';
import { withInterruptSignal } from './interrupt';
import { decryptKitFile, type PassphraseOptions, withPassphraseOptions } from './kit-passphrase';
import { type ConfigOptions, getConfigPath, loadConfigForWriting, withConfigOptions } from './options';
import { runCommand } from './print-error';
import { promptYesNo } from './read-password';

type RestoreOptions = ConfigOptions &
  PassphraseOptions & {
    readonly from?: string;
    readonly fromBucket?: boolean;
    readonly kit?: string;
    readonly force?: boolean;
    readonly dropEncrypted?: boolean;
    readonly drill?: boolean;
    readonly takeOver?: boolean;
    readonly accept?: boolean;
    readonly json?: boolean;
  };

/** Defines `quorated restore`, which restores a cluster backup as a new single-replica cluster on this host. */
export const restoreCommand = (): Command =>
  withPassphraseOptions(
    withConfigOptions(
      new Command('restore').description(
        'Restore a cluster backup as a new single-replica cluster on this host. Stop quorated before you run this command. Add more replicas afterward with "quorated join".',
      ),
    ),
  )
    .option('--from <file>', 'cluster backup or etcd snapshot file to restore')
    .option(
      '--from-bucket',
      'restore from the object store (S3) in workers.backup.s3, using the latest backup or the one named by --from, then replay the continuous backup',
    )
    .option('--kit <file>', 'recovery kit that contains the cluster CA and cluster key')
    .option(
      '--force',
      'move existing data to set-aside/ in the data directory before restoring (the latest three copies are kept)',
    )
    .option(
      '--drop-encrypted',
      'restore an unencrypted backup without its cluster key, discarding data encrypted with that key, such as 2FA secrets',
    )
    .option(
      '--take-over',
      'replace the original cluster, which must be permanently down; jobs, schedules and uploads resume immediately',
    )
    .addOption(
      new Option(
        '--drill',
        'restore as a suspended clone, to test a backup while the original cluster is still running',
      ).conflicts('takeOver'),
    )
    .option(
      '--accept',
      'accept the defaults of the review in advance: keep the newer rules, trust the restored tokens, and confirm no node as off',
    )
    .option('--json', 'print the result as JSON')
    .addHelpText(
      'after',
      `
The cluster CA and cluster key (cluster-ca.crt, cluster-ca.key, cluster.key) must be at their configured paths.
Alternatively, use --kit to restore them from a recovery kit.
After the restore, all users must sign in again, and the replicas of the original cluster must rejoin.
Rules that are newer than the backup are lost, unless this host still has newer data. Without --from-bucket, so are
newer revocations. The cluster is on hold until you run "quorate cluster restore accept", and until every host has
reported or is confirmed as off.
If the disk is so full that the restore can pause running VMs, the command asks first. With --accept or --json, or
without a terminal, it only prints a warning.

Without --take-over, the command asks whether the restored cluster replaces the original. If it does not, the cluster is
suspended: you can read and change its data, but it runs no jobs or schedules, sends no outbound requests and does not write
to the object store. To resume these activities, run "quorate cluster take-over" or use the dashboard.

${describeDisarmedHostRisk('this one').replaceAll('. ', '.\n')}

Use this command only if the whole cluster is lost. To repair one replica of a running cluster, use "quorated join … --force".

Examples:
  sudo systemctl stop quorated
  sudo quorated restore --from /var/backups/quorate/quorate-20260606T031500Z.db
  sudo systemctl start quorated

  # Restore on a new host after all replicas were lost
  sudo quorated restore --from last.db --kit quorate-recovery-kit-4f0c0a6f1d7a9b52-20261121.age --take-over

  # Test a backup while the original cluster is running
  sudo quorated restore --from last.db --drill`,
    )
    .action((options: RestoreOptions) => runCommand(() => restore(options)));

const restore = async (options: RestoreOptions): Promise<void> => {
  const { from } = options;
  if (from === undefined && options.fromBucket !== true)
    throw new AppError('INVALID_INPUT', {
      message: 'no backup was specified',
      hint: 'Use --from FILE or --from-bucket. To undo a full-cluster restore, run "quorated restore undo".',
    });
  const { config } = await loadConfigForWriting(options);
  const kit = options.kit === undefined ? null : await decryptKitFile(resolve(options.kit), options);
  const env = readEnvironment();
  const paths = resolvePaths(config);
  const searchPath = env.PATH ?? '';
  const print = (line: string) => {
    if (!options.json) process.stdout.write(`${line}\n`);
  };
  await ensureDataDir(paths.dataDir);
  const lock = await acquireLock(join(paths.dataDir, 'quorated.lock'));
  try {
    if (options.drill !== true) await requireClusterDown({ config, paths });
    const takesOver = options.takeOver ?? (options.drill !== true && options.json !== true && (await promptTakeOver()));
    // The flag skips the prompt. No VM starts before the daemon does, so the warning is still in time.
    if (options.takeOver) print(`warning: ${describeDisarmedHostRisk('this one')}`);
    await reapOrphan(paths.etcdDataDir);
    await mkdir(paths.etcdDataDir, { recursive: true, mode: 0o700 });
    const restored = await withInterruptSignal(async (signal): Promise<HostRestoreResult | RestoredFromBucket> => {
      const restoreOptions: Omit<LocalRestoreOptions, 'file'> = {
        config,
        paths,
        searchPath,
        logger: silentLogger,
        failpoint: createFailpoint(env.QUORATE_FAILPOINT ?? null),
        host: await resolveHost(config, { paths, searchPath, peers: [] }, signal),
        force: options.force === true,
        dropsEncrypted: options.dropEncrypted === true,
        kit,
        takeoverConfirmedBy: takesOver ? getRequester() : null,
        acceptedBy: options.accept ? getRequester() : null,
        confirmPause: createPauseConfirmation(options),
        report: print,
        onCheck: ({ check, outcome, detail }) => print(`  ${check.padEnd(10)} ${outcome.padEnd(8)} ${detail}`),
      };
      return options.fromBucket
        ? restoreFromBucket({ ...restoreOptions, proxySettings: parseProxySettings(env), name: from ?? null }, signal)
        : restoreOnHost({ ...restoreOptions, file: resolve(from ?? '') }, signal);
    });
    if ('changes' in restored) print(describeReplay(restored));
    for (const line of describeReview(restored.review)) print(line);
    if (options.json) process.stdout.write(`${JSON.stringify(restored)}\n`);
    if (!takesOver)
      print('jobs, schedules, alerts and uploads are suspended until you run "quorate cluster take-over"');
    print(
      `restored: generation ${restored.generation}, revision ${restored.revision}\nto start the replica, run: ${(await unitState()) === 'absent' ? `quorated serve --config ${await getConfigPath(options)}` : 'systemctl start quorated'}`,
    );
  } finally {
    await lock.release();
  }
};

/** Returns a function that warns once, and asks for consent unless the command runs unattended. */
const createPauseConfirmation = ({ accept, json }: RestoreOptions) => {
  let isConfirmed = false;
  return async (warning: string): Promise<void> => {
    if (isConfirmed) return;
    process.stderr.write(`warning: ${warning}\n`);
    const isUnattended = accept === true || json === true || !process.stdin.isTTY || !process.stderr.isTTY;
    isConfirmed = isUnattended || (await promptYesNo('Continue with the restore? [y/N] '));
    if (!isConfirmed) throw new AppError('CANCELLED', { message: 'the restore was canceled, and nothing was changed' });
  };
};

const getRequester = (): string => `${userInfo().username} with quorated restore`;

const describeReview = (review: RestoreReview): readonly string[] => [
  ...(review.counts.total === 0
    ? []
    : [`${describeChangeCounts(review)} To list them, run "quorate cluster restore status --changes".`]),
  ...listReviewWarnings(review),
  ...(review.isOnHold ? [String(describeReviewState(review))] : []),
];

const describeReplay = ({
  snapshot,
  changes: { segments, upToRevision, completeAt, stopped },
}: RestoredFromBucket): string =>
  `using ${snapshot} and ${pluralize(segments, 'continuous backup segment')} up to revision ${upToRevision}${completeAt === null ? '' : `, which include all writes acknowledged before ${formatTime(completeAt)}`}` +
  (stopped === null ? '' : `\nwarning: later segments of the continuous backup could not be used: ${stopped}`);

/**
 * Asks whether the restored cluster replaces the original. Without a terminal the answer is no, so the cluster stays
 * suspended.
 */
const promptTakeOver = (): Promise<boolean> =>
  promptYesNo(
    `If this cluster replaces the original, jobs, schedules and uploads resume immediately. Otherwise, they stay suspended.\n${describeDisarmedHostRisk('this one')}\nIs the original cluster permanently down, and should this cluster replace it? [y/N] `,
  );
