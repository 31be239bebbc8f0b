import {
  ListVmBackupsInputSchema,
  ListVmBackupsOutputSchema,
  OneVmBackupSchema,
  RestoreVmBackupInputSchema,
  ScanVmBackupsOutputSchema,
  type TakeVmBackupInput,
  TakeVmBackupInputSchema,
  type VmBackup,
  VmBackupSchema,
  VmBackupTaskSchema,
} from '@quorate/core/api/vm-backups';
import { type Command, Option } from 'commander';
import { z } from 'zod';
import type { Api, QuorateClient } from '../client';
import type { Session } from '../session';
import { oneLine, pairs, table } from '../view/table';
import { ago, bytes } from '../view/words';
import { type AddCommand, checkInput, confirm, noun, show, verb } from './command';
import { followTask, NO_WAIT, runTask, type TaskOptions, VM, YES } from './vm-task';

type Placed = TaskOptions & { readonly node?: string; readonly pool?: string };

const ID = ['<id>', 'ID of the VM backup (see "quorate vm backup list")'] as const;
const ScannedSchema = z.object({
  found: z.number(),
  unauthenticated: z.number().default(0),
  gone: z.number(),
  unanswered: z.array(z.string()),
});
const UNAUTHENTICATED_HEADING =
  'Unauthenticated backups (these have no valid signature, are ignored by retention, and can be restored only by an administrator):';

const waiting = (command: Command): Command => command.option(...NO_WAIT);
const placeOf = ({ place }: VmBackup): string =>
  place.kind === 'node'
    ? `node ${place.node}, pool ${place.pool}`
    : `object store${place.isEncrypted ? ', encrypted' : ''}`;
const backupOf = (client: QuorateClient, id: string) =>
  client.ask(VmBackupSchema, (api, at) => api.vmBackups.get.query({ id }, at));

const backupView = (backup: VmBackup, { terminal }: Session): string => {
  const { id, vm, takenAt, takenBy, wasRunning, sizeBytes, verification } = backup;
  return pairs([
    ['ID', id],
    ['VM', `${vm} (${wasRunning ? 'running' : 'stopped'} during the backup)`],
    ['Created', `${ago(takenAt, terminal.now())} by ${oneLine(takenBy)}`],
    ['Location', placeOf(backup)],
    ['Authenticated', backup.isAuthenticated ? 'yes' : 'NO (the manifest has no valid signature from this cluster)'],
    ['Size', bytes(sizeBytes)],
    [
      'Verification',
      verification === null
        ? 'not verified'
        : `${verification.passed ? 'passed' : 'FAILED'} ${ago(verification.at, terminal.now())}: ${oneLine(verification.message)}`,
    ],
  ]);
};

/** Asks, follows the job, and shows the backup. */
const runOn = async (
  session: Session,
  wait: boolean,
  ask: (api: Api, at: { readonly signal: AbortSignal }) => Promise<unknown>,
): Promise<void> => {
  const client = await session.connect();
  const task = await client.ask(VmBackupTaskSchema, ask);
  if (!wait) return show(session, task, () => `${task.jobId}\n`);
  await followTask(session, client, task.jobId);
  const backup = await backupOf(client, task.id);
  show(session, backup, () => backupView(backup, session));
};

const takeCommand: AddCommand = (run) =>
  waiting(
    verb('create', 'Back up a running or stopped VM. The new backup is then verified with a boot test.', [
      'quorate vm backup create web1',
      `quorate schedule set web1-nightly --cron '0 3 * * *' --kind vm.backup --payload '{"vm": "web1"}'`,
    ]),
  )
    .argument(...VM)
    .addOption(
      new Option(
        '--to <destination>',
        'where to store the backup (default: the S3 object store used for cluster backups if one is configured, otherwise another node)',
      ).choices(['node', 'object-store']),
    )
    .option('--node <node>', 'node to store the backup on (default: the node with the most free space)')
    .option('--pool <pool>', 'storage pool to store the backup in (default: "local")')
    .option('--no-verify', 'skip the boot test')
    .action(
      run(
        async (
          session,
          { wait, to, node, pool, verify }: Placed & Pick<TakeVmBackupInput, 'to'> & { readonly verify: boolean },
          [vm = ''],
        ) => {
          const input = checkInput(TakeVmBackupInputSchema, { vm, to, node, pool, verify }, 'vm backup create');
          await runOn(session, wait, (api, at) => api.vmBackups.create.mutate(input, at));
        },
      ),
    );

const listCommand: AddCommand = (run) =>
  verb('list', 'List VM backups, newest first. The list includes backups of deleted VMs.', [
    'quorate vm backup list web1',
  ])
    .argument('[vm]', 'show only the backups of this VM')
    .action(
      run(async (session, _options, [vm]) => {
        const input = checkInput(ListVmBackupsInputSchema, { vm }, 'vm backup list');
        const list = await (await session.connect()).ask(ListVmBackupsOutputSchema, (api, at) =>
          api.vmBackups.list.query(input, at),
        );
        const rows = (backups: readonly VmBackup[]) =>
          table<VmBackup>(
            [
              { title: 'ID', cell: ({ id }) => id },
              { title: 'VM', cell: (backup) => backup.vm },
              { title: 'CREATED', cell: ({ takenAt }) => ago(takenAt, session.terminal.now()) },
              { title: 'SIZE', cell: ({ sizeBytes }) => bytes(sizeBytes), align: 'right', extra: 1 },
              { title: 'LOCATION', cell: placeOf },
              {
                title: 'VERIFICATION',
                cell: ({ verification }) =>
                  verification === null ? 'not verified' : verification.passed ? 'passed' : 'FAILED',
              },
              { title: 'VM STATE', cell: ({ wasRunning }) => (wasRunning ? 'running' : 'stopped'), isWideOnly: true },
              { title: 'CREATED BY', cell: ({ takenBy }) => takenBy, isWideOnly: true },
            ],
            backups,
            session.terminal,
          );
        const authenticated = () =>
          list.backups.length === 0
            ? 'No VM backups found. To create a backup, run "quorate vm backup create VM".\n'
            : rows(list.backups);
        const unauthenticated = () =>
          list.unauthenticated.length === 0 ? '' : `\n${UNAUTHENTICATED_HEADING}\n${rows(list.unauthenticated)}`;
        show(session, list, () => authenticated() + unauthenticated());
      }),
    );

const showCommand: AddCommand = (run) =>
  verb('show', 'Show a VM backup and the last console output of its boot test.', ['quorate vm backup show "$ID"'])
    .argument(...ID)
    .action(
      run(async (session, _options, [id = '']) => {
        checkInput(OneVmBackupSchema, { id }, 'vm backup show');
        const backup = await backupOf(await session.connect(), id);
        const lines = (backup.verification?.consoleText ?? '').split('\n').filter((line) => line !== '');
        show(
          session,
          backup,
          () => backupView(backup, session) + lines.map((line) => `  | ${oneLine(line)}\n`).join(''),
        );
      }),
    );

const proveCommand: AddCommand = (run) =>
  waiting(
    verb(
      'verify',
      'Verify a VM backup. Quorate checks the stored data, then boots the backup in a temporary VM that has no network.',
      ['quorate vm backup verify "$ID"'],
    ),
  )
    .argument(...ID)
    .action(
      run(async (session, { wait }: TaskOptions, [id = '']) => {
        checkInput(OneVmBackupSchema, { id }, 'vm backup verify');
        await runOn(session, wait, (api, at) => api.vmBackups.verify.mutate({ id }, at));
      }),
    );

type RestoreOptions = Placed & {
  readonly name: string;
  readonly start?: boolean;
  readonly network: boolean;
  readonly allowUnauthenticated?: boolean;
};

const restoreCommand: AddCommand = (run) =>
  waiting(
    verb('restore', 'Restore a VM backup as a new VM. The original VM is not changed, and it does not need to exist.', [
      'quorate vm backup restore "$ID" --name web2 --start',
    ]),
  )
    .argument(...ID)
    .requiredOption('--name <name>', 'name of the new VM')
    .option(
      '--node <node>',
      'node to create the VM on (default: the node with the smallest share of its memory allocated)',
    )
    .option('--pool <pool>', 'storage pool for the disks (default: "local")')
    .option(
      '--no-network',
      'create the VM without NICs (by default, the VM joins its original networks with new addresses)',
    )
    .option('--start', 'start the VM after the restore')
    .option(
      '--allow-unauthenticated',
      'restore the backup even if its manifest has no valid signature (requires the admin role)',
    )
    .action(
      run(
        async (
          session,
          { wait, name: as, node, pool, network, start = false, allowUnauthenticated }: RestoreOptions,
          [id = ''],
        ) => {
          const input = checkInput(
            RestoreVmBackupInputSchema,
            { id, as, node, pool, start, allowUnauthenticated, nics: network ? undefined : [] },
            'vm backup restore',
          );
          const done = (task: { readonly node: string }) =>
            `Restored the backup as VM ${as} on node ${task.node}. The VM is ${start ? 'running' : 'stopped'}.`;
          await runTask(session, { wait, ask: (api, at) => api.vmBackups.restore.mutate(input, at), done });
        },
      ),
    );

const scanCommand: AddCommand = (run) =>
  verb(
    'scan',
    'Scan the storage pools and the object store for VM backups. The scan adds unknown backups to the list and removes the entries of missing backups. Run it after you restore the cluster.',
    ['quorate vm backup scan'],
  ).action(
    run(async (session) => {
      const client = await session.connect();
      const { jobId } = await client.ask(ScanVmBackupsOutputSchema, (api, at) =>
        api.vmBackups.scan.mutate(undefined, at),
      );
      const result = ScannedSchema.parse((await followTask(session, client, jobId)).result);
      const warning =
        result.unauthenticated === 0
          ? ''
          : `Backups without a valid signature: ${result.unauthenticated} (see "quorate vm backup list")\n`;
      show(
        session,
        result,
        () =>
          `VM backups: ${result.found} found, ${result.gone} missing\n${warning}${result.unanswered.map((why) => `Not scanned: ${oneLine(why)}\n`).join('')}`,
      );
    }),
  );

const deleteCommand: AddCommand = (run) =>
  waiting(verb('delete', 'Delete a VM backup.', ['quorate vm backup delete "$ID"']))
    .argument(...ID)
    .option(...YES)
    .action(
      run(async (session, { wait, yes }: TaskOptions & { readonly yes?: boolean }, [id = '']) => {
        checkInput(OneVmBackupSchema, { id }, 'vm backup delete');
        const client = await session.connect();
        const { vm } = await backupOf(client, id);
        if (!yes)
          await confirm(session, {
            word: vm,
            doing: `deleting VM backup ${id}`,
            act: `delete backup ${id} of VM ${vm}`,
            done: 'deleted',
          });
        const task = await client.ask(VmBackupTaskSchema, (api, at) =>
          api.vmBackups.delete.mutate({ id, confirm: vm }, at),
        );
        if (wait) await followTask(session, client, task.jobId);
        show(session, task, () => (wait ? `Deleted VM backup ${id}.\n` : `${task.jobId}\n`));
      }),
    );

/** `quorate vm backup …`. */
export const vmBackupCommand = noun(
  'backup',
  "Manage VM backups. A VM backup is a copy of a VM's disks on another node or in the object store.",
  [takeCommand, listCommand, showCommand, proveCommand, restoreCommand, scanCommand, deleteCommand],
);
