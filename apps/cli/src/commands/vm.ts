// Implements `quorate vm`. This file defines the `list`, `resize`, `clone` and `delete` subcommands,
// and imports the others from the vm-*.ts files.

import {
  CloneVmInputSchema,
  type ListVmsInput,
  ListVmsOutputSchema,
  ResizeVmInputSchema,
  VmSortSchema,
  VmStateFilterSchema,
  vmKind,
} from '@quorate/core/api/vms';
import { listVmDisks } from '@quorate/core/descriptions/vm-disks';
import { requireUnprotected } from '@quorate/core/vms/deletion-protection';
import { Option } from 'commander';
import * as z from 'zod';
import type { CommandFactory } from '../usage/command-factory';
import { withForms } from '../usage/forms';
import { formatBytes } from '../view/format';
import { formatSelected } from '../view/labels';
import { formatVm, formatVms } from '../view/vms';
import { confirm, defineCommand, parseWholeNumber, validateInput } from './command';
import { vmHistoryCommand } from './history';
import { countLabeledVms, SELECTOR_OPTION, type SelectorOptions, vmLabelCommand } from './labels';
import type { LocalOption } from './local-read';
import { type ListOptions, printPages, withPagingAndSearch } from './paging';
import { vmExplainCommand } from './placement';
import { portForwardCommand } from './port-forward';
import { defineResourceCommand } from './resource-commands';
import { getResource } from './resource-requests';
import { vmActivityCommand } from './vm-activity';
import { vmWaitCommand } from './vm-change';
import { vmCloudInitCommand } from './vm-cloud-init';
import { vmCreateCommand, vmSetCommand } from './vm-config';
import { consoleCommand, logsCommand } from './vm-console';
import { vmDiskCommand } from './vm-disk';
import { vmConfirmImportCommand, vmImportCommand } from './vm-import';
import { waitForRestoreCommand } from './vm-instant-restore';
import { LOCAL_AGENT_OPTION, listLocalVms, usesLocalAgent } from './vm-local';
import { vmMigrateCommand } from './vm-migrate';
import { vmMoveCommand, vmRenameCommand } from './vm-move';
import { vmNicCommand } from './vm-nic';
import { POWER_COMMANDS } from './vm-power';
import { vmProtectCommand } from './vm-protect';
import { forEachVm, ONE_NAME_OR_SELECTOR } from './vm-selection';
import { vmSnapshotCommand } from './vm-snapshot';
import { defineVmTaskCommand, parseSize, runTask, type TaskOptions, YES_OPTION } from './vm-task';
import { listUnmanagedCommand, vmUnmanagedCommand } from './vm-unmanaged';

type ListVmsOptions = ListOptions & SelectorOptions & Pick<ListVmsInput, 'node' | 'state' | 'sort' | 'descending'>;

const MIB = 2 ** 20;

const listCommand: CommandFactory = (run) =>
  withPagingAndSearch(
    'name, host, image, storage pool, network and IP address',
    defineCommand('list', 'List VMs.', [
      'quorate vm list',
      'quorate vm list -o wide',
      'quorate vm list -l app=web',
      'quorate vm list --state crashed',
      'quorate vm list --sort memory --descending',
      'quorate vm list --node n1 --watch',
    ]),
  )
    .option('--node <node>', 'show only the VMs on this host')
    .addOption(new Option('--state <state>', 'show only the VMs in this state').choices(VmStateFilterSchema.options))
    .addOption(new Option('--sort <field>', 'sort by this field instead of the name').choices(VmSortSchema.options))
    .option('--descending', 'reverse the order')
    .option(...SELECTOR_OPTION)
    .option(...LOCAL_AGENT_OPTION)
    .action(
      run(
        async (
          session,
          { node, state, selector, sort, descending, local, ...options }: ListVmsOptions & LocalOption,
        ) => {
          // A watch waits for the cluster.
          const needsCluster = [
            node,
            state,
            selector,
            sort,
            descending,
            options.search,
            options.cursor,
            options.watch,
          ].some(Boolean);
          if ((local || !options.watch) && (await usesLocalAgent(session, 'vm list', { local, needsCluster })))
            return listLocalVms(session);
          const filter = { node, state, sort: sort ?? (descending ? ('name' as const) : undefined), descending };
          const client = await session.connect();
          await printPages(session, options, {
            read: (page) =>
              client.request(ListVmsOutputSchema, (api, callOptions) =>
                api.vms.list.query({ ...page, ...filter, selector }, callOptions),
              ),
            merge: (previous, next) => ({ ...next, items: [...previous.items, ...next.items] }),
            view: (page) => formatSelected(formatVms(page, session.terminal, filter), page.items.length, selector),
          });
        },
      ),
    );

const resizeCommand: CommandFactory = (run) =>
  defineVmTaskCommand(
    'resize',
    'Enlarge a disk of a running or stopped VM. Afterward, extend the partitions and file systems in the guest. Disks cannot be shrunk.',
    ['quorate vm resize web1 40G', 'quorate vm resize web1 +10G'],
  )
    .argument('<size>', 'new size of the disk, such as 40G, or the amount to add, such as +10G')
    .option('--disk <n>', 'slot of the disk, as shown by "quorate vm disk list"', '0')
    .action(
      run(async (session, options: TaskOptions & { readonly disk: string }, [name = '', size = '']) => {
        const disk = parseWholeNumber('--disk', options.disk);
        const amount = parseSize('disk size', size.replace(/^\+/, ''));
        // The API takes the final size, so a retried request cannot add the amount twice.
        const currentBytes = size.startsWith('+')
          ? (listVmDisks(await getResource(session, vmKind, name)).find(({ slot }) => slot === disk)?.sizeBytes ?? 0)
          : 0;
        const sizeBytes = Math.ceil(currentBytes / MIB) * MIB + amount;
        const input = validateInput(ResizeVmInputSchema, { name, disk, sizeBytes }, 'vm resize');
        const formatSuccess = () => `Resized disk ${disk} of VM ${name} to ${formatBytes(sizeBytes)}.`;
        await runTask(session, {
          wait: options.wait,
          request: (api, callOptions) => api.vms.resize.mutate(input, callOptions),
          formatSuccess,
        });
      }),
    );

type CloneOptions = TaskOptions & { readonly start?: boolean; readonly isolated: boolean };

const cloneCommand: CommandFactory = (run) =>
  defineVmTaskCommand(
    'clone',
    'Clone a running or stopped VM. The clone gets new MAC and IP addresses. It is isolated, so it receives no traffic from load balancers or bridge networks.',
    ['quorate vm clone web1 web2 --start', 'quorate vm clone web1 web2 --start --no-isolated'],
  )
    .argument('<new-name>', 'name of the clone')
    .option('--start', 'start the clone')
    .option('--no-isolated', 'let the clone join the load balancers that select it, and connect it to bridge networks')
    .action(
      run((session, { wait, start, isolated }: CloneOptions, [name = '', cloneName = '']) => {
        // The API calls this field `as`, so it is validated first under the name of the argument.
        validateInput(z.object({ 'new-name': CloneVmInputSchema.shape.as }), { 'new-name': cloneName }, 'vm clone');
        const input = validateInput(CloneVmInputSchema, { name, as: cloneName, start, isolated }, 'vm clone');
        return runTask(session, {
          wait,
          request: (api, callOptions) => api.vms.clone.mutate(input, callOptions),
          formatSuccess: ({ node }) => `Cloned VM ${name} to ${cloneName} on host ${node}.`,
        });
      }),
    );

const deleteCommand: CommandFactory = (run) =>
  defineVmTaskCommand(
    'delete',
    "Delete a VM with its disks and snapshots. A running VM is powered off before it is deleted. The VM's backups are kept.",
    ['quorate vm delete web1', 'quorate vm delete web1 --yes'],
  )
    .option(...YES_OPTION)
    .option('--force', 'same as --yes')
    .action(
      run(
        async (
          session,
          { wait, yes, force }: TaskOptions & { readonly yes?: boolean; readonly force?: boolean },
          [name = ''],
        ) => {
          const { metadata, spec } = await getResource(session, vmKind, name);
          requireUnprotected({ ...spec, name: metadata.fullName }, 'delete');
          const action = 'permanently delete this VM with its disks and snapshots';
          if (!yes && !force)
            await confirm(session, {
              expected: name,
              operation: `deleting VM ${name}`,
              action,
              pastParticiple: 'deleted',
            });
          await runTask(session, {
            wait,
            request: (api, callOptions) =>
              api.vms.delete.mutate({ name, confirm: name, expectedId: metadata.id }, callOptions),
            formatSuccess: () => `Deleted VM ${name}.`,
          });
        },
      ),
    );

export const vmCommand = defineResourceCommand(vmKind, {
  description: 'Manage virtual machines (VMs).',
  formatDetails: (vm, { terminal }) => formatVm(vm, terminal.now()),
  show: {
    description: 'Show the state and configuration of a VM.',
    examples: [
      'quorate vm show web1',
      'quorate vm show web1 -o yaml',
      'quorate vm show web1 -o json | jq -r .status.state',
    ],
  },
  subcommands: ({ show }) => [
    withForms(listCommand, [listUnmanagedCommand]),
    withForms(show, [vmActivityCommand, vmHistoryCommand, vmExplainCommand]),
    vmCreateCommand,
    withForms(vmImportCommand, [vmConfirmImportCommand]),
    forEachVm(vmSetCommand),
    vmCloudInitCommand,
    // A name can neither contain "=" nor end with "-".
    forEachVm(vmLabelCommand, { countNames: countLabeledVms }),
    forEachVm(deleteCommand, { isDeletion: true }),
    ...POWER_COMMANDS,
    withForms(forEachVm(vmWaitCommand), [waitForRestoreCommand]),
    consoleCommand,
    logsCommand,
    portForwardCommand,
    resizeCommand,
    vmProtectCommand,
    forEachVm(vmMigrateCommand, { ...ONE_NAME_OR_SELECTOR, isSequential: true }),
    cloneCommand,
    vmRenameCommand,
    vmMoveCommand,
    vmDiskCommand,
    vmNicCommand,
    vmSnapshotCommand,
    vmUnmanagedCommand,
  ],
});
