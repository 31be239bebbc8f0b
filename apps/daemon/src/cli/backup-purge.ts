import { ListDeletedSnapshotsOutputSchema, PurgeSnapshotOutputSchema } from '@quorate/core/api/backups';
import { ListVmBackupsOutputSchema, PurgeVmBackupOutputSchema, VmBackupTaskSchema } from '@quorate/core/api/vm-backups';
import { parseSnapshotTime } from '@quorate/core/cluster-backups/snapshots/snapshot-name';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { pluralize } from '@quorate/core/text/format';
import { Command } from 'commander';
import { requireConfirmation } from './confirm';
import { type LocalApi, openLocalApi } from './local-api';
import { type ConfigOptions, withConfigOptions } from './options';
import { runCommand } from './print-error';

type PurgeOptions = ConfigOptions & {
  readonly cluster?: boolean;
  readonly vms?: boolean;
  readonly confirm?: string;
  readonly json?: boolean;
};

/** Defines `quorated backup purge`, with which root on a replica ends the recovery period of deleted backups. */
export const backupPurgeCommand = (): Command =>
  withConfigOptions(
    new Command('purge')
      .description(
        'Permanently remove deleted backups before their recovery period ends, to free space. Requires a running quorated.',
      )
      .argument('[backups...]', 'names of deleted cluster backups, or IDs of deleted VM backups'),
  )
    .option('--cluster', 'remove all deleted cluster backups from this replica and from its object store')
    .option('--vms', 'remove all deleted VM backups')
    .option('--confirm <text>', 'confirm without a prompt; the text is "purge"')
    .option('--json', 'print the result as JSON')
    .addHelpText('after', '\nEach replica has its own deleted cluster backups. Run the command on each replica.')
    .action((backups: string[], options: PurgeOptions) => runCommand(() => purge(backups, options)));

const selectBackups = async (callApi: LocalApi, named: readonly string[], { cluster, vms }: PurgeOptions) => {
  if (named.length === 0 && !cluster && !vms)
    throw new AppError('INVALID_INPUT', {
      message: 'no backups were specified',
      hint: 'Specify deleted backups by name or ID, or use --cluster or --vms.',
    });
  const [{ snapshots }, { backups }] = await Promise.all([
    callApi({ kind: 'query', procedure: 'backups.listDeleted', input: {}, schema: ListDeletedSnapshotsOutputSchema }),
    callApi({
      kind: 'query',
      procedure: 'vmBackups.list',
      input: { deleted: true },
      schema: ListVmBackupsOutputSchema,
    }),
  ]);
  const unknown = named.find((name) => parseSnapshotTime(name) === null && !backups.some(({ id }) => id === name));
  if (unknown !== undefined)
    throw new AppError('NOT_FOUND', {
      message: `${unknown} is not a deleted backup`,
      hint: 'Run "quorate cluster backup list --deleted" or "quorate backup list --deleted" to list the deleted backups.',
    });
  const allNames = cluster ? snapshots.map(({ name }) => name) : [];
  return {
    names: [...new Set([...allNames, ...named.filter((name) => parseSnapshotTime(name) !== null)])],
    ids: backups.flatMap(({ id }) => (vms || named.includes(id) ? [id] : [])),
  };
};

const purge = async (named: readonly string[], options: PurgeOptions): Promise<void> => {
  const callApi = await openLocalApi(options);
  const { names, ids } = await selectBackups(callApi, named, options);
  const describe = (cluster: number, vm: number) =>
    `${pluralize(cluster, 'cluster backup')} and ${pluralize(vm, 'VM backup')}`;
  if (names.length + ids.length > 0) {
    process.stderr.write(`This permanently removes ${describe(names.length, ids.length)}.\n`);
    await requireConfirmation(options.confirm, 'purge');
  }
  const kind = 'mutation';
  const clusterBackups: string[] = [];
  for (const name of names) {
    const result = await callApi({
      kind,
      procedure: 'backups.purge',
      input: { name },
      schema: PurgeSnapshotOutputSchema,
    });
    if (result.purged.length > 0) clusterBackups.push(name);
  }
  const repositories = new Set<string>();
  for (const id of ids) {
    const result = await callApi({
      kind,
      procedure: 'vmBackups.purge',
      input: { id },
      schema: PurgeVmBackupOutputSchema,
    });
    repositories.add(result.repository);
  }
  const pruneJobs: string[] = [];
  for (const id of repositories)
    await callApi({ kind, procedure: 'vmBackupRepositories.prune', input: { id }, schema: VmBackupTaskSchema }).then(
      ({ jobId }) => pruneJobs.push(jobId),
      // A read-only repository keeps its data.
      (error: unknown) => (isAppError(error, 'CONFLICT') ? null : Promise.reject(error)),
    );
  const waiting = pruneJobs.map((id) => `The job ${id} frees the space of the VM backups.\n`).join('');
  process.stdout.write(
    options.json
      ? `${JSON.stringify({ clusterBackups, vmBackups: ids, pruneJobs })}\n`
      : `Removed ${describe(clusterBackups.length, ids.length)}.\n${waiting}`,
  );
};
