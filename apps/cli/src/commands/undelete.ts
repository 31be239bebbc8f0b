// Implements the commands that list and undelete the backups that are in their recovery period.

import {
  type DeletedSnapshot,
  ListDeletedSnapshotsOutputSchema,
  SnapshotInputSchema,
  UndeleteSnapshotOutputSchema,
} from '@quorate/core/api/backups';
import { OneVmBackupSchema, VmBackupSchema } from '@quorate/core/api/vm-backups';
import { formatBytes } from '@quorate/core/text/format';
import { sanitizeLine } from '@quorate/kit/terminal/sanitize-line';
import type { CommandFactory } from '../usage/command-factory';
import { formatTimestamp } from '../view/format';
import { formatTable } from '../view/table';
import { defineCommand, printResult, validateInput } from './command';

export const deletedBackupsCommand: CommandFactory = (run) =>
  defineCommand('--deleted', 'List the deleted cluster backups that can be undeleted.', [
    'quorate cluster backup list --deleted',
  ]).action(
    run(async (session) => {
      const list = await (await session.connect()).request(ListDeletedSnapshotsOutputSchema, (api, callOptions) =>
        api.backups.listDeleted.query(undefined, callOptions),
      );
      const { terminal } = session;
      printResult(session, list, () =>
        list.snapshots.length === 0
          ? 'No deleted cluster backups found.\n'
          : formatTable<DeletedSnapshot>(
              [
                { title: 'NAME', cell: ({ name }) => name },
                { title: 'SIZE', cell: ({ sizeBytes }) => formatBytes(sizeBytes), align: 'right' },
                { title: 'REASON', cell: ({ reason }) => reason },
                { title: 'RECOVERABLE UNTIL', cell: (row) => formatTimestamp(row.recoverableUntil, terminal.now()) },
                { title: 'LOCATIONS', cell: ({ locations }) => locations.join(', ') },
              ],
              list.snapshots,
              terminal,
            ),
      );
    }),
  );

export const undeleteBackupCommand: CommandFactory = (run) =>
  defineCommand('--undo', 'Undelete a cluster backup during its recovery period. Requires the admin role.', [
    'quorate cluster backup delete --undo quorate-20260606T031500Z.db',
  ])
    .argument('<backup>', 'backup name, as shown by "quorate cluster backup list --deleted"')
    .action(
      run(async (session, _options, [name = '']) => {
        const input = validateInput(SnapshotInputSchema, { name });
        const result = await (await session.connect()).request(UndeleteSnapshotOutputSchema, (api, callOptions) =>
          api.backups.undelete.mutate(input, callOptions),
        );
        const lines = [
          ...result.restored.map((location) => `undeleted ${name} on ${location}`),
          ...result.waiting.map((location) => `${location} has not restored its copy yet`),
        ];
        printResult(session, result, () => lines.map((line) => `${sanitizeLine(line)}\n`).join(''));
      }),
    );

export const undeleteVmBackupCommand: CommandFactory = (run) =>
  defineCommand('--undo', 'Undelete a VM backup during its recovery period.', ['quorate backup delete --undo "$ID"'])
    .argument('<id>', 'ID of the VM backup (see "quorate backup list --deleted")')
    .action(
      run(async (session, _options, [id = '']) => {
        const input = validateInput(OneVmBackupSchema, { id }, 'backup delete --undo');
        const backup = await (await session.connect()).request(VmBackupSchema, (api, callOptions) =>
          api.vmBackups.undelete.mutate(input, callOptions),
        );
        printResult(session, backup, () => `Undeleted VM backup ${id} of VM ${backup.vm}.\n`);
      }),
    );
