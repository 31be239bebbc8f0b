// Implements `quorate vm import`, which creates a VM from an export of VMware or VirtualBox.

import { NamedFileSchema } from '@quorate/core/api/files';
import {
  ExportedHardwareSchema,
  type ImportVmInput,
  ImportVmInputSchema,
  importFileName,
  suggestVmName,
  type VmImportPlan,
  VmImportPlanSchema,
} from '@quorate/core/api/vm-import';
import { VmTaskSchema } from '@quorate/core/api/vms';
import { isAppError } from '@quorate/core/errors/app-error';
import type { QuorateClient } from '../client';
import type { Session } from '../session';
import { formatBytes } from '../view/format';
import { formatKeyValues, sanitizeLine } from '../view/table';
import { type CommandFactory, defineCommand, parseWholeNumber, printResult, validateInput } from './command';
import { uploadContent } from './file';
import { openLocalOva } from './local-ova';
import { parseSettingOptions, type SettingOptions, withSettingOptions } from './vm-setting-options';
import { followTask, NO_WAIT_OPTION, parseSize, type TaskOptions } from './vm-task';

type ImportOptions = TaskOptions &
  SettingOptions &
  Pick<ImportVmInput, 'diskBus' | 'nicModel'> &
  Partial<Record<'name' | 'configuration' | 'sourceVm' | 'cpus' | 'memory' | 'node' | 'pool', string>> &
  Partial<Record<'keepMacs' | 'ha' | 'dryRun' | 'start', boolean>> & { readonly network?: readonly string[] };

/** Parses the values of `--network`. A source name can contain "=", but the name of a cluster network cannot. */
const parseNetworks = (values: readonly string[] = []) => {
  const entries = values.map((text) => {
    const separator = text.lastIndexOf('=');
    const target = text.slice(separator + 1);
    return { from: separator < 0 ? null : text.slice(0, separator), to: target === 'none' ? null : target };
  });
  return {
    network: entries.findLast(({ from }) => from === null)?.to,
    networkMap: entries.flatMap(({ from, to }) => (from === null ? [] : [{ from, to }])),
  };
};

const parseOptions = (name: string, options: ImportOptions): ImportVmInput => {
  const { configuration, sourceVm, diskBus, nicModel, cpus, memory, keepMacs, node, pool, ha, start } = options;
  const size = {
    cpus: cpus === undefined ? undefined : parseWholeNumber('--cpus', cpus),
    memoryBytes: memory === undefined ? undefined : parseSize('--memory', memory),
  };
  const upload = { file: importFileName(suggestVmName(name)), deleteFile: true };
  const parsed = { ...size, ...upload, ...parseSettingOptions(options), ...parseNetworks(options.network) };
  const input = { ...parsed, name, configuration, sourceVm, diskBus, nicModel, keepMacs, node, pool, ha, start };
  return ImportVmInputSchema.parse(validateInput(ImportVmInputSchema, input, 'vm import'));
};

const formatPlan = (plan: VmImportPlan): string => {
  const firmware = [plan.firmware?.toUpperCase(), plan.secureBoot && 'Secure Boot', plan.tpm && 'TPM 2.0'];
  const nics = plan.nics.map(({ from, network, mac }) => `${network} (was "${from}"${mac === null ? '' : `, ${mac}`})`);
  const summary = formatKeyValues([
    ['Name', plan.name],
    ['Node', plan.node],
    ['Size', `${plan.cpus} vCPU, ${formatBytes(plan.memoryBytes)} memory`],
    ['Firmware', firmware.filter(Boolean).join(', ')],
    ['Profile', plan.profile ?? null],
    [
      'Disks',
      plan.disks.map(({ sizeBytes }) => (sizeBytes === null ? 'unknown size' : formatBytes(sizeBytes))).join(', '),
    ],
    ['Storage pool', plan.pool],
    ['High availability', plan.ha ? 'enabled' : 'disabled'],
    ['NICs', sanitizeLine(nics.join(', ')) || 'none'],
  ]);
  const formatList = (title: string, entries: readonly string[]): string =>
    entries.length === 0 ? '' : `\n${title}:\n${entries.map((entry) => `- ${sanitizeLine(entry)}\n`).join('')}`;
  return summary + formatList('Not carried over', plan.omitted) + formatList('Notes', plan.notes);
};

const startImport = (client: QuorateClient, input: ImportVmInput) =>
  client
    .request(VmTaskSchema, (api, callOptions) => api.vms.import.mutate(input, callOptions))
    .catch(async (error: unknown) => {
      // Keep the upload unless the file itself is the problem, so that a corrected command does not upload it again.
      if (isAppError(error, 'OVA_INVALID'))
        await client
          .request(NamedFileSchema, (api, callOptions) => api.files.delete.mutate({ name: input.file }, callOptions))
          .catch(() => undefined);
      throw error;
    });

const importVm = async (session: Session, options: ImportOptions, path: string): Promise<void> => {
  const { ova, content } = await openLocalOva(path, options);
  const input = parseOptions(options.name ?? suggestVmName(ova.vm.name), options);
  const { file, deleteFile: _, ...request } = input;
  const client = await session.connect();
  // The cluster validates the request before the upload, so that the command does not fail after uploading gigabytes.
  const hardware = ExportedHardwareSchema.parse(ova.vm);
  const preview = await client.request(VmImportPlanSchema, (api, callOptions) =>
    api.vms.planImport.query({ ...request, hardware }, callOptions),
  );
  const plan = { ...preview, notes: [...ova.notes, ...preview.notes] };
  if (options.dryRun)
    return printResult(session, plan, () => `${formatPlan(plan)}\nThis was a dry run. No VM was created.\n`);
  if (!session.isJson) session.terminal.err(`uploading ${formatBytes(content.sizeBytes)}\n`);
  await uploadContent(session, client, { ...content, name: file });
  const task = await startImport(client, input);
  const result = { ...plan, ...task };
  if (!options.wait) {
    if (!session.isJson) session.terminal.err(formatPlan(result));
    return printResult(session, result, () => `${task.jobId}\n`);
  }
  await followTask(session, client, task.jobId);
  const state = input.start ? 'The VM is running.' : `Start the VM with "quorate vm start ${task.name}".`;
  printResult(
    session,
    result,
    () => `${formatPlan(result)}\nImported VM ${task.name} on node ${task.node}. ${state}\n`,
  );
};

export const vmImportCommand: CommandFactory = (run) =>
  withSettingOptions(
    defineCommand(
      'import',
      'Create a VM from an export of VMware or VirtualBox, and list what cannot be carried over. Settings default to those of the export. To resume an interrupted upload, run the same command again.',
      [
        'quorate vm import appliance.ova --dry-run',
        'quorate vm import appliance.ova --name erp --network "VM Network=lan" --start',
      ],
    )
      .argument('<file>', 'an .ova file, or an .ovf file with its disks next to it')
      .option('--name <name>', 'name of the new VM (default: derived from the name in the export)')
      .option(
        '--network <[source=]network>',
        'network for the NICs that were in the source network, or for all other NICs; "none" omits the NICs; can be repeated (default: the bridge network with the same bridge and VLAN, or "default")',
        (value, before: readonly string[] = []) => [...before, value],
      )
      .option('--no-keep-macs', 'give the NICs new MAC addresses')
      .option('--nic-model <model>', 'model of all NICs: virtio, e1000e, e1000 or vmxnet3 (default: as in the source)')
      .option('--disk-bus <bus>', 'bus of all disks: virtio, scsi or sata (default: as in the source)')
      .option('--source-vm <id>', 'ID or name of the VM to import from an export with several VMs')
      .option('--node <node>', 'node to create the VM on (default: chosen by the scheduler)')
      .option('--pool <pool>', 'storage pool for the disks (default: the default pool, or "local")')
      .option('--ha', 'enable high availability (default: enabled if the VM gets a shared default pool)')
      .option('--no-ha', 'import the VM without high availability, even into a shared default pool')
      .option('--configuration <id>', 'deployment option of the export (default: the option that the export prefers)')
      .option('--cpus <n>', 'number of vCPUs')
      .option('--memory <size>', 'amount of memory, such as 512M or 4G')
      .option('--dry-run', 'validate the import and show the result, without uploading or creating anything')
      .option('--start', 'start the VM after the import')
      .option(...NO_WAIT_OPTION),
  ).action(run((session, options: ImportOptions, [file = '']) => importVm(session, options, file)));
