// `quorated recovery-kit open` decrypts and verifies a recovery kit, and optionally extracts its key files.

import { mkdir } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import type { KitStorage, RecoveryKitContent } from '@quorate/core/cluster-restore/recovery/kit';
import { AppError } from '@quorate/core/errors/app-error';
import { formatTime } from '@quorate/core/text/format';
import { readFileIfExists, writeFileAtomic } from '@quorate/kit/atomic-file';
import { checkKit } from '@quorate/pki/recovery-kit';
import { Command } from 'commander';
import { decryptKitFile, type PassphraseOptions, withPassphraseOptions } from './kit-passphrase';
import { runCommand } from './print-error';

type OpenOptions = PassphraseOptions & { readonly to?: string; readonly json?: boolean };

const CEPH_KEY_FILE = 'ceph-client.key';

export const recoveryKitCommand = (): Command => {
  const command = new Command('recovery-kit').description(
    'Work with recovery kit files on this host. Does not require a running quorated or a configuration file.',
  );
  command.addCommand(
    withPassphraseOptions(
      new Command('open')
        .description(
          'Decrypt and verify a recovery kit, and show which cluster it belongs to. Does not print any secrets.',
        )
        .argument('<file>', 'downloaded recovery kit file'),
    )
      .option(
        '--to <dir>',
        'also extract cluster-ca.crt, cluster-ca.key, cluster.key and, with replicated storage, ceph-client.key to this directory (mode 0600; existing files are never overwritten)',
      )
      .option('--json', 'print the result as JSON')
      .addHelpText(
        'after',
        `
Test a recovery kit after you create it, and test it again once a year. To restore a cluster with it, run "quorated restore --from BACKUP --kit FILE".

Examples:
  quorated recovery-kit open quorate-recovery-kit-4f0c0a6f1d7a9b52-20261121.age
  quorated recovery-kit open kit.age --passphrase-file /root/passphrase --to /root/ca`,
      )
      .action((file: string, options: OpenOptions) => runCommand(() => open(resolve(file), options))),
  );
  return command;
};

const open = async (file: string, options: OpenOptions): Promise<void> => {
  const content = await decryptKitFile(file, options);
  const { clusterKeyId, caUntil } = checkKit(content);
  const written = options.to === undefined ? [] : await writeFiles(resolve(options.to), content);
  const summary = {
    file,
    clusterId: content.clusterId,
    caFingerprint: content.caFingerprint,
    caUntil,
    clusterKeyId,
    generation: content.generation,
    clusterToken: content.clusterToken,
    createdAt: content.createdAt,
    createdBy: content.createdBy,
    replicas: content.replicas,
    storage: content.storage && omitKey(content.storage),
    written,
  };
  process.stdout.write(options.json ? `${JSON.stringify(summary)}\n` : formatSummary(summary));
};

const omitKey = ({ key: _, ...storage }: KitStorage): Omit<KitStorage, 'key'> => storage;

type KitSummary = {
  readonly clusterId: string;
  readonly caFingerprint: string;
  readonly caUntil: string;
  readonly clusterKeyId: string;
  readonly generation: number;
  readonly clusterToken: string;
  readonly createdAt: string;
  readonly createdBy: string;
  readonly replicas: RecoveryKitContent['replicas'];
  readonly storage: Omit<KitStorage, 'key'> | undefined;
  readonly written: readonly string[];
};

const formatStorage = ({ fsid, storagePool, cephPool, monitors, user }: Omit<KitStorage, 'key'>): string => `
The kit also contains the client key of the replicated storage (Ceph cluster ${fsid}).
If a restored cluster lacks this storage, run "quorate storage enable --attach --pool ${storagePool}".
To use the VM disks from a cluster that does not manage the storage hosts, extract ${CEPH_KEY_FILE} with --to and run:
  quorate storage create ${storagePool} --type rbd --node NODE --ceph-pool ${cephPool} --monitor ${monitors.join(',')} --ceph-user ${user} --ceph-key-file ${CEPH_KEY_FILE}
Ceph accepts connections only from the addresses of the original cluster's nodes.
`;

const formatSummary = (summary: KitSummary): string => {
  const rows = [
    ['cluster', summary.clusterId],
    ['created', `${formatTime(summary.createdAt)} by ${summary.createdBy}`],
    ['cluster CA', `${summary.caFingerprint}, expires ${formatTime(summary.caUntil)}`],
    ['cluster key', summary.clusterKeyId],
    ['generation', String(summary.generation)],
    ['cluster token', summary.clusterToken],
    ...summary.replicas.map(({ name, publicUrl, peerUrls }) => [
      'replica',
      `${name}  ${publicUrl ?? peerUrls[0] ?? ''}`,
    ]),
    ...summary.written.map((file) => ['written', file]),
  ];
  return `${rows.map(([name = '', value = '']) => `${name.padEnd(13)} ${value}`).join('\n')}\n\nThe recovery kit is valid: the CA key matches the CA certificate, and the cluster key is intact.\n${summary.storage ? formatStorage(summary.storage) : ''}`;
};

/**
 * Writes the CA certificate, CA key, cluster key and Ceph client key to a directory.
 * @throws AppError `CONFLICT`, before anything is written, if one of the files exists.
 */
const writeFiles = async (directory: string, content: RecoveryKitContent): Promise<readonly string[]> => {
  const texts: readonly (readonly [string, string])[] = [
    ['cluster-ca.crt', content.caCert],
    ['cluster-ca.key', content.caKey],
    ['cluster.key', `${content.clusterKey.trim()}\n`],
    ...(content.storage ? [[CEPH_KEY_FILE, `${content.storage.key}\n`] as const] : []),
  ];
  await mkdir(directory, { recursive: true, mode: 0o700 });
  for (const [name] of texts)
    if ((await readFileIfExists(join(directory, name))) !== null)
      throw new AppError('CONFLICT', {
        message: `${join(directory, name)} already exists`,
        hint: 'Specify an empty directory.',
      });
  for (const [name, text] of texts) await writeFileAtomic(join(directory, name), text, { mode: 0o600 });
  return texts.map(([name]) => join(directory, name));
};
