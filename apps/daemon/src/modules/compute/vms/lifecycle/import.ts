/**
 * Imports a VM from an OVA file in the replicated file store. The request reads only the archive's headers, descriptor
 * and manifest. The job streams each disk to the VM's node, which converts it directly into the VM's own volume.
 */
import { createHash } from 'node:crypto';
import { type FileContent, UploadFileInputSchema } from '@quorate/core/api/files';
import {
  type ExportedHardware,
  ExportedHardwareSchema,
  type ImportVmInput,
  type ImportVmOptions,
  type PlanVmImportInput,
  type VmImportPlan,
} from '@quorate/core/api/vm-import';
import type { VmTask } from '@quorate/core/api/vms';
import { getRequiredCapabilities } from '@quorate/core/compute/capabilities';
import { volumeCalls } from '@quorate/core/compute/pool-calls';
import { isAllowed } from '@quorate/core/compute/project-limits';
import type { VmDisk, VmSpec } from '@quorate/core/compute/vm';
import { pickVmSettings } from '@quorate/core/compute/vm-settings';
import { AppError } from '@quorate/core/errors/app-error';
import { CHECKSUM_ALGORITHMS, type OvaMember, readOva } from '@quorate/core/ova/ova';
import type { ByteRange } from '@quorate/core/ova/tar';
import { planImportedHardware } from '@quorate/core/vm-import/plan';
import { z } from 'zod';
import { readPlacementState } from '../placement/placement-state';
import { admitVm, readProjectLimits } from '../state/admission';
import type { VmsDeps } from '../state/deps';
import type { TaskHandler } from '../state/task-handler';
import { type RequestContext, type TaskContext, type TaskPlan, updateTaskRecord } from '../state/tasks';
import { applyDefaultPool } from './default-pool';
import { planNewSettings } from './hardware';
import { ovfParser } from './ovf-parser';
import { choosePool } from './plan-disks';
import { createNewVmSubmitter, newStoredVm, newVmIdentity, requireNameFree, withMetadata } from './provision';
import { defineProvisioningHandler } from './provision-tasks';

const MIB = 2 ** 20;
const MemberSchema = z.object({
  name: z.string(),
  offset: z.number(),
  length: z.number(),
  checksum: z.object({ algorithm: z.enum(CHECKSUM_ALGORITHMS), hex: z.string() }).nullable(),
});
const PayloadSchema = z.object({
  file: UploadFileInputSchema,
  /** The content of each disk, or null for an empty disk. */
  diskFiles: z.array(MemberSchema.nullable()),
  deleteFile: z.boolean(),
  notes: z.array(z.string()),
});

const readRange = ({ files }: VmsDeps, file: FileContent & ByteRange, signal: AbortSignal) =>
  files.read(file, { from: file.offset, to: file.offset + file.length }, signal);

/** Yields a member's content. The last chunk is withheld unless the content matches the manifest. */
async function* verify(content: AsyncIterable<Uint8Array>, { name, length, checksum }: OvaMember) {
  const hash = checksum && createHash(checksum.algorithm);
  let remaining = length;
  for await (const chunk of content) {
    hash?.update(chunk);
    remaining -= chunk.length;
    if (remaining === 0 && hash?.digest('hex') !== checksum?.hex)
      throw new AppError('OVA_INVALID', {
        message: `checksum mismatch: ${name} does not match the manifest of the export`,
        hint: 'Download or export the VM again. If you edited the file, update or remove the manifest (.mf).',
      });
    yield chunk;
  }
  if (remaining > 0) throw new AppError('FILE_UNAVAILABLE', { message: `reading ${name} was interrupted` });
}

const collect = async (content: AsyncIterable<Uint8Array>): Promise<Buffer> => {
  const chunks: Buffer[] = [];
  for await (const chunk of content) chunks.push(Buffer.from(chunk));
  return Buffer.concat(chunks);
};

/** Reads an uploaded OVA file, and verifies the checksum of its descriptor. */
const openOva = async (
  deps: VmsDeps,
  input: Pick<ImportVmInput, 'configuration' | 'file' | 'sourceVm'>,
  { actor, signal }: RequestContext,
) => {
  const found = await deps.files.find(input.file, signal);
  if (!found?.isComplete)
    throw new AppError('NOT_FOUND', {
      message: `file ${input.file} does not exist, or its upload is incomplete`,
      hint: 'Upload the file with "quorate file put".',
    });
  const file = UploadFileInputSchema.parse(found);
  const open = ({ offset, length }: ByteRange) => readRange(deps, { ...file, offset, length }, signal);
  const ova = await readOva(
    { ...file, read: (range) => collect(open(range)) },
    { configuration: input.configuration, sourceVm: input.sourceVm },
    (text, selection) => deps.parsing.open(actor, signal).parse(ovfParser, { text, ...selection }),
  );
  await collect(verify(open(ova.descriptor), ova.descriptor));
  return { ...ova, file };
};

/** The project that the request's name has resolved to. */
type InProject = Pick<VmSpec, 'project'>;
type Source = {
  readonly hardware: ExportedHardware;
  /** The size of the disk files. The converted disks usually need at least this much space. */
  readonly contentBytes: number;
};

const planVm = async (
  deps: VmsDeps,
  source: Source & { readonly options: ImportVmOptions & InProject },
  context: RequestContext,
) => {
  const { hardware, options } = source;
  const { name, project, start } = options;
  const cluster = await readPlacementState(deps, context.signal);
  const limits = await readProjectLimits(deps, project, context.signal);
  const networks = await deps.networks.places(context.signal);
  const imported = planImportedHardware(hardware, options, {
    bridgeNetworks: networks.filter((network) => network.type === 'bridge' && isAllowed(limits.bridges, network.name)),
    hasMac: deps.allocations.addresses.hasMac,
  });
  const { cpus, memoryBytes, labels } = imported;
  const settings = planNewSettings({ input: options, image: imported.settings, nodes: cluster.nodes });
  const requests = imported.nics.map(({ from: _, mac, ...nic }) => ({ ...nic, mac: mac ?? undefined, forwards: [] }));
  const nics = await cluster.planNics({ name, project, requests });
  if (!start) cluster.requireSizeFits({ name, cpus, memoryBytes });
  const request = { node: options.node, pool: options.pool, ha: options.ha };
  const { findHaProblem } = deps.pools;
  const storage = await applyDefaultPool(request, { cluster, limits, settings, findHaProblem });
  const { ha = false } = storage;
  const pool = await choosePool(storage, cluster, limits);
  const node = await cluster.place({
    name,
    project,
    cpus,
    memoryBytes: start ? memoryBytes : 0,
    pools: [{ name: pool.name, bytes: source.contentBytes }],
    nics,
    labels,
    node: options.node,
    capabilities: getRequiredCapabilities(settings),
  });
  const { fields, volume } = newVmIdentity(deps, { name, project }, context);
  const disks = imported.disks.map(({ sizeBytes, bus, serial }, index) => ({
    volume: volume(pool, `disk${index}`, 'qcow2'),
    // The job replaces the size of a disk that has a file with the size of the converted disk.
    sizeBytes: Math.ceil((sizeBytes ?? MIB) / MIB) * MIB,
    image: null,
    bus,
    ...(serial !== null && { serial }),
  }));
  const spec: VmSpec = { ...fields, ...settings, cpus, memoryBytes, disks, iso: null, seed: null, nics, ha };
  // A preview must report the same errors as the import.
  await admitVm(deps, { before: undefined, after: newStoredVm(spec, node, start).value }, context.signal);
  const plan: VmImportPlan = {
    ...pickVmSettings(settings),
    name,
    node,
    pool: pool.name,
    ha,
    cpus,
    memoryBytes,
    disks: imported.disks,
    nics: imported.nics,
    labels,
    omitted: imported.omitted,
    notes: [...imported.notes, ...listBridgeNotes(spec)],
  };
  return { spec, plan, allocationGuard: cluster.inventory.allocationGuard };
};

/** A bridge can give the VM the traffic of an original that still runs. */
const listBridgeNotes = ({ nics, isolated }: VmSpec): string[] =>
  isolated || nics.every(({ network }) => network.type !== 'bridge')
    ? []
    : [
        'The VM joins a bridge network. If the original VM still runs, turn on the setting "isolated" before the start.',
      ];

const planFromFile = async (
  deps: VmsDeps,
  input: ImportVmOptions & InProject & { file: string },
  context: RequestContext,
) => {
  const ova = await openOva(deps, input, context);
  const contentBytes = ova.diskFiles.reduce((sum, member) => sum + (member?.length ?? 0), 0);
  const { plan, ...rest } = await planVm(
    deps,
    { hardware: ExportedHardwareSchema.parse(ova.vm), contentBytes, options: input },
    context,
  );
  return { ...rest, ova, plan: { ...plan, notes: [...ova.notes, ...plan.notes] } };
};

const planTask = async (
  deps: VmsDeps,
  input: ImportVmInput & InProject,
  context: RequestContext,
): Promise<TaskPlan> => {
  const { ova, spec, plan, allocationGuard } = await planFromFile(deps, input, context);
  const { file, diskFiles, vm } = ova;
  return {
    records: [
      withMetadata(newStoredVm(spec, plan.node, input.start), { description: vm.description, labels: plan.labels }),
    ],
    payload: { file, diskFiles: [...diskFiles], deleteFile: input.deleteFile, notes: plan.notes },
    allocationGuard,
  };
};

/** Creates the API methods. `watch` is the same callback as for `createProvisioning`. */
export const createImportOperations = (deps: VmsDeps, watch: (task: VmTask) => void) => ({
  /** Describes the VM that an import would create, and writes nothing. Throws the same errors as `import`. */
  planImport: async (
    { file, hardware, ...options }: PlanVmImportInput & InProject,
    context: RequestContext,
  ): Promise<VmImportPlan> => {
    requireNameFree(await deps.store.get(options.name, context.signal));
    if (hardware === undefined && file !== undefined)
      return (await planFromFile(deps, { ...options, file }, context)).plan;
    if (hardware !== undefined && file === undefined)
      return (await planVm(deps, { hardware, contentBytes: 0, options }, context)).plan;
    throw new AppError('INVALID_INPUT', { message: 'an import plan requires either "file" or "hardware"' });
  },
  /** Starts an import. Throws `OVA_INVALID`, `IN_USE`, and the same errors as the creation of a VM. */
  import: (input: ImportVmInput & InProject, context: RequestContext): Promise<VmTask> =>
    createNewVmSubmitter(deps, watch)(
      { name: input.name, kind: 'vm.import' },
      () => planTask(deps, input, context),
      context,
    ),
});

/** Creates the disks, and returns the spec with their actual sizes. */
const importDisks = async (deps: VmsDeps, { file, diskFiles }: z.infer<typeof PayloadSchema>, task: TaskContext) => {
  const { record, run, call } = task;
  const disks: VmDisk[] = [];
  for (const [index, disk] of record.spec.disks.entries()) {
    const member = diskFiles[index] ?? null;
    const { volume } = disk;
    if (member === null) {
      await call(volumeCalls.create, { volume, sizeBytes: disk.sizeBytes, base: null });
      disks.push(disk);
      continue;
    }
    const content = verify(readRange(deps, { ...file, ...member }, run.signal), member);
    const source = { name: `disk${index}`, sizeBytes: member.length, content };
    const target = { node: record.node, project: record.spec.project, volume, reservedBytes: disk.sizeBytes };
    disks.push({ ...disk, sizeBytes: await deps.pools.importDisk({ ...target, source }, run) });
  }
  const spec = { ...record.spec, disks };
  // A descriptor can understate the size of a disk, so this write can exceed a quota.
  await updateTaskRecord(deps, { name: spec.name, run }, (current) => ({ ...current, spec }));
  return spec;
};

export const createImportHandler = (deps: VmsDeps, watch: (task: VmTask) => void): TaskHandler =>
  defineProvisioningHandler(deps, {
    kind: 'vm.import',
    shape: PayloadSchema.shape,
    prepare: async (payload, task) => {
      const { record, run } = task;
      watch({ name: record.spec.name, node: record.node, jobId: run.id });
      for (const note of payload.notes) run.log(note, 'note');
      return importDisks(deps, payload, task);
    },
    releaseSource: async (payload, { run }) => {
      const { file, deleteFile } = PayloadSchema.parse(payload);
      if (deleteFile) await deps.files.drop(file, run.signal);
    },
  });
