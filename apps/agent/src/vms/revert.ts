/** Reverts a VM to a snapshot. A revert cannot be undone, so all checks precede the first change. See DESIGN.md. */

import { AppError, isAppError, toAppError } from '@quorate/core/errors/app-error';
import { requireSameSize } from '@quorate/core/vms/guest-memory';
import type { SnapshotMemory, VmDisk, VmSpec } from '@quorate/core/vms/vm';
import { getAttachedDisks, getAttachedSlots, withSnapshotDisks } from '@quorate/core/vms/vm-disks';
import { getVmSettings } from '@quorate/core/vms/vm-settings';
import { diskNode } from '@quorate/qemu/arguments';
import { type Disks, findSnapshot, onlineDisks, requireWritable } from '@quorate/qemu/disks';
import { selectEmulator, supportsMachineType } from '@quorate/qemu/hardware/emulators';
import { resumeGuest } from '@quorate/qemu/migration';
import { findKvmDeviceProblem } from '@quorate/qemu/probe';
import type { Qmp } from '@quorate/qemu/qmp';
import type { VmContext } from './deps';
import { DEVICE_SNAPSHOTS, DEVICES } from './devices/table';
import { openDisk, openOffline } from './disk-operations';
import { isPoolFull, poolFullError, withPoolFullError } from './full-pool';
import type { ManagedVm } from './managed-vm';
import { acquireExclusiveUse, fencePreviousRuns, launch, requireQemu } from './power';
import { loadSnapshotMemory } from './snapshot-memory';
import { discardStoredBitmaps } from './stored-bitmaps';

type RevertRequest = { readonly name: string; readonly hasMemory: boolean; readonly requestId?: string | undefined };
/** The process that runs after a revert. The fields other than `spec` are set if it loads the saved memory. */
type NewProcess = {
  readonly spec: VmSpec;
  readonly machineType?: string;
  readonly memoryBytes?: number;
  readonly volumeName?: string;
  readonly defaultRouteMac?: SnapshotMemory['defaultRouteMac'];
};
type RevertPlan = {
  readonly name: string;
  /** The VM's spec with the snapshot's disks attached. */
  readonly spec: VmSpec;
  /** Null if the VM stays stopped. */
  readonly process: NewProcess | null;
  /** Why the guest boots instead of continuing with the saved memory, or null. */
  readonly bootReason: string | null;
};

/**
 * Reverts the VM to a snapshot. The caller must hold the VM's lock. The current process is always terminated, because
 * it may have panicked or have different hardware. With `hasMemory`, the VM then runs in a new process, and otherwise
 * it stays stopped. The snapshot's disks are attached, and all other disks become unused and keep their data.
 *
 * @throws AppError `NOT_FOUND` if a disk lacks the snapshot, `VM_STATE` if the saved memory needs different hardware,
 *   `POOL_FULL`, or an error of `launch`. If the VM was stopped or changed, the message says so.
 */
export const revertToSnapshot = async (vm: ManagedVm, request: RevertRequest, signal: AbortSignal): Promise<void> => {
  const { requestId } = request;
  // The job has sent its spec again, which has the disks from before the revert.
  if (requestId !== undefined && vm.record.lastRevertId === requestId)
    return vm.save({ spec: getRevertedSpec(vm.record.spec, request.name) });
  const plan = await prepareRevert(vm, request, signal);
  const { name } = plan.spec;
  signal.throwIfAborted();
  const before = { state: vm.record.state, detail: vm.record.detail };
  await vm.terminate({ state: 'stopped' });
  await checkStoppedVm(vm, plan, signal).catch(async (error: unknown) => {
    // An earlier attempt may have partly reverted the VM, and the trial start must not hide that.
    if (before.state === 'powered-off' && vm.activeRun === null) await vm.setState(before);
    rethrowWith(`VM ${name} is stopped and was not reverted`)(error);
  });
  try {
    await applyRevert(vm, plan, signal);
  } catch (error) {
    const detail = `VM ${name} is stopped and may be partly reverted, so repeat the revert before you start the VM`;
    // High availability restarts a stopped VM, but not one that is powered off.
    if (vm.activeRun === null) await vm.setState({ state: 'powered-off', detail });
    // A revert can be repeated from any step, so its job tries again.
    rethrowWith(detail, { isPartlyReverted: true, isFinal: false })(error);
  }
  await vm.trySave({ lastRevertId: requestId });
};

const getRevertedSpec = (spec: VmSpec, name: string): VmSpec => {
  const saved = spec.snapshots.find((entry) => entry.name === name);
  return saved === undefined ? spec : withSnapshotDisks(spec, saved);
};

const rethrowWith =
  (outcome: string, addedData: AppError['data'] = {}) =>
  (error: unknown): never => {
    const { code, message, hint, steps, data, cause } = toAppError(error);
    throw new AppError(code, {
      message: `${outcome}: ${message}`,
      hint,
      steps,
      data: { ...data, ...addedData },
      cause,
    });
  };

/** Runs the checks that are possible while the guest keeps running. */
const prepareRevert = async (
  vm: ManagedVm,
  { name, hasMemory }: RevertRequest,
  signal: AbortSignal,
): Promise<RevertPlan> => {
  const { context, record } = vm;
  const saved = record.spec.snapshots.find((entry) => entry.name === name);
  const spec = getRevertedSpec(record.spec, name);
  const images = [];
  for (const disk of getAttachedDisks(spec)) images.push((await openDisk(vm, disk)).image);
  if (images.length === 0 || images.some((image) => image === undefined || findSnapshot(image, name) === undefined))
    throw new AppError('NOT_FOUND', { message: `the disks of VM ${spec.name} do not contain snapshot ${name}` });
  for (const { volume } of spec.disks)
    if (await isPoolFull(vm, volume))
      throw poolFullError(vm, `cannot revert VM ${spec.name}: storage pool ${volume.pool.name} is full`);
  for (const device of DEVICE_SNAPSHOTS) await device.requireReadable(vm);
  if (!hasMemory) return { name, spec, process: null, bootReason: null };

  const { process, bootReason } = await planProcess(context, { name, spec, memory: saved?.memory }, signal);
  await requireStartable(context, process.spec, signal);
  return { name, spec, process, bootReason };
};

/** Plans the process that continues with a snapshot's memory, or that boots if this node cannot load the memory. */
const planProcess = async (
  context: VmContext,
  { name, spec, memory }: Pick<RevertPlan, 'name' | 'spec'> & { readonly memory: SnapshotMemory | undefined },
  signal: AbortSignal,
): Promise<{ readonly process: NewProcess; readonly bootReason: string | null }> => {
  if (memory === undefined) return { process: { spec }, bootReason: "the VM's record does not describe that memory" };
  // The memory needs the hardware version and the settings that it was saved with. The VM then shows a pending change.
  const savedSpec = {
    ...spec,
    ...getVmSettings(memory.settings),
    startOrder: spec.startOrder,
    isolated: spec.isolated,
  };
  const bootReason = await findBootReason(context, { spec: savedSpec, memory }, signal);
  if (bootReason !== null) return { process: { spec }, bootReason };
  requireSameSize(spec, name, memory);
  const { machineType, sizeBytes: memoryBytes, volumeName, defaultRouteMac } = memory;
  return { process: { spec: savedSpec, machineType, memoryBytes, volumeName, defaultRouteMac }, bootReason };
};

/** Returns why this node cannot load the saved memory, or null if no reason is known. */
const findBootReason = async (
  context: VmContext,
  { spec, memory }: { readonly spec: VmSpec; readonly memory: SnapshotMemory },
  signal: AbortSignal,
): Promise<string | null> => {
  for (const device of DEVICES) {
    const mismatch = device.findMemoryMismatch?.(context, spec, memory) ?? null;
    if (mismatch !== null) return mismatch;
  }
  const qemu = selectEmulator(requireQemu(context), spec);
  if (memory.accel === 'kvm' && qemu.accel === 'tcg') return 'the memory was saved with KVM and the VM is now emulated';
  if (memory.accel === 'tcg' && qemu.accel === 'kvm') return 'the memory was saved without KVM and the VM now uses KVM';
  if (!(await supportsMachineType(qemu, memory.machineType, signal)))
    return `QEMU ${qemu.version} does not support the machine type ${memory.machineType}`;
  return null;
};

const requireStartable = async (context: VmContext, spec: VmSpec, signal: AbortSignal): Promise<void> => {
  const kvmProblem = selectEmulator(requireQemu(context), spec).accel === 'kvm' ? await findKvmDeviceProblem() : null;
  if (kvmProblem !== null)
    throw new AppError('NODE_UNSCHEDULABLE', {
      message: `cannot revert VM ${spec.name}, because KVM is not available: ${kvmProblem}`,
      hint: 'Repair KVM on the host, or set node.accel to tcg.',
    });
  for (const device of DEVICES) await device.requireSupport?.(context, spec, signal);
};

/** Runs the checks that need the locks, the ports and the claim of the VM's previous process. */
const checkStoppedVm = async (vm: ManagedVm, { spec, process }: RevertPlan, signal: AbortSignal): Promise<void> => {
  await fencePreviousRuns(vm, spec, signal);
  if (process !== null) {
    const current = vm.record.spec;
    // Only a real start finds every reason why QEMU cannot start. The guest does not run.
    const onStarted = () => acquireExclusiveUse(vm, signal);
    try {
      await launch(vm, process.spec, { ...process, signal, onStarted });
    } finally {
      await vm.trySave({ spec: current });
    }
    await vm.terminate({ state: 'stopped' });
  }
  await requireWritable(await openOffline(vm, spec.disks));
  for (const device of DEVICE_SNAPSHOTS) await device.requireWritable(vm);
  signal.throwIfAborted();
};

const applyRevert = async (vm: ManagedVm, plan: RevertPlan, signal: AbortSignal): Promise<void> => {
  const { name, spec, process, bootReason } = plan;
  await vm.trySave({ spec });
  await discardStoredBitmaps(vm.dir, getAttachedSlots(spec));
  const disks = await openOffline(vm, spec.disks);
  await withPoolFullError(vm, () => disks.revert(name));
  // The devices follow the disks. If the first disk cannot be reverted, the guest still has the keys for its disks.
  for (const device of DEVICE_SNAPSHOTS) await withPoolFullError(vm, () => device.revert(vm, name));
  if (process?.volumeName !== undefined) {
    const failure = await loadMemory(vm, { ...process, volumeName: process.volumeName }, signal);
    // The guest may have run for a moment, so the disks are reverted again.
    if (failure !== null) await applyRevert(vm, { ...plan, process: { spec }, bootReason: failure }, signal);
    return;
  }
  await restoreSizes(disks, spec.disks);
  vm.setTransientState(null);
  await vm.setState({ state: 'stopped' }, { run: null });
  if (process === null) return;
  await launch(vm, spec, { signal });
  await vm.trySave({
    detail: `The VM booted from the disks of snapshot ${name} without the saved memory, because ${bootReason}.`,
  });
};

/** Continues the guest in a new process. Returns QEMU's reason if that fails, and otherwise null. */
const loadMemory = async (
  vm: ManagedVm,
  process: NewProcess & { readonly volumeName: string },
  signal: AbortSignal,
): Promise<string | null> => {
  const { spec } = vm.record;
  const onStarted = async (qmp: Qmp): Promise<void> => {
    await loadSnapshotMemory(vm, process.volumeName, signal);
    await acquireExclusiveUse(vm, signal);
    await resumeGuest(qmp, signal);
    await vm.refreshState(signal);
    // QEMU notifies the guest of the new sizes. It cannot resize a disk before `cont` has activated the disk.
    await restoreSizes(onlineDisks(qmp, getAttachedSlots(spec).map(diskNode)), spec.disks);
  };
  try {
    // The trial start has fenced the VM's earlier processes, which an incoming process does not do.
    await launch(vm, process.spec, { ...process, signal, isIncoming: true, onStarted });
    return null;
  } catch (error) {
    if (signal.aborted || !isAppError(error, 'QEMU_FAILED')) throw error;
    return error.message;
  } finally {
    await vm.trySave({ spec });
  }
};

/** A snapshot also restores the size of a disk, but disks must never shrink. */
const restoreSizes = async (disks: Disks, specs: readonly VmDisk[]): Promise<void> => {
  for (const [index, image] of (await disks.query()).entries()) {
    const sizeBytes = specs[index]?.sizeBytes ?? 0;
    if (image['virtual-size'] < sizeBytes) await disks.resize(index, sizeBytes);
  }
};
