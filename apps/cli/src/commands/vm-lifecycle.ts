// Implements `quorate vm resize`, `clone` and `delete`.

import { CloneVmInputSchema, ResizeVmInputSchema, vmKind } from '@quorate/core/api/vms';
import { listVmDisks } from '@quorate/core/descriptions/vm-disks';
import { formatBytes } from '@quorate/core/text/format';
import { MIB } from '@quorate/core/units';
import { Option } from 'commander';
import * as z from 'zod';
import type { CommandFactory } from '../usage/command-factory';
import { confirm, parseWholeNumber, validateInput } from './command';
import { getResource } from './resource-requests';
import { requirePossible } from './vm-plan';
import { forEachVm } from './vm-selection';
import { defineVmTaskCommand, parseSize, runTask, type TaskOptions, YES_OPTION } from './vm-task';

export const resizeCommand: CommandFactory = (run) =>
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

export const cloneCommand: CommandFactory = (run) =>
  defineVmTaskCommand(
    'clone',
    'Clone a running or stopped VM. The clone gets new MAC and IP addresses. It is isolated from other VMs and the outside until you run "quorate vm set NAME --no-isolated".',
    ['quorate vm clone web1 web2 --start', 'quorate vm clone web1 web2 --start --no-isolated'],
  )
    .argument('<new-name>', 'name of the clone')
    .option('--start', 'start the clone')
    .option('--no-isolated', 'let the clone open connections, and join the load balancers that select it')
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
    .addOption(new Option('--force', 'same as --yes').implies({ yes: true }))
    .action(
      run(async (session, { wait, yes }: TaskOptions & { readonly yes?: boolean }, [name = '']) => {
        const { metadata } = await getResource(session, vmKind, name);
        if (!yes) {
          await requirePossible(session, name, { type: 'delete' });
          await confirm(session, {
            expected: name,
            operation: `deleting VM ${name}`,
            action: 'permanently delete this VM with its disks and snapshots',
            pastParticiple: 'deleted',
          });
        }
        await runTask(session, {
          wait,
          request: (api, callOptions) =>
            api.vms.delete.mutate({ name, confirm: name, expectedId: metadata.id }, callOptions),
          formatSuccess: () => `Deleted VM ${name}.`,
        });
      }),
    );

export const vmDeleteCommand = forEachVm(deleteCommand, { isDeletion: true });
