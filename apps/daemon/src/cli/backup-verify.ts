import { access, constants } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join, resolve } from 'node:path';
import { isVerified, type Verification } from '@quorate/core/cluster-backups/snapshots/verification';
import { succeeds } from '@quorate/core/errors/attempt';
import { getErrorDefinition } from '@quorate/core/errors/codes';
import { createSnapshotOpener, removeLeftoverSnapshotDirs } from '@quorate/etcd/open-snapshot';
import { findEtcd, findEtcdutl } from '@quorate/host/executable';
import { systemClock } from '@quorate/kit/clock';
import { readEnvironment } from '@quorate/kit/environment';
import { silentLogger } from '@quorate/kit/logger';
import { readClusterCa } from '@quorate/pki/ca-files';
import { readClusterKey } from '@quorate/pki/cluster-key';
import { Command } from 'commander';
import { resolvePaths } from '../config/paths';
import { validateRecord } from '../main/records';
import { type CheckResult, verifySnapshot } from '../modules/cluster-backups/snapshots/verify-snapshot';
import { withInterruptSignal } from './interrupt';
import { type KeyOption, loadSnapshotKeys, withKeyOption } from './key-option';
import { loadConfigFromOptions } from './options';
import { runCommand } from './print-error';
import { readSpareBytesForCommand } from './spare-bytes';

type VerifyOptions = KeyOption & { readonly scratch?: string; readonly json?: boolean };

/** Defines `quorated backup verify`, which restores a backup file into a temporary etcd and checks its contents. */
export const backupVerifyCommand = (): Command =>
  withKeyOption(
    new Command('verify')
      .description(
        'Verify a cluster backup by restoring it into a temporary etcd and checking its contents. Also accepts files from "etcdctl snapshot save".',
      )
      .argument('<file>', 'cluster backup or etcd snapshot file; a manifest in the same directory is used if present'),
  )
    .option(
      '--scratch <dir>',
      "directory for the temporary restore (default: the directory of the backup file, falling back to the system's temporary directory)",
    )
    .option('--json', 'print the result as JSON')
    .addHelpText(
      'after',
      '\nExit status: 0 if all checks passed, 65 if a check failed, or another value if verification could not run.',
    )
    .action((file: string, options: VerifyOptions) => runCommand(() => verify(resolve(file), options)));

const verify = async (file: string, options: VerifyOptions): Promise<void> => {
  const { config } = await loadConfigFromOptions(options);
  const path = readEnvironment().PATH ?? '';
  const paths = resolvePaths(config);
  const etcd = await findEtcd(config.etcd.binary, path);
  const etcdutl = await findEtcdutl(etcd, path);
  const directory = await chooseScratchDir(file, options.scratch);
  await removeLeftoverSnapshotDirs({ directory, logger: silentLogger });
  const keys = await loadSnapshotKeys(options);
  const { openVerified } = createSnapshotOpener({
    directory,
    tools: async () => ({ etcd, etcdutl }),
    path,
    freeBytes: (dir) => readSpareBytesForCommand(options, dir),
    keys,
    logger: silentLogger,
  });
  const onCheck = (check: CheckResult) => {
    if (!options.json) process.stdout.write(`${formatCheck(check)}\n`);
  };
  const results: CheckResult[] = [];
  const deps = {
    validateRecord,
    open: openVerified,
    keys,
    clock: systemClock,
    // The key and the cluster ID are needed only to verify the signature. Without them, the other checks still run.
    clusterKey: (await readClusterKey(paths.clusterKeyFile).catch(() => null))?.key ?? null,
    clusterId:
      (await readClusterCa({ certFile: paths.caCertFile, keyFile: paths.caKeyFile }).catch(() => null))?.clusterId ??
      null,
    by: config.etcd.name,
  };
  const verification = await withInterruptSignal((signal) =>
    verifySnapshot(deps, file, {
      signal,
      onCheck: (check) => {
        results.push(check);
        onCheck(check);
      },
    }),
  );
  process.stdout.write(
    options.json
      ? `${JSON.stringify({ file, verified: isVerified(verification), ...verification, checks: results })}\n`
      : `${formatVerdict(verification)}\n`,
  );
  if (!isVerified(verification)) process.exitCode = getErrorDefinition('SNAPSHOT_CORRUPT').exit;
};

const formatCheck = ({ check, outcome, tookMs, detail }: CheckResult): string =>
  `${check.padEnd(10)} ${outcome.padEnd(8)} ${`${Math.round(tookMs)} ms`.padStart(9)}  ${detail}`;

const formatVerdict = (verification: Verification): string => {
  if (isVerified(verification))
    return `\nverified: the backup was restored and served requests after ${verification.restoreMs} ms`;
  const failed = verification.checks.find(({ outcome }) => outcome === 'failed');
  return `\nFAILED: the backup did not pass the "${failed?.check ?? 'restore'}" check. Use a different backup.`;
};

/** Returns the directory for the temporary restore: the specified one, one next to the backup, or the system's. */
const chooseScratchDir = async (file: string, specified: string | undefined): Promise<string> => {
  if (specified !== undefined) return resolve(specified);
  const backupDir = dirname(file);
  const isWritable = await succeeds(access(backupDir, constants.W_OK));
  return isWritable ? join(backupDir, '.quorate-opened') : join(tmpdir(), 'quorate-opened');
};
