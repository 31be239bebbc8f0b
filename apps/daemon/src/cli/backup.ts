/** Defines `quorated backup`, and implements `quorated backup decode`. */
import { resolve } from 'node:path';
import { formatBytes } from '@quorate/core/text/format';
import { decodeSnapshotFile } from '@quorate/etcd/decode-snapshot';
import { Command } from 'commander';
import { backupPurgeCommand } from './backup-purge';
import { backupRecoverBucketCommand } from './backup-recover-bucket';
import { backupVerifyCommand } from './backup-verify';
import { withInterruptSignal } from './interrupt';
import { type KeyOption, loadSnapshotKeys, withKeyOption } from './key-option';
import { runCommand } from './print-error';
import { readSpareBytesForCommand } from './spare-bytes';

export const backupCommand = (): Command =>
  new Command('backup')
    .description('Verify and decode cluster backup files on this host, recover a bucket, and purge deleted backups.')
    .addCommand(backupVerifyCommand())
    .addCommand(backupDecodeCommand())
    .addCommand(backupRecoverBucketCommand())
    .addCommand(backupPurgeCommand());

type DecodeOptions = KeyOption & { readonly to: string; readonly json?: boolean };

/** Defines `quorated backup decode`, which converts a cluster backup to a snapshot that etcd's tools can read. */
const backupDecodeCommand = (): Command =>
  withKeyOption(
    new Command('decode')
      .description(
        'Decompress and decrypt a cluster backup into a plain etcd snapshot that etcdutl can read. Does not require a running quorated.',
      )
      .argument('<file>', 'cluster backup file to decode')
      .requiredOption('--to <file>', 'output file, created with mode 0600 (must not exist)'),
  )
    .option('--json', 'print the result as JSON')
    .addHelpText(
      'after',
      `
The output file is not encrypted. Protect it like the cluster's data, and delete it when you no longer need it.

Examples:
  quorated backup decode /var/backups/quorate/quorate-20260606T031500Z.db --to /root/plain.db
  quorated backup decode quorate-20260606T031500Z.db --key ./cluster.key --to plain.db`,
    )
    .action((file: string, options: DecodeOptions) => runCommand(() => decode(resolve(file), options)));

const decode = async (file: string, options: DecodeOptions): Promise<void> => {
  const to = resolve(options.to);
  const keys = await loadSnapshotKeys(options);
  const { sizeBytes, sha256 } = await withInterruptSignal((signal) =>
    decodeSnapshotFile({ keys, freeBytes: (dir) => readSpareBytesForCommand(options, dir) }, { file, to }, signal),
  );
  process.stdout.write(
    options.json
      ? `${JSON.stringify({ file: to, sizeBytes, sha256 })}\n`
      : `Wrote ${to} (${formatBytes(sizeBytes)}, SHA-256 ${sha256})\n`,
  );
};
