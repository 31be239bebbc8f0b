// Implements `quorate vm disk`, which adds, detaches, attaches, changes and deletes the disks of a VM.

import {
  AddVmDiskInputSchema,
  DeleteVmDiskInputSchema,
  EditVmDiskInputSchema,
  VmDiskInputSchema,
} from '@quorate/core/api/vm-disks';
import { type Vm, vmKind } from '@quorate/core/api/vms';
import { describeDiskState, listVmDisks } from '@quorate/core/descriptions/vm-disks';
import { AppError } from '@quorate/core/errors/app-error';
import { DiskBusSchema, SectorFormatSchema, type VmDisk } from '@quorate/core/vms/vm';
import { type Command, Option } from 'commander';
import type { CommandFactory } from '../usage/command-factory';
import { formatVmDisks } from '../view/vm-disks';
import { confirm, defineCommand, defineCommandGroup, parseWholeNumber, printResult, validateInput } from './command';
import { getResource } from './resource-requests';
import { defineVmChangeCommand, runChange } from './vm-change';
import { defineVmTaskCommand, parseSize, runTask, type TaskOptions, VM_ARGUMENT, YES_OPTION } from './vm-task';

type DiskOptions = TaskOptions & { readonly backup?: boolean } & Pick<
    VmDisk,
    'bus' | 'sectorFormat' | 'wwn' | 'serial'
  > &
  Partial<Record<'bandwidth' | 'iops' | 'image' | 'pool', string>>;

const DISK_ARGUMENT = ['<disk>', 'slot of the disk, as shown by "quorate vm disk list"'] as const;

const withDiskOptions = (command: Command): Command =>
  command
    .addOption(new Option('--bus <bus>', 'bus of the disk').choices(DiskBusSchema.options))
    .addOption(
      new Option('--sector-format <format>', 'sector sizes; a change to or from 4kn hides existing partitions').choices(
        SectorFormatSchema.options,
      ),
    )
    .option('--wwn <hex>', 'World Wide Name of a SCSI or SATA disk, as 16 hexadecimal digits, or "none"')
    .option('--serial <text>', 'serial number that the guest sees: up to 36 characters for SCSI, and otherwise 20')
    .option('--bandwidth <size>', 'limit for the bytes read and written per second, such as 100M, or "none"')
    .option('--iops <n>', 'limit for the read and write operations per second, or "none"')
    .option('--backup', 'include the disk in VM backups (default for a new disk)')
    .option('--no-backup', 'exclude the disk from VM backups');

/** Returns undefined if the option is missing, and null for "none". */
const parseLimit = (text: string | undefined, parse: (text: string) => number): number | null | undefined => {
  if (text === undefined) return undefined;
  return text === 'none' ? null : parse(text);
};

const parseWwn = ({ wwn }: DiskOptions) => (wwn === 'none' ? null : wwn);

const parseLimits = ({ bandwidth, iops }: DiskOptions) => ({
  bytesPerSecond: parseLimit(bandwidth, (text) => parseSize('--bandwidth', text)),
  iops: parseLimit(iops, (text) => parseWholeNumber('--iops', text)),
});

/** Describes the disk that a command has changed, and what is left to do if the running guest lacks the change. */
const describeResult = (vm: Vm, slot: number): string => {
  const disk = listVmDisks(vm).find((entry) => entry.slot === slot);
  const name = vm.metadata.fullName;
  const subject = `Disk ${slot} of VM ${name}`;
  if (disk === undefined) return `${subject} no longer exists.`;
  const reboot = `run "quorate vm reboot ${name}"`;
  if (disk.isPending && disk.bus === 'sata')
    return `${subject} is a SATA disk, which cannot be hot-plugged. To apply the change, ${reboot}.`;
  if (disk.isPending) return `${subject}: ${describeDiskState(disk)}. To apply the change now, ${reboot}.`;
  if (disk.isAttached) return `${subject} is attached with the serial number ${disk.serial}.`;
  return `${subject} is detached. Its data is kept until you run "quorate vm disk delete ${name} ${slot}".`;
};

const listCommand: CommandFactory = (run) =>
  defineCommand('list', 'List the attached and unused disks of a VM.', ['quorate vm disk list web1'])
    .argument(...VM_ARGUMENT)
    .action(
      run(async (session, _options, [name = '']) => {
        const vm = await getResource(session, vmKind, name);
        printResult(session, { disks: listVmDisks(vm) }, () => formatVmDisks(vm, session.terminal));
      }),
    );

const createCommand: CommandFactory = (run) =>
  withDiskOptions(
    defineVmTaskCommand('create', 'Create a disk and attach it to a running or stopped VM.', [
      'quorate vm disk create web1 100G',
      'quorate vm disk create web1 100G --pool nas --bandwidth 200M --iops 5000',
    ]),
  )
    .alias('add')
    .argument('[size]', 'size of the disk, such as 100G (default: the size of the image, or 1G)')
    .option('--image <image>', 'disk image to create the disk from (default: an empty disk)')
    .option('--pool <pool>', "storage pool for the disk (default: the pool of the VM's first disk)")
    .action(
      run(async (session, options: DiskOptions, [name = '', size]) => {
        const { image, pool, bus, sectorFormat, serial, wait } = options;
        const { bytesPerSecond, iops } = parseLimits(options);
        const sizeBytes = size === undefined ? undefined : parseSize('disk size', size);
        const limits = { bytesPerSecond: bytesPerSecond ?? undefined, iops: iops ?? undefined };
        const request = {
          name,
          sizeBytes,
          image,
          pool,
          bus,
          sectorFormat,
          wwn: parseWwn(options) ?? undefined,
          serial,
          limits,
          backup: options.backup,
        };
        const input = validateInput(AddVmDiskInputSchema, request, 'vm disk create');
        const oldSlots = listVmDisks(await getResource(session, vmKind, name)).map(({ slot }) => slot);
        await runTask(session, {
          wait,
          request: (api, callOptions) => api.vms.addDisk.mutate(input, callOptions),
          formatSuccess: async () => {
            const vm = await getResource(session, vmKind, name);
            const added = listVmDisks(vm).find(({ slot }) => !oldSlots.includes(slot));
            return added === undefined ? `Created a disk for VM ${name}.` : describeResult(vm, added.slot);
          },
        });
      }),
    );

const attachmentCommand =
  (verb: 'attach' | 'detach', description: string): CommandFactory =>
  (run) =>
    defineVmChangeCommand(verb, description, [`quorate vm disk ${verb} web1 1`])
      .argument(...DISK_ARGUMENT)
      .action(
        run((session, { wait }: TaskOptions, [name = '', slot = '']) => {
          const disk = parseWholeNumber('disk', slot);
          const input = validateInput(VmDiskInputSchema, { name, disk }, `vm disk ${verb}`);
          return runChange(session, {
            wait,
            request: (api, callOptions) => api.vms[`${verb}Disk`].mutate(input, callOptions),
            formatSuccess: async () => describeResult(await getResource(session, vmKind, name), disk),
          });
        }),
      );

const setCommand: CommandFactory = (run) =>
  withDiskOptions(
    defineVmChangeCommand(
      'set',
      'Change the settings of a disk. A new bus or serial number applies at the next start.',
      [
        'quorate vm disk set web1 1 --bandwidth 100M --iops none',
        'quorate vm disk set web1 0 --bus virtio',
        'quorate vm disk set web1 2 --no-backup',
      ],
    ),
  )
    .argument(...DISK_ARGUMENT)
    .action(
      run((session, options: DiskOptions, [name = '', slot = '']) => {
        const changes = {
          bus: options.bus,
          sectorFormat: options.sectorFormat,
          wwn: parseWwn(options),
          serial: options.serial,
          ...parseLimits(options),
          backup: options.backup,
        };
        if (Object.values(changes).every((value) => value === undefined))
          throw new AppError('INVALID_INPUT', {
            message: 'no changes were specified',
            hint: 'Specify --bandwidth, --iops, --backup, --no-backup, --bus, --sector-format, --wwn or --serial.',
          });
        const request = { name, disk: parseWholeNumber('disk', slot), ...changes };
        const input = validateInput(EditVmDiskInputSchema, request, 'vm disk set');
        const note = [
          options.bus && 'bus',
          options.sectorFormat && 'sector format',
          options.wwn && 'WWN',
          options.serial && 'serial number',
        ]
          .map((field) => (field ? ` The new ${field} applies at the next start.` : ''))
          .join('');
        return runChange(session, {
          wait: options.wait,
          request: (api, callOptions) => api.vms.editDisk.mutate(input, callOptions),
          formatSuccess: () => `Updated disk ${input.disk} of VM ${name}.${note}`,
        });
      }),
    );

const deleteCommand: CommandFactory = (run) =>
  defineVmTaskCommand('delete', 'Delete an unused disk and all of its data. Detach the disk first.', [
    'quorate vm disk delete web1 1',
  ])
    .argument(...DISK_ARGUMENT)
    .option(...YES_OPTION)
    .action(
      run(async (session, { wait, yes }: TaskOptions & { readonly yes?: boolean }, [name = '', slot = '']) => {
        const disk = parseWholeNumber('disk', slot);
        const input = validateInput(DeleteVmDiskInputSchema, { name, disk, confirm: name }, 'vm disk delete');
        if (!yes) {
          input.expectedId = (await getResource(session, vmKind, name)).metadata.id;
          await confirm(session, {
            expected: name,
            operation: `deleting disk ${disk} of VM ${name}`,
            action: `destroy all data on disk ${disk} of this VM`,
            pastParticiple: 'deleted',
          });
        }
        await runTask(session, {
          wait,
          request: (api, callOptions) => api.vms.deleteDisk.mutate(input, callOptions),
          formatSuccess: () => `Deleted disk ${disk} of VM ${name}.`,
        });
      }),
    );

export const vmDiskCommand = defineCommandGroup('disk', 'Manage the disks of a VM.', [
  listCommand,
  createCommand,
  setCommand,
  attachmentCommand('detach', 'Detach a disk. The VM keeps it as an unused disk. Unmount it in the guest first.'),
  attachmentCommand('attach', 'Attach an unused disk again, with the same slot and serial number.'),
  deleteCommand,
]);
