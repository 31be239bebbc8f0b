/** Manages the UEFI variables and the TPM of this node's VMs. See DESIGN.md. */

import { randomUUID } from 'node:crypto';
import { join } from 'node:path';
import { AppError } from '@quorate/core/errors/app-error';
import { advice, step } from '@quorate/core/steps/advice';
import {
  FIRMWARE_VARS_SLOT,
  type FirmwareVolumeKind,
  FirmwareVolumeKindSchema,
  type FirmwareVolumes,
} from '@quorate/core/vms/firmware';
import type { VmSpec, Volume } from '@quorate/core/vms/vm';
import { type GuestArchitecture, getVmSettings } from '@quorate/core/vms/vm-settings';
import { mkdir, readFile, rm } from '@quorate/kit/isolated-fs';
import { diskNode } from '@quorate/qemu/arguments';
import { flushDisk } from '@quorate/qemu/backup/restore-stream';
import { getBlockDriver } from '@quorate/qemu/block-drivers/volumes';
import type { DiskLocation } from '@quorate/qemu/disk-location';
import { offlineDisks } from '@quorate/qemu/disks';
import {
  type FirmwareRequest,
  findUefiFirmware,
  listUefiFirmware,
  requireUefiFirmware,
} from '@quorate/qemu/firmware/descriptors';
import { buildTpmArguments, buildUefiArguments, openOnlineVariableStore } from '@quorate/qemu/firmware/devices';
import { convertImportedFirmware, type ImportedFirmware } from '@quorate/qemu/firmware/imported-state';
import {
  inspectSmallVolume,
  locateSmallVolume,
  readSmallVolume,
  updateSmallVolume,
  writeSmallVolume,
} from '@quorate/qemu/firmware/small-volume';
import { canLoadSwtpmState, requireSwtpm } from '@quorate/qemu/firmware/swtpm';
import { encodeTpmArchive, newTpmArchive, writeTpmArchive } from '@quorate/qemu/firmware/tpm-archive';
import { withCurrentCertificates, withSecureBoot } from '@quorate/qemu/firmware/variable-store';
import type { Qemu } from '@quorate/qemu/probe';
import type { Qmp } from '@quorate/qemu/qmp';
import type { AgentContext } from '../context';
import type { FirmwareDeps, VmLocation } from './deps';
import { createTpms } from './tpm';

/** A VM whose lock is held. `qmp` is null if the VM has no process. */
type LockedVm = VmLocation & { readonly qmp: Qmp | null };
type Context = FirmwareDeps & { readonly tpms: ReturnType<typeof createTpms> };

/** `raw` is the untrusted content from the source. */
type ImportedState = FirmwareRequest & {
  readonly kind: FirmwareVolumeKind;
  readonly volume: Volume;
  readonly raw: Buffer;
};

const MAX_READ_ATTEMPTS = 10;

/** Starts the firmware service. Its methods do nothing for a VM that has never had UEFI or a TPM. */
export const startFirmwareService = async (
  { dir, searchPath, signal }: Pick<AgentContext, 'dir' | 'searchPath' | 'signal'>,
  { qemu, ...services }: Omit<FirmwareDeps, 'getTools' | 'searchPath'> & { readonly qemu: Qemu | null },
) => {
  const scratch = join(dir, 'firmware');
  // An agent that was killed may have left TPM secrets behind.
  await rm(scratch, { recursive: true, force: true });
  await mkdir(scratch, { recursive: true, mode: 0o700 });
  const getTools = () => {
    if (qemu === null) throw new AppError('QEMU_MISSING', { message: 'qemu-img is not installed on this host' });
    return { img: qemu.img, scratch, signal };
  };
  const deps = { ...services, searchPath, getTools };
  const context = { ...deps, tpms: createTpms(deps) };
  return {
    /** Implements `firmwareCalls.create`. */
    create: (arch: GuestArchitecture, volumes: FirmwareVolumes) => createVolumes(context, arch, volumes),
    /** Creates a volume from the state of an imported VM. State that this node cannot use is replaced with new state. */
    importState: (source: ImportedState) => importState(context, source),
    /** Implements `firmwareCalls.copy`. */
    copy: (vm: LockedVm, to: FirmwareVolumes) => copyVolumes(context, vm, to),
    /** Returns the current content of a firmware volume, without its snapshots. */
    read: (vm: LockedVm, kind: FirmwareVolumeKind) => readVolume(context, vm, kind),
    /** Returns the QEMU arguments for the firmware. Throws `QEMU_MISSING` with the package to install. */
    planUefi: (spec: VmSpec) => planUefi(context, spec),
    /** Sets the variable `SecureBootEnable` from the VM's setting. The VM must have no process. */
    applySecureBoot: (spec: VmSpec) => applySecureBoot(context, spec),
    /** Validates a variable store that no process has open, and returns its snapshot operations. */
    openOfflineStore: async (volume: Volume) => {
      await inspectSmallVolume(getTools(), locateSmallVolume(volume, deps.getPath));
      return offlineDisks([deps.getDriver(volume.pool).openOffline({ ...volume, format: 'qcow2' }, getTools())]);
    },
    /** Throws `QEMU_MISSING` if the VM has a TPM and this node lacks the emulator. */
    requireTpmSupport: (spec: VmSpec): void => {
      if (getVmSettings(spec).tpm) requireSwtpm(searchPath);
    },
    /** Starts the emulator and returns the QEMU arguments. Call `tpms.release` after QEMU has exited or has failed. */
    startTpm: (vm: VmLocation, runSignal: AbortSignal) => startTpm(context, vm, runSignal),
    tpms: context.tpms,
    /** Provides the firmware and the TPM of a temporary VM, whose volumes are not in a pool. */
    forTemporaryVm: (getPath: FirmwareDeps['getPath']) => {
      const temporary = { ...deps, getPath, tpms: createTpms({ ...deps, getPath }) };
      return {
        prepareRun: async (vm: VmLocation, runSignal: AbortSignal): Promise<string[]> => {
          const args = [...(await planUefi(temporary, vm.spec)), ...(await startTpm(temporary, vm, runSignal))];
          await applySecureBoot(temporary, vm.spec);
          return args;
        },
        releaseTpm: (vm: VmLocation) => temporary.tpms.release(vm, false),
      };
    },
  };
};
export type FirmwareService = Awaited<ReturnType<typeof startFirmwareService>>;

/**
 * Returns the content of a new variable store. An x86-64 store gets the Secure Boot keys even while Secure Boot is off,
 * so that turning it on later keeps the VM's other variables.
 */
const buildVariableStore = async (arch: GuestArchitecture): Promise<Buffer> => {
  const installed = listUefiFirmware();
  const enrolled = arch === 'x86_64' ? findUefiFirmware(installed, { arch, secureBoot: true }) : undefined;
  if (enrolled !== undefined) return withCurrentCertificates(await readFile(enrolled.template));
  return readFile(requireUefiFirmware(installed, { arch, secureBoot: false }).template);
};

const createVolumes = async (
  { createVolume, getTools }: Context,
  arch: GuestArchitecture,
  { firmwareVars, tpmState }: FirmwareVolumes,
): Promise<void> => {
  if (firmwareVars !== undefined)
    await createVolume(firmwareVars, async (path) =>
      writeSmallVolume(getTools(), path, await buildVariableStore(arch)),
    );
  if (tpmState !== undefined)
    await createVolume(tpmState, (path) => writeTpmArchive(getTools(), path, newTpmArchive(null)));
};

const canLoadTpmState = async ({ launcher, searchPath, getTools }: Context, state: Buffer): Promise<boolean> => {
  const { scratch, signal } = getTools();
  const id = randomUUID();
  const dir = join(scratch, id);
  try {
    return await canLoadSwtpmState({ launcher, id, dir }, { program: requireSwtpm(searchPath), state }, signal);
  } finally {
    await rm(dir, { recursive: true, force: true });
  }
};

const importState = async (context: Context, source: ImportedState): Promise<ImportedFirmware> => {
  const { kind, volume, raw, ...request } = source;
  const result = await convertImportedFirmware(kind, raw, {
    ...request,
    canLoadTpmState: (state) => canLoadTpmState(context, state),
  });
  const { content } = result;
  if (content === null) await createVolumes(context, request.arch, { [kind]: volume });
  else await context.createVolume(volume, (path) => writeSmallVolume(context.getTools(), path, content));
  return result;
};

const requireVolume = ({ name }: VmSpec, volume: Volume | undefined, what: string): Volume => {
  if (volume !== undefined) return volume;
  throw new AppError('VM_STATE', {
    message: `VM ${name} has no volume for its ${what}, because the job that creates the volume did not finish`,
    hint: advice`Repeat the last change with ${step('edit-vm', name)}.`,
  });
};

const locateVariableStore = ({ getPath }: Context, spec: VmSpec): DiskLocation =>
  locateSmallVolume(requireVolume(spec, spec.firmwareVars, 'UEFI variables'), getPath);

const planUefi = async ({ getPath, getTools }: Context, spec: VmSpec): Promise<string[]> => {
  const { arch, firmware, secureBoot } = getVmSettings(spec);
  if (firmware !== 'uefi') return [];
  const volume = requireVolume(spec, spec.firmwareVars, 'UEFI variables');
  const location = locateSmallVolume(volume, getPath);
  const storeBytes = await inspectSmallVolume(getTools(), location);
  const { describe, prepare } = getBlockDriver(volume);
  const access = await prepare(volume, { path: location.path, ha: spec.ha, prefersCache: true });
  const store = describe({ ...volume, format: 'qcow2' }, { getPath, base: null, access });
  return buildUefiArguments(requireUefiFirmware(listUefiFirmware(), { arch, secureBoot, storeBytes }), store);
};

const applySecureBoot = async (context: Context, spec: VmSpec): Promise<void> => {
  const { arch, firmware, secureBoot } = getVmSettings(spec);
  if (firmware !== 'uefi' || arch !== 'x86_64') return;
  const store = locateVariableStore(context, spec);
  const updated = withSecureBoot(await readSmallVolume(context.getTools(), store), secureBoot);
  if (updated !== null) await updateSmallVolume(context.getTools(), store, updated);
};

const startTpm = async ({ tpms }: Context, vm: VmLocation, signal: AbortSignal): Promise<string[]> => {
  const { arch, tpm } = getVmSettings(vm.spec);
  if (!tpm) return [];
  await tpms.start(vm, requireVolume(vm.spec, vm.spec.tpmState, 'TPM state'), signal);
  return buildTpmArguments(arch);
};

/** Reads a variable store that the guest may be writing, and retries until two consecutive reads are equal. */
const readVariableStore = async (context: Context, { spec, dir, qmp }: LockedVm): Promise<Buffer> => {
  const tools = context.getTools();
  const store = locateVariableStore(context, spec);
  // A process that has booted with BIOS has not opened the store.
  if (qmp === null || (await openOnlineVariableStore(qmp)) === null) return readSmallVolume(tools, store);
  let previous: Buffer | undefined;
  for (let attempt = 0; attempt < MAX_READ_ATTEMPTS; attempt += 1) {
    await flushDisk({ qmp, dir }, diskNode(FIRMWARE_VARS_SLOT), tools.signal);
    const content = await readSmallVolume(tools, store);
    if (previous?.equals(content)) return content;
    previous = content;
  }
  throw new AppError('VM_BUSY', {
    message: 'the guest is changing its UEFI variables, so they cannot be copied now',
    data: { isFinal: false },
  });
};

const readVolume = async (context: Context, vm: LockedVm, kind: FirmwareVolumeKind): Promise<Buffer> => {
  const { spec } = vm;
  if (kind === 'firmwareVars') return readVariableStore(context, vm);
  const state = await context.tpms.readState(vm, requireVolume(spec, spec.tpmState, 'TPM state'));
  return encodeTpmArchive(newTpmArchive(state));
};

const copyVolumes = async (context: Context, vm: LockedVm, to: FirmwareVolumes): Promise<void> => {
  for (const kind of FirmwareVolumeKindSchema.options) {
    const volume = to[kind];
    if (volume === undefined) continue;
    const content = await readVolume(context, vm, kind);
    await context.createVolume(volume, (path) => writeSmallVolume(context.getTools(), path, content));
  }
};
