// Implements `quorate backup repository`, which manages the restic repositories that store VM backups.

import {
  type BackupRepository,
  BackupRepositoryPasswordSchema,
  ListBackupRepositoriesOutputSchema,
  OneBackupRepositorySchema,
  VmBackupTaskSchema,
} from '@quorate/core/api/vm-backups';
import { formatBytes } from '@quorate/core/text/format';
import * as z from 'zod';
import type { CommandFactory } from '../usage/command-factory';
import { withForms } from '../usage/forms';
import { formatTimeAgo } from '../view/format';
import { formatTable } from '../view/table';
import { defineCommand, defineCommandGroup, printResult, validateInput } from './command';
import { followTask, NO_WAIT_OPTION, type TaskOptions } from './vm-task';

const ID_ARGUMENT = ['<id>', 'ID of the repository (see "quorate backup repository list")'] as const;
const PruneResultSchema = z.object({ id: z.string(), freedBytes: z.number(), sizeBytes: z.number() });

/** Formats the location of a backup or a repository. */
export const formatLocation = ({ place }: Pick<BackupRepository, 'place'>): string =>
  place.kind === 'node' ? `host ${place.node}, pool ${place.pool}` : 'object store';

const listCommand: CommandFactory = (run) =>
  defineCommand('list', 'List the backup repositories with their size and last check.', [
    'quorate backup repository list',
  ]).action(
    run(async (session) => {
      const client = await session.connect();
      const list = await client.request(ListBackupRepositoriesOutputSchema, (api, callOptions) =>
        api.vmBackupRepositories.list.query(undefined, callOptions),
      );
      const formatTime = (time: string): string => formatTimeAgo(time, session.terminal.now());
      const formatCheck = ({ lastCheck }: BackupRepository): string =>
        lastCheck === null ? 'never' : `${lastCheck.isIntact ? 'passed' : 'FAILED'} ${formatTime(lastCheck.at)}`;
      printResult(session, list, () =>
        list.repositories.length === 0
          ? 'No backup repositories found. The first backup to a destination creates its repository.\n'
          : formatTable<BackupRepository>(
              [
                { title: 'ID', cell: ({ id }) => id },
                { title: 'LOCATION', cell: (row) => `${formatLocation(row)}${row.isReadOnly ? ' (read-only)' : ''}` },
                { title: 'BACKUPS', cell: ({ backupCount }) => String(backupCount), align: 'right' },
                { title: 'SIZE', cell: ({ sizeBytes }) => formatBytes(sizeBytes), align: 'right' },
                { title: 'LAST CHECK', cell: formatCheck },
                { title: 'LAST PRUNE', cell: ({ prunedAt }) => (prunedAt ? formatTime(prunedAt) : 'never'), extra: 1 },
                { title: 'PROJECT', cell: ({ project }) => project, isWideOnly: true },
                { title: 'URL', cell: ({ url }) => url, isWideOnly: true },
              ],
              list.repositories,
              session.terminal,
            ),
      );
    }),
  );

const checkCommand: CommandFactory = (run) =>
  defineCommand('check', 'Check a repository for errors. Backups and restores wait until the check has finished.', [
    'quorate backup repository check "$ID" --read-data',
  ])
    .argument(...ID_ARGUMENT)
    .option('--read-data', 'read and verify all data, in addition to the structure')
    .option(...NO_WAIT_OPTION)
    .action(
      run(async (session, { wait, readData = false }: TaskOptions & { readonly readData?: boolean }, [id = '']) => {
        validateInput(OneBackupRepositorySchema, { id }, 'backup repository check');
        const client = await session.connect();
        const task = await client.request(VmBackupTaskSchema, (api, callOptions) =>
          api.vmBackupRepositories.check.mutate({ id, readData }, callOptions),
        );
        if (wait) await followTask(session, client, task.jobId);
        const result = readData
          ? `Repository ${id} has no errors.`
          : `The structure of repository ${id} has no errors. To check the data as well, add --read-data.`;
        printResult(session, task, () => `${wait ? result : task.jobId}\n`);
      }),
    );

const pruneCommand: CommandFactory = (run) =>
  defineCommand('prune', 'Free the space of deleted backups now. Quorate also does this automatically within a day.', [
    'quorate backup repository prune "$ID"',
  ])
    .argument(...ID_ARGUMENT)
    .option(...NO_WAIT_OPTION)
    .action(
      run(async (session, { wait }: TaskOptions, [id = '']) => {
        validateInput(OneBackupRepositorySchema, { id }, 'backup repository prune');
        const client = await session.connect();
        const task = await client.request(VmBackupTaskSchema, (api, callOptions) =>
          api.vmBackupRepositories.prune.mutate({ id }, callOptions),
        );
        if (!wait) return printResult(session, task, () => `${task.jobId}\n`);
        const result = PruneResultSchema.parse((await followTask(session, client, task.jobId)).result);
        const summary = `Freed ${formatBytes(result.freedBytes)}. Repository ${id} now uses ${formatBytes(result.sizeBytes)}.\n`;
        printResult(session, result, () => summary);
      }),
    );

const exportPasswordCommand: CommandFactory = (run) =>
  defineCommand(
    'password',
    'Print the password of a repository, for use with restic. The password decrypts all backups in the repository. Requires the admin role.',
    ['quorate backup repository password "$ID"'],
  )
    .argument(...ID_ARGUMENT)
    .action(
      run(async (session, _options, [id = '']) => {
        validateInput(OneBackupRepositorySchema, { id }, 'backup repository password');
        const client = await session.connect();
        const result = await client.request(BackupRepositoryPasswordSchema, (api, callOptions) =>
          api.vmBackupRepositories.exportPassword.mutate({ id }, callOptions),
        );
        printResult(session, result, () => `${result.password}\n`);
      }),
    );

const changePasswordCommand: CommandFactory = (run) =>
  defineCommand(
    '--change',
    'Replace the password of a repository with a new random password. Exported passwords stop working. A stolen master key is not revoked. Requires the admin role.',
    ['quorate backup repository password --change "$ID"'],
  )
    .argument(...ID_ARGUMENT)
    .option(...NO_WAIT_OPTION)
    .action(
      run(async (session, { wait }: TaskOptions, [id = '']) => {
        validateInput(OneBackupRepositorySchema, { id }, 'backup repository password --change');
        const client = await session.connect();
        const task = await client.request(VmBackupTaskSchema, (api, callOptions) =>
          api.vmBackupRepositories.changePassword.mutate({ id }, callOptions),
        );
        if (wait) await followTask(session, client, task.jobId);
        const summary = `Changed the password of repository ${id}. To export it, run "quorate backup repository password ${id}".\n`;
        printResult(session, task, () => (wait ? summary : `${task.jobId}\n`));
      }),
    );

/** The `quorate backup repository` command group. */
export const repositoryCommand = defineCommandGroup(
  'repository',
  'Manage the restic repositories that store VM backups.',
  [listCommand, checkCommand, pruneCommand, withForms(exportPasswordCommand, [changePasswordCommand])],
);
