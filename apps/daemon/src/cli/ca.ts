// The `quorated ca` commands, which create the cluster CA and print its fingerprint.

import { AppError } from '@quorate/core/errors/app-error';
import { type CaFiles, loadOrCreateClusterCa, readClusterCa } from '@quorate/pki/ca-files';
import { loadOrCreateClusterKey, readClusterKey } from '@quorate/pki/cluster-key';
import { Command } from 'commander';
import { type ReplicaPaths, resolvePaths } from '../config/paths';
import { readIdentity } from '../modules/cluster/supervisor/identity';
import { type ConfigOptions, loadConfigForWriting, withConfigOptions } from './options';
import { runCommand } from './print-error';

export const caCommand = (): Command => {
  const command = new Command('ca').description('Manage the cluster certificate authority (CA) on this host.');
  command.addCommand(
    withConfigOptions(
      new Command('init').description(
        'Create the cluster CA and cluster key for "etcd.mode: bootstrap", if they do not already exist. You must then copy the three files to every replica.',
      ),
    )
      .option('--json', 'print the result as JSON')
      .action((options: ConfigOptions & { json?: boolean }) => runCommand(() => init(options))),
  );
  command.addCommand(
    withConfigOptions(
      new Command('fingerprint').description(
        'Print the cluster CA fingerprint, which joining hosts use to verify the cluster.',
      ),
    )
      .option('--json', 'print the result as JSON')
      .action((options: ConfigOptions & { json?: boolean }) => runCommand(() => fingerprint(options))),
  );
  return command;
};

const init = async (options: ConfigOptions & { json?: boolean }): Promise<void> => {
  const paths = toPaths(await loadConfigForWriting(options));
  const files = toCaFiles(paths);
  if ((await readClusterCa(files)) === null || (await readClusterKey(paths.clusterKeyFile)) === null)
    await requireNotMember(paths);
  const ca = await loadOrCreateClusterCa(files);
  const { key } = await loadOrCreateClusterKey(paths.clusterKeyFile);
  const result = {
    ...files,
    clusterKeyFile: paths.clusterKeyFile,
    fingerprint: ca.fingerprint,
    clusterId: ca.clusterId,
    clusterKeyId: key.keyId,
  };
  if (options.json) process.stdout.write(`${JSON.stringify(result)}\n`);
  else
    process.stdout.write(
      `cluster      ${ca.clusterId}\nfingerprint  ${ca.fingerprint}\ncertificate  ${files.certFile}\nkey          ${files.keyFile}\ncluster key  ${paths.clusterKeyFile}\n\nCopy all three files to the same paths on every replica (mode 0600), then start all replicas with "etcd.mode: bootstrap".\n`,
    );
};

/**
 * Throws `CONFLICT` if this host has served as a member of a cluster. Such a host must get missing keys from its
 * cluster, and newly created keys would prevent it from starting.
 */
const requireNotMember = async ({ dataDir }: ReplicaPaths): Promise<void> => {
  const identity = await readIdentity(dataDir);
  if (!identity?.hasServed) return;
  throw new AppError('CONFLICT', {
    message: `${dataDir} belongs to replica ${identity.memberName} of cluster ${identity.clusterId}, which already has a CA and a cluster key`,
    hint: 'Start this replica to fetch the cluster key from another voter. If the CA files are lost, restore them from any voter or from the recovery kit.',
  });
};

const fingerprint = async (options: ConfigOptions & { json?: boolean }): Promise<void> => {
  const files = toCaFiles(toPaths(await loadConfigForWriting(options)));
  const ca = await readClusterCa(files);
  if (!ca)
    throw new AppError('CA_MISSING', {
      message: `no cluster CA found at ${files.certFile}`,
      hint: 'Start the replica to create the CA, or run "quorated ca init".',
    });
  process.stdout.write(
    options.json
      ? `${JSON.stringify({ fingerprint: ca.fingerprint, clusterId: ca.clusterId })}\n`
      : `${ca.fingerprint}\n`,
  );
};

const toPaths = ({ config }: Awaited<ReturnType<typeof loadConfigForWriting>>): ReplicaPaths => resolvePaths(config);
const toCaFiles = (paths: ReplicaPaths): CaFiles => ({ certFile: paths.caCertFile, keyFile: paths.caKeyFile });
