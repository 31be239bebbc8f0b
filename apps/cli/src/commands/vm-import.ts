// Implements `quorate vm import`, which creates a VM from Proxmox VE, libvirt or an OVA file, and `vm import --confirm`.

import { createHash } from 'node:crypto';
import {
  type ImportVmInput,
  ImportVmInputSchema,
  OptionalImportStatusSchema,
  suggestVmName,
  type VmImportPlan,
  VmImportPlanSchema,
} from '@quorate/core/api/vm-import';
import { NamedVmSchema, type Vm, type VmTask, VmTaskSchema, vmKind } from '@quorate/core/api/vms';
import { AppError } from '@quorate/core/errors/app-error';
import { toBytes } from '@quorate/core/resources/size';
import { formatBytes } from '@quorate/core/text/format';
import { describeImportResult } from '@quorate/core/vms/import-confirmation';
import { DiskBusSchema, FullNameSchema, NicModelSchema } from '@quorate/core/vms/vm';
import { DecompressedStartSchema } from '@quorate/core/vms/vm-import-calls';
import { pickVmSettings } from '@quorate/core/vms/vm-settings';
import { sanitizeLine } from '@quorate/kit/terminal/sanitize-line';
import { Option } from 'commander';
import type { QuorateClient } from '../client';
import { openSource } from '../import-sources/open-source';
import type { Source } from '../import-sources/source';
import type { Session } from '../session';
import type { CommandFactory } from '../usage/command-factory';
import { createProgressDisplay } from '../view/progress';
import { formatImportPlan } from '../view/vm-import';
import { confirm, defineCommand, parseWholeNumber, printResult, validateInput } from './command';
import { uploadSource } from './import-upload';
import { getResource } from './resource-requests';
import { defineVmChangeCommand, runChange } from './vm-change';
import { parseSettingOptions, type SettingOptions, withSettingOptions } from './vm-setting-options';
import { followTask, parseSize, type TaskOptions } from './vm-task';

type ImportOptions = TaskOptions &
  SettingOptions &
  Pick<ImportVmInput, 'diskBus' | 'nicModel'> &
  Partial<Record<'name' | 'configuration' | 'vm' | 'cpus' | 'memory' | 'node' | 'pool', string>> &
  Partial<Record<'keepMacs' | 'ha' | 'dryRun' | 'start' | 'sourceIsOff' | 'bootTest' | 'yes', boolean>> &
  Partial<Record<'network' | 'path', readonly string[]>>;

/** A resumed import has no preview. */
type ImportTask = VmTask & Partial<VmImportPlan>;
type Request = { readonly input: ImportVmInput; readonly source: Source; readonly options: ImportOptions };

const collect = (value: string, before: readonly string[] = []) => [...before, value];

/** Parses a value of `--network`. A source name can contain "=", but the name of a cluster network cannot. */
const parseNetwork = (text: string) => {
  const separator = text.lastIndexOf('=');
  const target = text.slice(separator + 1);
  if (!FullNameSchema.safeParse(target).success)
    throw new AppError('INVALID_INPUT', {
      message: `invalid --network ${JSON.stringify(text)}`,
      hint: 'Use NETWORK or SOURCE=NETWORK, such as --network vmbr0=lan. A tagged NIC keeps its VLAN. To set other options of a NIC, run "quorate vm nic set" after the import.',
    });
  return { text, from: separator < 0 ? null : text.slice(0, separator), to: target === 'none' ? null : target };
};

const parseNetworks = (values: readonly string[] = []) => {
  const entries = values.map(parseNetwork);
  for (const entry of entries) {
    const other = entries.find(({ from, to }) => from === entry.from && to !== entry.to);
    if (other !== undefined)
      throw new AppError('INVALID_INPUT', {
        message: `--network ${JSON.stringify(entry.text)} and --network ${JSON.stringify(other.text)} apply to the same NICs`,
        hint: 'Specify one network for each source, such as --network vmbr0=lan --network vmbr1=storage.',
      });
  }
  return {
    network: entries.findLast(({ from }) => from === null)?.to,
    networkMap: entries.flatMap(({ from, to }) => (from === null ? [] : [{ from, to }])),
  };
};

const parsePaths = (values: readonly string[] = []): Map<string, string> =>
  new Map(
    values.map((text) => {
      const [, id, path] = /^([^=]+)=(.+)$/s.exec(text) ?? [];
      if (id !== undefined && path !== undefined) return [id, path];
      throw new AppError('INVALID_INPUT', {
        message: `invalid --path ${JSON.stringify(text)}`,
        hint: 'Use the name of a disk and a file, such as --path vda=/tmp/disk.qcow2.',
      });
    }),
  );

const buildRequest = ({ hardware, parts, version }: Source, options: ImportOptions): ImportVmInput => {
  const { name = suggestVmName(hardware.name), cpus, memory, keepMacs, diskBus, nicModel, node, pool, ha } = options;
  const { start, sourceIsOff, bootTest } = options;
  const input = {
    ...parseSettingOptions(options),
    ...parseNetworks(options.network),
    ...{ name, keepMacs, diskBus, nicModel, node, pool, ha, start, sourceIsOff, bootTest, hardware },
    cpus: cpus === undefined ? undefined : parseWholeNumber('--cpus', cpus),
    memoryBytes: memory === undefined ? undefined : parseSize('--memory', memory),
    parts: parts.map(({ read: _, ...part }) => part),
  };
  // The allocated size of a file can change without a change of its content.
  const identity = JSON.stringify([version, { ...input, parts: undefined }]);
  const resumeKey = version === null ? undefined : createHash('sha256').update(identity).digest('hex');
  return ImportVmInputSchema.parse(validateInput(ImportVmInputSchema, { ...input, resumeKey }, 'vm import'));
};

/** Returns the import that an earlier run of the same command has started, or null. */
const findResumable = async (client: QuorateClient, { name, resumeKey }: ImportVmInput) => {
  const status = await client.request(OptionalImportStatusSchema, (api, callOptions) =>
    api.vms.importStatus.query({ name }, callOptions),
  );
  if (status === null || status.resumeKey === resumeKey) return status;
  throw new AppError('CONFLICT', {
    message: `VM ${status.name} is already being imported, from another source or with other options`,
    hint: `If that import was abandoned, cancel it with "quorate job cancel ${status.jobId}", and retry. Otherwise, choose another name with --name.`,
  });
};

const formatNamedFiles = ({ namedFiles }: Source): string =>
  namedFiles.length === 0
    ? ''
    : `\nFiles on this computer that the XML names:\n${namedFiles.map((file) => `- ${sanitizeLine(file)}\n`).join('')}`;

/** Shows the preview, and starts the job. Returns null after a dry run. */
const previewAndStart = async (session: Session, client: QuorateClient, request: Request) => {
  const { input, source, options } = request;
  const { resumeKey: _, ...description } = input;
  const plan = await client.request(VmImportPlanSchema, (api, callOptions) =>
    api.vms.planImport.query(description, callOptions),
  );
  const preview = `${formatImportPlan(plan)}${formatNamedFiles(source)}`;
  if (options.dryRun) {
    const result = { ...plan, localFiles: source.namedFiles };
    printResult(session, result, () => `${preview}\nThis was a dry run. No VM was created.\n`);
    return null;
  }
  // The XML can come from anyone, and can name any file that this user may read.
  const needsApproval = source.namedFiles.length > 0 && !options.yes;
  if (!session.isJson || (needsApproval && session.terminal.isInteractive)) session.terminal.err(`${preview}\n`);
  if (needsApproval)
    await confirm(session, {
      expected: 'yes',
      operation: 'uploading the files that the XML names',
      action: 'upload these files',
      pastParticiple: 'imported',
    });
  const task = await client.request(VmTaskSchema, (api, callOptions) => api.vms.import.mutate(input, callOptions));
  return { ...plan, ...task };
};

const formatOutcome = ({ metadata: { fullName: name }, status }: Vm, isStarted: boolean): string => {
  const sizes = status.disks.map(({ sizeBytes }) => formatBytes(sizeBytes)).join(', ');
  const start = `Start the VM with "quorate vm start ${name}".`;
  const confirmation = `The VM stays stopped. Shut down its source, disable the source's automatic start and HA, and then run "quorate vm import --confirm ${name}".`;
  const afterSuccess = status.imported?.isSourceOff ? start : confirmation;
  const next = status.imported?.bootTest?.outcome === 'failed' ? 'The VM stays stopped.' : afterSuccess;
  return [
    `Imported VM ${name} on host ${status.node}. Disks: ${sizes}.`,
    sanitizeLine(describeImportResult(status.imported ?? {})),
    `${isStarted ? 'The VM was started.' : next}\n`,
  ].join('\n');
};

/** Omits the VM of the preview, because the content of the source can change it. */
const describeTask = ({ name, node, jobId, warnings, omitted, notes }: ImportTask) => ({
  name,
  node,
  jobId,
  warnings,
  omitted,
  notes,
});

/** Describes the VM that was created, with the fields of the preview. */
const describeResult = (task: ImportTask, { metadata, spec, status }: Vm) => ({
  ...describeTask(task),
  ...pickVmSettings(spec),
  ...status.imported,
  node: status.node,
  pool: status.disks[0]?.pool,
  ha: spec.ha,
  cpus: spec.cpus,
  memoryBytes: toBytes(spec.memory),
  disks: status.disks.map(({ sizeBytes, bus, sectorFormat, wwn, serial = null }, index) => ({
    from: task.disks?.[index]?.from,
    sizeBytes,
    bus,
    sectorFormat,
    wwn,
    serial,
  })),
  nics: status.nics.map(({ network, mac, model, linkDown, trunks }, index) => ({
    from: task.nics?.[index]?.from,
    network,
    mac,
    model,
    linkDown,
    trunks,
    vlan: spec.nics[index]?.vlan ?? null,
  })),
  labels: metadata.labels,
  notes: [...(task.notes ?? []), ...(status.imported?.notes ?? [])],
});

const bootTestError = ({ name, jobId }: VmTask): AppError =>
  new AppError('IMPORT_BOOT_TEST_FAILED', {
    message: `VM ${name} was imported and exists, but failed its boot test`,
    hint: `Keep the source. Read the guest's output with "quorate job logs ${jobId}". Then change the VM with "quorate vm set ${name}", or delete it with "quorate vm delete ${name}" and import it with another --firmware or --disk-bus.`,
    data: { name, jobId },
  });

/**
 * Ends a command that has uploaded data with `--no-wait`. The job verifies the data, so the command's success does not
 * show that the data is intact. The notice goes to standard error in every output format.
 */
const printUnverifiedUpload = (session: Session, task: Pick<VmTask, 'jobId'>): void => {
  session.terminal.err(
    `The upload is complete, but its verification is still pending. For the result, run "quorate job wait ${task.jobId}".\n`,
  );
  printResult(session, task, () => `${task.jobId}\n`);
};

const importSource = async (session: Session, client: QuorateClient, request: Request): Promise<void> => {
  const { input, source, options } = request;
  const resumed = options.dryRun ? null : await findResumable(client, input);
  if (resumed !== null && !session.isJson) session.terminal.err(`resuming the import of VM ${resumed.name}\n`);
  const task: ImportTask | null = resumed
    ? VmTaskSchema.parse(resumed)
    : await previewAndStart(session, client, request);
  if (task === null) return;
  const display = createProgressDisplay(session.terminal);
  await uploadSource(session, client, { router: 'vms', task, source, display });
  if (!options.wait) return printUnverifiedUpload(session, describeTask(task));
  await followTask(session, client, { jobId: task.jobId, display });
  const vm = await getResource(session, vmKind, task.name);
  printResult(session, describeResult(task, vm), () => formatOutcome(vm, input.start));
  if (vm.status.imported?.bootTest?.outcome === 'failed') throw bootTestError(task);
};

const importVm = async (session: Session, options: ImportOptions, path: string): Promise<void> => {
  const client = await session.connect();
  const decompress = async (start: Uint8Array) => {
    const input = { content: Buffer.from(start).toString('base64') };
    const { content } = await client.request(DecompressedStartSchema, (api, callOptions) =>
      api.vms.decompressImport.query(input, callOptions),
    );
    return Buffer.from(content, 'base64');
  };
  const finished = new AbortController();
  try {
    const source = await openSource(path, {
      configuration: options.configuration,
      sourceVm: options.vm,
      paths: parsePaths(options.path),
      decompress,
      openInput: session.terminal.openInput,
      signal: AbortSignal.any([session.signal, finished.signal]),
    });
    await importSource(session, client, { input: buildRequest(source, options), source, options });
  } finally {
    finished.abort();
  }
};

export const vmImportCommand: CommandFactory = (run) =>
  withSettingOptions(
    defineCommand(
      'import',
      'Create a VM from a Proxmox VE backup, a libvirt domain, or an export of VMware or VirtualBox, and list what is not carried over. Settings default to those of the source. The VM stays stopped until you confirm that its source is off. To resume an interrupted upload, run the same command again.',
      [
        'quorate vm import appliance.ova --dry-run',
        'quorate vm import vzdump-qemu-100.vma.zst --network vmbr0=lan --source-is-off --start',
        'quorate vm import web.xml --path vda=/tmp/web.qcow2',
      ],
    )
      .argument(
        '<source>',
        'a plain or compressed .vma file, "-" for one on standard input, the XML of a domain, an .ova file, or an .ovf file',
      )
      .option('--name <name>', 'name of the new VM (default: derived from the name in the source)')
      .option(
        '--network <[source=]network>',
        'network for the NICs on a bridge or network of the source, such as vmbr0 or vmbr0.20, or for all other NICs; "none" omits the NICs; can be repeated (default: the network with the same bridge, or "default")',
        collect,
      )
      .option('--keep-macs', 'keep the MAC addresses of the source (default)')
      .option('--no-keep-macs', 'give the NICs new MAC addresses')
      .addOption(
        new Option('--disk-bus <bus>', 'bus of all disks (default: as in the source)').choices(DiskBusSchema.options),
      )
      .addOption(
        new Option('--nic-model <model>', 'model of all NICs (default: as in the source)').choices(
          NicModelSchema.options,
        ),
      )
      .option('--node <node>', 'host to create the VM on (default: chosen by the scheduler)')
      .option('--pool <pool>', 'storage pool for the disks (default: the default pool, or "local")')
      .option('--ha', 'enable high availability (default: enabled if the VM gets a shared default pool)')
      .option('--no-ha', 'import the VM without high availability, even into a shared default pool')
      .option('--vm <name>', 'the VM to import from an OVA file with several VMs')
      .option('--configuration <id>', 'deployment option of an OVA file (default: the option that the file prefers)')
      .option(
        '--path <disk=file>',
        'read a disk, "nvram" or "tpm" of a libvirt domain from this file; "none" omits NVRAM or TPM state; can be repeated',
        collect,
      )
      .option('--cpus <n>', 'number of vCPUs')
      .option('--memory <size>', 'amount of memory, such as 512M or 4G')
      .option('--dry-run', 'validate the import and show the result, without creating anything')
      .option('--no-boot-test', 'do not boot a temporary copy without a network after the upload')
      .option('--source-is-off', 'confirm now that the source VM is off and stays off, so that the new VM can start')
      .option('--start', 'start the VM after the import; requires --source-is-off')
      .option('--yes', 'upload the files that the XML or OVF file names without a confirmation prompt')
      .option('--no-wait', 'print the job ID and exit after the upload, without waiting for the job to finish'),
  ).action(run((session, options: ImportOptions, [source = '']) => importVm(session, options, source)));

export const vmConfirmImportCommand: CommandFactory = (run) =>
  defineVmChangeCommand(
    '--confirm',
    'Confirm that the source of an imported VM is off and stays off. Until then, the imported VM cannot start.',
    ['quorate vm import --confirm erp'],
  ).action(
    run((session, { wait }: TaskOptions, [name = '']) => {
      const input = validateInput(NamedVmSchema, { name }, 'vm import --confirm');
      return runChange(session, {
        wait,
        request: (api, callOptions) => api.vms.confirmImport.mutate(input, callOptions),
        formatSuccess: (change) => `Confirmed the import. Start the VM with "quorate vm start ${change.name}".`,
      });
    }),
  );
