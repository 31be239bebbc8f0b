// Implements `quorate backup`, which creates, verifies, restores and deletes copies of a VM's disks.

import {
  BACKUP_DAMAGE_TEXTS,
  CopyVmBackupInputSchema,
  describeReplacedProject,
  describeUnsupportedBackups,
  ListVmBackupsInputSchema,
  ListVmBackupsOutputSchema,
  OneVmBackupSchema,
  RestoreVmBackupInputSchema,
  ScanVmBackupsInputSchema,
  ScanVmBackupsOutputSchema,
  TakeVmBackupInputSchema,
  type VmBackup,
  type VmBackupDestination,
  VmBackupScanResultSchema,
  VmBackupSchema,
  VmBackupTaskSchema,
} from '@quorate/core/api/vm-backups';
import { describeOmissions } from '@quorate/core/descriptions/disk-change';
import { formatBytes } from '@quorate/core/text/format';
import { FullNameSchema } from '@quorate/core/vms/vm';
import { sanitizeLine } from '@quorate/kit/terminal/sanitize-line';
import { type Command, Option } from 'commander';
import * as z from 'zod';
import type { Api, QuorateClient } from '../client';
import type { Session } from '../session';
import type { CommandFactory } from '../usage/command-factory';
import { withForms } from '../usage/forms';
import { formatTimeAgo, formatTimestamp } from '../view/format';
import { formatKeyValues, formatTable } from '../view/table';
import { confirm, defineCommand, defineCommandGroup, printResult, validateInput } from './command';
import { undeleteVmBackupCommand } from './undelete';
import { vmBackupFilesCommand } from './vm-backup-files';
import { vmBackupPolicyCommand, vmBackupStatusCommand } from './vm-backup-policy';
import { formatLocation, repositoryCommand } from './vm-backup-repository';
import { COPY_FIRST_OPTION, describeBackgroundCopy, undoRestoreCommand } from './vm-instant-restore';
import { createInPlaceOption, type InPlaceOptions, restoreInPlace } from './vm-restore-in-place';
import { forEachVm } from './vm-selection';
import { followTask, NO_WAIT_OPTION, runTask, type TaskOptions, VM_ARGUMENT, YES_OPTION } from './vm-task';

type PlacementOptions = TaskOptions & { readonly node?: string; readonly pool?: string };

const ID_ARGUMENT = ['<id>', 'ID of the VM backup (see "quorate backup list")'] as const;
const DeleteResultSchema = z.object({ isDataKept: z.boolean(), recoverableUntil: z.string().nullish() });
const OUTCOME_LABELS = { passed: 'passed', failed: 'FAILED', inconclusive: 'inconclusive' } as const;

const withNoWaitOption = (command: Command): Command => command.option(...NO_WAIT_OPTION);
const withDestinationOptions = (command: Command): Command =>
  withNoWaitOption(command)
    .addOption(
      new Option(
        '--to <destination>',
        'where to store the backup (default: the S3 object store used for cluster backups if one is configured, otherwise a trusted host)',
      ).choices(['node', 'object-store']),
    )
    .option(
      '--node <node>',
      "trusted host to store the backup on (default: another trusted host, or the VM's own host if there is none)",
    )
    .option('--pool <pool>', 'directory pool to store the backup in, such as an NFS mount (default: "local")');
const formatMode = ({ isIncremental }: VmBackup): string => (isIncremental ? 'incremental' : 'full');
const formatVerification = ({ damage, verification }: VmBackup): string => {
  if (damage !== null) return 'CORRUPT';
  return verification === null ? 'not verified' : OUTCOME_LABELS[verification.outcome];
};
const formatExcluded = (backup: VmBackup): string => describeOmissions(backup) ?? '-';
const formatVm = ({ vm, isOrphaned }: VmBackup): string => (isOrphaned ? `${vm} (orphaned)` : vm);
const getBackup = (client: QuorateClient, id: string) =>
  client.request(VmBackupSchema, (api, callOptions) => api.vmBackups.get.query({ id }, callOptions));

const describeFreeze = (wasFrozen: boolean): string =>
  wasFrozen ? 'frozen by the guest agent' : 'not frozen (the backup is crash-consistent)';

const formatBackup = (backup: VmBackup, { terminal }: Session): string => {
  const { id, vm, takenAt, takenBy, wasRunning, wasFrozen, sizeBytes, verification, damage } = backup;
  return formatKeyValues([
    ['ID', id],
    ['VM', `${vm} (${wasRunning ? 'running' : 'stopped'} during the backup)`],
    ['VM ID', `${backup.vmId}${backup.isOrphaned ? ' (deleted or moved to another project)' : ''}`],
    ['Excluded', describeOmissions(backup)],
    ['File systems', wasRunning ? describeFreeze(wasFrozen) : null],
    ['Created', `${formatTimeAgo(takenAt, terminal.now())} by ${sanitizeLine(takenBy)}`],
    ['Retained until', backup.retainedUntil && formatTimestamp(backup.retainedUntil, terminal.now())],
    ['Location', formatLocation(backup)],
    ['Copy of', backup.copyOf],
    ['Repository', backup.repository],
    ['restic snapshot', backup.snapshotId.slice(0, 8)],
    ['Read', `${formatBytes(backup.readBytes)} (${formatMode(backup)})`],
    ['Stored', formatBytes(sizeBytes)],
    ['Corrupt', damage && `${BACKUP_DAMAGE_TEXTS[damage.reason]} (found ${formatTimeAgo(damage.at, terminal.now())})`],
    [
      'Verification',
      verification === null
        ? 'not verified'
        : `${OUTCOME_LABELS[verification.outcome]} ${formatTimeAgo(verification.at, terminal.now())}: ${sanitizeLine(verification.message)}`,
    ],
  ]);
};

/** Starts a backup job, waits for it and prints the backup. If `wait` is false, prints only the job ID. */
const runBackupJob = async (
  session: Session,
  wait: boolean,
  request: (api: Api, callOptions: { readonly signal: AbortSignal }) => Promise<unknown>,
): Promise<void> => {
  const client = await session.connect();
  const task = await client.request(VmBackupTaskSchema, request);
  if (!wait) return printResult(session, task, () => `${task.jobId}\n`);
  await followTask(session, client, task.jobId);
  const backup = await getBackup(client, task.id);
  printResult(session, backup, () => formatBackup(backup, session));
};

type DestinationOptions = TaskOptions & VmBackupDestination;
type CreateOptions = DestinationOptions & { readonly verify: boolean; readonly full?: boolean };

const createCommand: CommandFactory = (run) =>
  withDestinationOptions(
    defineCommand('create', 'Back up a running or stopped VM. The new backup is then verified with a boot test.', [
      'quorate backup create web1',
      'quorate backup create web1 --pool nfs-backups --no-verify',
    ]),
  )
    .argument(...VM_ARGUMENT)
    .option('--full', 'read all data instead of only the changed blocks')
    .option('--no-verify', 'skip the boot test')
    .action(
      run(async (session, { wait, to, node, pool, verify, full }: CreateOptions, [vm = '']) => {
        const input = validateInput(TakeVmBackupInputSchema, { vm, to, node, pool, verify, full }, 'backup create');
        await runBackupJob(session, wait, (api, callOptions) => api.vmBackups.create.mutate(input, callOptions));
      }),
    );

const copyCommand: CommandFactory = (run) =>
  withDestinationOptions(
    defineCommand('copy', 'Copy a VM backup to another destination. The copy is kept until you delete it.', [
      'quorate backup copy "$ID" --to object-store',
    ]),
  )
    .argument(...ID_ARGUMENT)
    .action(
      run(async (session, { wait, to, node, pool }: DestinationOptions, [id = '']) => {
        const input = validateInput(CopyVmBackupInputSchema, { id, to, node, pool }, 'backup copy');
        await runBackupJob(session, wait, (api, callOptions) => api.vmBackups.copy.mutate(input, callOptions));
      }),
    );

const listCommand: CommandFactory = (run) =>
  defineCommand('list', 'List VM backups, newest first. The list includes backups of deleted VMs.', [
    'quorate backup list web1',
    'quorate backup list --orphaned',
  ])
    .argument('[vm]', 'show only the backups of this VM')
    .option('--orphaned', 'show only the backups of VMs that were deleted or moved, even if a new VM has the same name')
    .option('--deleted', 'show the deleted backups that can be undeleted')
    .action(
      run(async (session, { orphaned, deleted }: { readonly orphaned?: boolean; readonly deleted?: boolean }, [vm]) => {
        const input = validateInput(ListVmBackupsInputSchema, { vm, orphaned, deleted }, 'backup list');
        const list = await (await session.connect()).request(ListVmBackupsOutputSchema, (api, callOptions) =>
          api.vmBackups.list.query(input, callOptions),
        );
        const formatDeadline = ({ recoverableUntil }: VmBackup) =>
          recoverableUntil ? formatTimestamp(recoverableUntil, session.terminal.now()) : '';
        const formatBackupTable = (backups: readonly VmBackup[]) =>
          formatTable<VmBackup>(
            [
              { title: 'ID', cell: ({ id }) => id },
              { title: 'VM', cell: formatVm },
              { title: 'CREATED', cell: ({ takenAt }) => formatTimeAgo(takenAt, session.terminal.now()) },
              { title: 'STORED', cell: ({ sizeBytes }) => formatBytes(sizeBytes), align: 'right', extra: 1 },
              { title: 'LOCATION', cell: formatLocation },
              { title: 'VERIFICATION', cell: formatVerification },
              ...(backups.some(describeOmissions) ? [{ title: 'EXCLUDED', cell: formatExcluded }] : []),
              ...(deleted ? [{ title: 'RECOVERABLE UNTIL', cell: formatDeadline }] : []),
              { title: 'MODE', cell: formatMode, isWideOnly: true },
              { title: 'VM STATE', cell: ({ wasRunning }) => (wasRunning ? 'running' : 'stopped'), isWideOnly: true },
              { title: 'FROZEN', cell: ({ wasFrozen }) => (wasFrozen ? 'yes' : 'no'), isWideOnly: true },
              { title: 'CREATED BY', cell: ({ takenBy }) => takenBy, isWideOnly: true },
            ],
            backups,
            session.terminal,
          );
        const hint = vm && !orphaned ? ' To list the backups of an earlier VM with this name, add --orphaned.' : '';
        const empty = deleted
          ? 'No deleted VM backups found.'
          : 'No VM backups found. To create a backup, run "quorate backup create VM".';
        printResult(session, list, () =>
          list.backups.length === 0 ? `${empty}${hint}\n` : formatBackupTable(list.backups),
        );
      }),
    );

const showCommand: CommandFactory = (run) =>
  defineCommand('show', 'Show a VM backup and the last console output of its boot test.', ['quorate backup show "$ID"'])
    .argument(...ID_ARGUMENT)
    .action(
      run(async (session, _options, [id = '']) => {
        validateInput(OneVmBackupSchema, { id }, 'backup show');
        const backup = await getBackup(await session.connect(), id);
        const lines = (backup.verification?.consoleText ?? '').split('\n').filter((line) => line !== '');
        printResult(
          session,
          backup,
          () => formatBackup(backup, session) + lines.map((line) => `  | ${sanitizeLine(line)}\n`).join(''),
        );
      }),
    );

const verifyCommand: CommandFactory = (run) =>
  withNoWaitOption(
    defineCommand(
      'verify',
      'Verify a VM backup. Quorate reads all of its data, and boots it in a temporary VM that has no network.',
      ['quorate backup verify "$ID"'],
    ),
  )
    .argument(...ID_ARGUMENT)
    .action(
      run(async (session, { wait }: TaskOptions, [id = '']) => {
        validateInput(OneVmBackupSchema, { id }, 'backup verify');
        await runBackupJob(session, wait, (api, callOptions) => api.vmBackups.verify.mutate({ id }, callOptions));
      }),
    );

type RestoreOptions = PlacementOptions &
  InPlaceOptions & {
    readonly name?: string;
    readonly newIdentity?: boolean;
    readonly isolated?: boolean;
    readonly ha?: boolean;
    readonly start?: boolean;
    /** False for `--no-network`. */
    readonly network?: false | readonly string[];
  };

const parseNicOption = (text: string) => {
  const [network = '', address] = text.split('=');
  return { network, address };
};

const restoreCommand: CommandFactory = (run) =>
  withNoWaitOption(
    defineCommand(
      'restore',
      'Restore a VM backup. Under the name of a deleted original, the VM keeps its ID, addresses, port forwarding rules and HA setting. Under another name, the VM is an independent copy, which is isolated from other VMs and the outside. With --in-place, the backup replaces the disks of the existing VM. To restore a cluster backup, use "quorate cluster restore".',
      [
        'quorate restore "$ID" --start',
        'quorate restore "$ID" --name web2 --start',
        'quorate restore "$ID" --in-place --start',
      ],
    ),
  )
    .argument(...ID_ARGUMENT)
    .addOption(createInPlaceOption())
    .option('--delete-snapshots', "with --in-place, delete the VM's snapshots, which are stored in the replaced disks")
    .option(...YES_OPTION)
    .option('--name <name>', 'name of the restored VM (default: the name of the original VM)')
    .option('--new-identity', "create an independent copy even under the original's name")
    .option(
      '--node <node>',
      'host to create the VM on (default: the host with the smallest share of its memory allocated)',
    )
    .option('--pool <pool>', "storage pool for all disks (default: each disk's original pool)")
    .option(
      '--network <name[=address]>',
      "network for a NIC, instead of the original's networks, IP addresses and port forwarding rules; repeat for more NICs",
      (value, before: readonly string[] | false | undefined) => [...(before || []), value],
    )
    .option('--no-network', 'create the VM without NICs')
    .option('--isolated', 'disconnect the VM from other VMs and the outside (default for a copy)')
    .option('--no-isolated', 'let a copy open connections, and join the load balancers that select it')
    .option('--no-ha', 'restore the VM without high availability')
    .option('--start', 'start the VM after the restore')
    .option(...COPY_FIRST_OPTION)
    .action(
      run(async (session, options: RestoreOptions, [id = '']) => {
        validateInput(OneVmBackupSchema, { id }, 'restore');
        if (options.inPlace || options.deleteSnapshots) return restoreInPlace(session, id, options);
        const { wait, name, node, pool, network, newIdentity, isolated, ha, copyFirst, start = false } = options;
        // The API calls this field `as`, so it is validated first under the name of the option.
        validateInput(z.object({ name: FullNameSchema.optional() }), { name });
        const newName = name ?? (await getBackup(await session.connect(), id)).vm;
        const nics = network === false ? [] : network?.map(parseNicOption);
        const input = validateInput(
          RestoreVmBackupInputSchema,
          { id, as: newName, node, pool, start, copyFirst, nics, newIdentity, isolated, ha: ha ? undefined : false },
          'restore',
        );
        const formatSuccess = async (task: { readonly node: string; readonly name: string }, client: QuorateClient) =>
          `Restored the backup as VM ${newName} on host ${task.node}. The VM is ${start ? 'running' : 'stopped'}.${await describeBackgroundCopy(client, task.name)}`;
        await runTask(session, {
          wait,
          request: (api, callOptions) => api.vmBackups.restore.mutate(input, callOptions),
          formatSuccess,
        });
      }),
    );

const scanCommand: CommandFactory = (run) =>
  defineCommand(
    'scan',
    'Scan the storage pools and the object store for VM backups. The scan adds unknown backups to the list and removes the entries of missing backups. A scan runs automatically after a cluster restore or a recovery.',
    ['quorate backup scan'],
  )
    .option(
      '--accept-project <project>',
      'also add the backups of an earlier project with this name to the current project of that name',
    )
    .action(
      run(async (session, { acceptProject }: { readonly acceptProject?: string }) => {
        const input = validateInput(ScanVmBackupsInputSchema, { acceptProject });
        const client = await session.connect();
        const { jobId } = await client.request(ScanVmBackupsOutputSchema, (api, callOptions) =>
          api.vmBackups.scan.mutate(input, callOptions),
        );
        const result = VmBackupScanResultSchema.parse((await followTask(session, client, jobId)).result);
        const lines = [`VM backups: ${result.found} found, ${result.missing} missing`];
        if (result.unsupported > 0) lines.push(describeUnsupportedBackups(result.unsupported));
        if (result.ignored > 0) lines.push(`Ignored restic snapshots without a valid manifest: ${result.ignored}`);
        lines.push(...(result.replacedProjects ?? []).map(describeReplacedProject));
        lines.push(...result.errors.map((reason) => `Not scanned: ${sanitizeLine(reason)}`));
        printResult(session, result, () => `${lines.join('\n')}\n`);
      }),
    );

const deleteCommand: CommandFactory = (run) =>
  withNoWaitOption(
    defineCommand('delete', 'Delete a VM backup. It can be undeleted during the recovery period.', [
      'quorate backup delete "$ID"',
    ]),
  )
    .argument(...ID_ARGUMENT)
    .option(...YES_OPTION)
    .action(
      run(async (session, { wait, yes }: TaskOptions & { readonly yes?: boolean }, [id = '']) => {
        validateInput(OneVmBackupSchema, { id }, 'backup delete');
        const client = await session.connect();
        const { vm } = await getBackup(client, id);
        if (!yes)
          await confirm(session, {
            expected: vm,
            operation: `deleting VM backup ${id}`,
            action: `delete backup ${id} of VM ${vm}`,
            pastParticiple: 'deleted',
          });
        const task = await client.request(VmBackupTaskSchema, (api, callOptions) =>
          api.vmBackups.delete.mutate({ id, confirm: vm }, callOptions),
        );
        if (!wait) return printResult(session, task, () => `${task.jobId}\n`);
        const { result } = await followTask(session, client, task.jobId);
        const { isDataKept, recoverableUntil } = DeleteResultSchema.safeParse(result).data ?? {};
        const recovery = recoverableUntil
          ? ` It can be undeleted until ${formatTimestamp(recoverableUntil, session.terminal.now())}.`
          : '';
        printResult(session, task, () =>
          isDataKept
            ? `Removed VM backup ${id} from the list. Its data was not deleted, because its location is read-only or no longer part of the cluster.\n`
            : `Deleted VM backup ${id}.${recovery}\n`,
        );
      }),
    );

export const vmBackupCommand = defineCommandGroup(
  'backup',
  "Manage VM backups. A VM backup is a copy of a VM's disks on another host or in the object store.",
  [
    forEachVm(createCommand),
    withForms(listCommand, [vmBackupStatusCommand]),
    showCommand,
    verifyCommand,
    vmBackupFilesCommand,
    copyCommand,
    scanCommand,
    withForms(deleteCommand, [undeleteVmBackupCommand]),
    vmBackupPolicyCommand,
    repositoryCommand,
  ],
);

export const vmRestoreCommand = withForms(restoreCommand, [undoRestoreCommand]);
