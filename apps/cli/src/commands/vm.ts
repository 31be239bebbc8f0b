import {
  CloneVmInputSchema,
  GrowVmInputSchema,
  ListVmsOutputSchema,
  MoveVmInputSchema,
  NamedVmSchema,
  type Vm,
  VmSchema,
} from '@quorate/core/api/vms';
import { AppError } from '@quorate/core/errors/app-error';
import { Option } from 'commander';
import type { Session } from '../session';
import { vmsView, vmView } from '../view/vms';
import { bytes } from '../view/words';
import { type AddCommand, checkInput, confirm, noun, show, verb, wholeNumber } from './command';
import { type ListOptions, showPages, withSearch } from './paging';
import { vmBackupCommand } from './vm-backup';
import { createCommand, setCommand } from './vm-config';
import { consoleCommand, logsCommand } from './vm-console';
import { POWER_COMMANDS } from './vm-power';
import { vmSnapshotCommand } from './vm-snapshot';
import { parseSize, runTask, type TaskOptions, taskVerb, VM, YES } from './vm-task';

const MIB = 2 ** 20;

/** Throws INVALID_INPUT for an invalid name, and NOT_FOUND. */
const getVm = async (session: Session, name: string, command: string): Promise<Vm> => {
  const input = checkInput(NamedVmSchema, { name }, command);
  return (await session.connect()).ask(VmSchema, (api, at) => api.vms.get.query(input, at));
};

const listCommand: AddCommand = (run) =>
  withSearch(
    'name, node, image, storage pool, network and IP address',
    verb('list', 'List VMs.', ['quorate vm list', 'quorate vm list -o wide', 'quorate vm list --node n1 --watch']),
  )
    .option('--node <node>', 'show only the VMs on this node')
    .action(
      run(async (session, { node, ...options }: ListOptions & { readonly node?: string }) => {
        const client = await session.connect();
        await showPages(session, options, {
          read: (page) => client.ask(ListVmsOutputSchema, (api, at) => api.vms.list.query({ ...page, node }, at)),
          join: (before, next) => ({ ...next, vms: [...before.vms, ...next.vms] }),
          view: (page) => vmsView(page, session.terminal),
        });
      }),
    );

const showCommand: AddCommand = (run) =>
  verb('show', 'Show the state and configuration of a VM.', [
    'quorate vm show web1',
    'quorate vm show web1 -o yaml',
    'quorate vm show web1 -o json | jq -r .state',
  ])
    .argument(...VM)
    .action(
      run(async (session, _options, [name = '']) => {
        const vm = await getVm(session, name, 'vm show');
        show(session, vm, () => vmView(vm, session.terminal.now()));
      }),
    );

const resizeCommand: AddCommand = (run) =>
  taskVerb(
    'resize',
    'Enlarge a disk of a running or stopped VM. Afterward, extend the partitions and file systems in the guest. Disks cannot be shrunk.',
    ['quorate vm resize web1 40G', 'quorate vm resize web1 +10G'],
  )
    .argument('<size>', 'new size of the disk, such as 40G, or the amount to add, such as +10G')
    .option('--disk <n>', 'number of the disk, as shown by "quorate vm show"', '0')
    .action(
      run(async (session, options: TaskOptions & { readonly disk: string }, [name = '', size = '']) => {
        const disk = wholeNumber('--disk', options.disk);
        const amount = parseSize('disk size', size.replace(/^\+/, ''));
        // The API takes the final size, so a retried request cannot add the amount twice.
        const currentBytes = size.startsWith('+')
          ? ((await getVm(session, name, 'vm resize')).disks[disk]?.sizeBytes ?? 0)
          : 0;
        const sizeBytes = Math.ceil(currentBytes / MIB) * MIB + amount;
        const input = checkInput(GrowVmInputSchema, { name, disk, sizeBytes }, 'vm resize');
        const done = () => `Resized disk ${disk} of VM ${name} to ${bytes(sizeBytes)}.`;
        await runTask(session, { wait: options.wait, ask: (api, at) => api.vms.resize.mutate(input, at), done });
      }),
    );

const cloneCommand: AddCommand = (run) =>
  taskVerb('clone', 'Clone a stopped VM. The clone gets new MAC and IP addresses.', [
    'quorate vm clone web1 web2 --start',
  ])
    .argument('<new-name>', 'name of the clone')
    .option('--start', 'start the clone')
    .action(
      run((session, { wait, start }: TaskOptions & { readonly start?: boolean }, [name = '', as = '']) => {
        const input = checkInput(CloneVmInputSchema, { name, as, start }, 'vm clone');
        return runTask(session, {
          wait,
          ask: (api, at) => api.vms.clone.mutate(input, at),
          done: ({ node }) => `Cloned VM ${name} to ${as} on node ${node}.`,
        });
      }),
    );

type MigrateOptions = TaskOptions & Partial<Record<'node' | 'target' | 'to' | 'pool', string>>;

/** The target node can be an argument (as in qm), `--target` (as in incus), `--to` or `--node`. Throws INVALID_INPUT if they disagree. */
const targetNodeOf = ({ node, target, to }: MigrateOptions, argument: string | undefined): string | undefined => {
  const names = [...new Set([argument, node, target, to])].filter((name) => name !== undefined);
  if (names.length <= 1) return names[0];
  throw new AppError('INVALID_INPUT', {
    message: `more than one target node was specified: ${names.join(', ')}`,
    hint: 'Specify only one target node.',
  });
};

const migrateCommand: AddCommand = (run) =>
  taskVerb(
    'migrate',
    'Migrate a VM to another node or storage pool. A running VM is live-migrated if possible. Otherwise, the VM is shut down and started again after the migration.',
    [
      'quorate vm migrate web1 n2',
      'quorate vm migrate web1                      # choose the target node automatically',
      'quorate vm migrate web1 n2 --pool nas',
    ],
  )
    .alias('move')
    .argument('[node]', 'target node (default: the node with the smallest share of its memory allocated)')
    .option('--node <node>', 'target node, as an alternative to the argument (also --target or --to)')
    .addOption(new Option('--target <node>').hideHelp())
    .addOption(new Option('--to <node>').hideHelp())
    .option('--pool <pool>', "target storage pool for the VM's disks (default: the current pool)")
    .action(
      run((session, options: MigrateOptions, [name = '', node]) => {
        const { wait, pool } = options;
        const input = checkInput(MoveVmInputSchema, { name, node: targetNodeOf(options, node), pool }, 'vm migrate');
        return runTask(session, {
          wait,
          ask: (api, at) => api.vms.migrate.mutate(input, at),
          done: (task) => `Migrated VM ${name} to node ${task.node}${pool ? `, storage pool ${pool}` : ''}.`,
        });
      }),
    );

const deleteCommand: AddCommand = (run) =>
  taskVerb(
    'delete',
    "Delete a VM with its disks and snapshots. A running VM is powered off before it is deleted. The VM's backups are kept.",
    ['quorate vm delete web1', 'quorate vm delete web1 --yes'],
  )
    .option(...YES)
    .option('--force', 'same as --yes')
    .action(
      run(
        async (
          session,
          { wait, yes, force }: TaskOptions & { readonly yes?: boolean; readonly force?: boolean },
          [name = ''],
        ) => {
          await getVm(session, name, 'vm delete');
          const act = 'permanently delete this VM with its disks and snapshots';
          if (!yes && !force)
            await confirm(session, { word: name, doing: `deleting VM ${name}`, act, done: 'deleted' });
          await runTask(session, {
            wait,
            ask: (api, at) => api.vms.delete.mutate({ name, confirm: name }, at),
            done: () => `Deleted VM ${name}.`,
          });
        },
      ),
    );

/** `quorate vm …`. */
export const vmCommand = noun('vm', 'Manage virtual machines (VMs).', [
  listCommand,
  showCommand,
  createCommand,
  setCommand,
  deleteCommand,
  ...POWER_COMMANDS,
  consoleCommand,
  logsCommand,
  resizeCommand,
  migrateCommand,
  cloneCommand,
  vmSnapshotCommand,
  vmBackupCommand,
]);
