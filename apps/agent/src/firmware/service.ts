/** Manages the UEFI variables and the TPM of this node's VMs. See DESIGN.md. */

import { join } from 'node:path';
import {
  type FirmwareVolumeKind,
  FirmwareVolumeKindSchema,
  type FirmwareVolumes,
} from '@quorate/core/compute/firmware';
import type { VmSpec, Volume } from '@quorate/core/compute/vm';
import { type GuestArchitecture, getVmSettings } from '@quorate/core/compute/vm-settings';
import { AppError } from '@quorate/core/errors/app-error';
import { mkdir, readFile, rm } from '@quorate/kit/isolated-fs';
import { getBlockDriver } from '@quorate/qemu/block-drivers/volumes';
import type { DiskLocation } from '@quorate/qemu/disk-location';
import { findSnapshot, offlineDisks, requireWritable } from '@quorate/qemu/disks';
import { findUefiFirmware, listUefiFirmware, requireUefiFirmware } from '@quorate/qemu/firmware/descriptors';
import {
  buildTpmArguments,
  buildUefiArguments,
  flushVariableStore,
  openOnlineVariableStore,
} from '@quorate/qemu/firmware/devices';
import {
  inspectSmallVolume,
  locateSmallVolume,
  readSmallVolume,
  updateSmallVolume,
  writeSmallVolume,
} from '@quorate/qemu/firmware/small-volume';
import { requireSwtpm } from '@quorate/qemu/firmware/swtpm';
import { encodeTpmArchive, newTpmArchive, writeTpmArchive } from '@quorate/qemu/firmware/tpm-archive';
import { withCurrentCertificates, withSecureBoot } from '@quorate/qemu/firmware/variable-store';
import type { Qemu } from '@quorate/qemu/probe';
import type { Qmp } from '@quorate/qemu/qmp';
import type { AgentContext } from '../context';
import type { FirmwareDeps, VmLocation } from './deps';
import { createTpms } from './tpm';

/** A VM whose lock is held. `qmp` is null if the VM has no process. */
type LockedVm = VmLocation & { readonly qmp: Qmp | null };
/** `isIncoming` is true if the process receives its state, which includes the UEFI variables, from a migration. */
type StartingVm = VmLocation & { readonly isIncoming: boolean };
type Context = FirmwareDeps & { readonly tpms: ReturnType<typeof createTpms> };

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
    if (qemu === null) throw new AppError('QEMU_MISSING', { message: 'qemu-img is not installed on this node' });
    return { img: qemu.img, scratch, signal };
  };
  const deps = { ...services, searchPath, getTools };
  const context = { ...deps, tpms: createTpms(deps) };
  return {
    /** Implements `firmwareCalls.create`. */
    create: (arch: GuestArchitecture, volumes: FirmwareVolumes) => createVolumes(context, arch, volumes),
    /** Implements `firmwareCalls.copy`. */
    copy: (vm: LockedVm, to: FirmwareVolumes) => copyVolumes(context, vm, to),
    /** Returns the current content of a firmware volume, without its snapshots. */
    read: (vm: LockedVm, kind: FirmwareVolumeKind) => readVolume(context, vm, kind),
    /**
     * Starts the VM's TPM emulator, and returns the QEMU arguments for the firmware and the TPM. The caller must call
     * `releaseTpm` after QEMU has exited or has failed to start.
     *
     * @throws AppError `QEMU_MISSING` with the package to install, or an error about a volume.
     */
    prepareRun: (vm: StartingVm, runSignal: AbortSignal) => prepareRun(context, vm, runSignal),
    /** Throws `QEMU_MISSING` if this node lacks the VM's firmware or TPM emulator. */
    requireSupport: async (spec: VmSpec): Promise<void> => void (await planRun(context, spec)),
    /** Returns `prepareRun` and `releaseTpm` for a temporary VM, whose volumes are not in a pool. */
    forTemporaryVm: (getPath: FirmwareDeps['getPath']) => {
      const tpms = createTpms({ ...deps, getPath });
      return {
        prepareRun: (vm: VmLocation, runSignal: AbortSignal) =>
          prepareRun({ ...deps, getPath, tpms }, { ...vm, isIncoming: false }, runSignal),
        releaseTpm: (vm: VmLocation) => tpms.release(vm, false),
      };
    },
    saveTpm: context.tpms.save,
    releaseTpm: context.tpms.release,
    ...createSnapshotOperations(context),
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

const requireVolume = ({ name }: VmSpec, volume: Volume | undefined, what: string): Volume => {
  if (volume !== undefined) return volume;
  throw new AppError('VM_STATE', {
    message: `VM ${name} has no volume for its ${what}, because the job that creates the volume did not finish`,
    hint: `Repeat the last "quorate vm set ${name}" command.`,
  });
};

const locateVariableStore = ({ getPath }: Context, spec: VmSpec): DiskLocation =>
  locateSmallVolume(requireVolume(spec, spec.firmwareVars, 'UEFI variables'), getPath);

/** Returns the QEMU arguments, and changes nothing. Throws if the node lacks the firmware or swtpm. */
const planRun = async ({ getPath, getTools, searchPath }: Context, spec: VmSpec): Promise<string[]> => {
  const { arch, firmware, secureBoot, tpm } = getVmSettings(spec);
  const args: string[] = [];
  if (firmware === 'uefi') {
    const volume = requireVolume(spec, spec.firmwareVars, 'UEFI variables');
    const location = locateSmallVolume(volume, getPath);
    const storeBytes = await inspectSmallVolume(getTools(), location);
    const { describe, prepare } = getBlockDriver(volume);
    const access = await prepare(volume, { path: location.path, ha: spec.ha });
    const store = describe({ ...volume, format: 'qcow2' }, { getPath, base: null, access });
    args.push(...buildUefiArguments(requireUefiFirmware(listUefiFirmware(), { arch, secureBoot, storeBytes }), store));
  }
  if (tpm) {
    requireSwtpm(searchPath);
    args.push(...buildTpmArguments(arch));
  }
  return args;
};

const prepareRun = async (context: Context, vm: StartingVm, signal: AbortSignal): Promise<string[]> => {
  const { getTools, tpms } = context;
  const { spec } = vm;
  const { arch, firmware, secureBoot, tpm } = getVmSettings(spec);
  const args = await planRun(context, spec);
  if (tpm) await tpms.start(vm, requireVolume(spec, spec.tpmState, 'TPM state'), signal);
  // The variables are changed last, after the other steps that can fail.
  if (firmware === 'uefi' && arch === 'x86_64' && !vm.isIncoming) {
    const store = locateVariableStore(context, spec);
    const updated = withSecureBoot(await readSmallVolume(getTools(), store), secureBoot);
    if (updated !== null) await updateSmallVolume(getTools(), store, updated);
  }
  return args;
};

/** Reads a variable store that the guest may be writing, and retries until two consecutive reads are equal. */
const readVariableStore = async ({ getTools }: Context, store: DiskLocation, qmp: Qmp | null): Promise<Buffer> => {
  if (qmp === null) return readSmallVolume(getTools(), store);
  let previous: Buffer | undefined;
  for (let attempt = 0; attempt < MAX_READ_ATTEMPTS; attempt += 1) {
    await flushVariableStore(qmp);
    const content = await readSmallVolume(getTools(), store);
    if (previous?.equals(content)) return content;
    previous = content;
  }
  throw new AppError('VM_BUSY', {
    message: 'the guest is changing its UEFI variables, so they cannot be copied now',
    data: { isFinal: false },
  });
};

const readVolume = async (context: Context, vm: LockedVm, kind: FirmwareVolumeKind): Promise<Buffer> => {
  const { spec, qmp } = vm;
  if (kind === 'firmwareVars') return readVariableStore(context, locateVariableStore(context, spec), qmp);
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

/** A snapshot also covers a volume whose setting is turned off. Its name must not be in use when it is created. */
const createSnapshotOperations = ({ getDriver, getPath, getTools, tpms }: Context) => {
  const openOfflineStore = async (volume: Volume) => {
    await inspectSmallVolume(getTools(), locateSmallVolume(volume, getPath));
    return offlineDisks([getDriver(volume.pool).openOffline({ ...volume, format: 'qcow2' }, getTools())]);
  };
  const openStore = async ({ spec: { firmwareVars }, qmp }: LockedVm) =>
    firmwareVars && ((qmp && (await openOnlineVariableStore(qmp))) ?? openOfflineStore(firmwareVars));
  return {
    /** Throws if a firmware volume is missing or corrupt. Call this before changing the VM's disks. */
    requireReadable: async (vm: LockedVm): Promise<void> => {
      await openStore(vm);
      if (vm.spec.tpmState !== undefined) await tpms.readState(vm, vm.spec.tpmState);
    },
    /** Throws if a firmware volume of a VM that has no process cannot be written. The contents stay the same. */
    requireWritable: async (vm: VmLocation): Promise<void> => {
      const { firmwareVars, tpmState } = vm.spec;
      if (firmwareVars !== undefined) await requireWritable(await openOfflineStore(firmwareVars));
      if (tpmState !== undefined) await tpms.edit(vm, tpmState, (archive) => archive);
    },
    snapshot: async (vm: LockedVm, name: string): Promise<void> => {
      await (await openStore(vm))?.snapshot(name);
      if (vm.spec.tpmState === undefined) return;
      await tpms.edit(vm, vm.spec.tpmState, (archive) => ({
        ...archive,
        snapshots: [...archive.snapshots, { name, state: archive.state }],
      }));
    },
    deleteSnapshot: async (vm: LockedVm, name: string): Promise<void> => {
      await (await openStore(vm))?.deleteSnapshot(name);
      if (vm.spec.tpmState === undefined) return;
      await tpms.edit(vm, vm.spec.tpmState, (archive) => {
        const snapshots = archive.snapshots.filter((snapshot) => snapshot.name !== name);
        return snapshots.length === archive.snapshots.length ? null : { ...archive, snapshots };
      });
    },
    /** Reverts a VM that has no process. A volume that is newer than the snapshot keeps its content. */
    revert: async (vm: VmLocation, name: string): Promise<void> => {
      const { firmwareVars, tpmState } = vm.spec;
      const store = firmwareVars && (await openOfflineStore(firmwareVars));
      if ((await store?.query())?.some((image) => findSnapshot(image, name) !== undefined)) await store?.revert(name);
      if (tpmState === undefined) return;
      await tpms.edit(vm, tpmState, (archive) => {
        const saved = archive.snapshots.find((snapshot) => snapshot.name === name);
        return saved === undefined ? null : { ...archive, epoch: archive.epoch + 1, state: saved.state };
      });
    },
  };
};
