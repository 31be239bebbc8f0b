/** The host service's operations for PCI and USB passthrough. See DESIGN.md. */
import { uptime } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { AppError, toAppError } from '@quorate/core/errors/app-error';
import {
  type DeviceClaim,
  type DeviceIdentity,
  DeviceIdentitySchema,
  type deviceCalls,
  type HostDevices,
  MAX_HOST_DEVICES,
  matchSelector,
} from '@quorate/core/hosts/devices';
import { warnAndContinue } from '@quorate/kit/failure-log';
import { runLoop } from '@quorate/kit/loop';
import { createMutex, shareNextRun } from '@quorate/kit/mutex';
import type * as z from 'zod';
import type { HostContext, HostHandlers } from '../context';
import { type Claim, createClaimStore, returnDevices, takeDevices, VFIO_DRIVER } from './claims';
import { inspectHostUses, listGroupMembers } from './host-uses';
import type { Kernel } from './kernel';
import { createKnownDisks, type KnownDisks } from './known-disks';
import { isWithin, listSysfsDisks, readSysfsDevices, type SysfsDevice } from './sysfs';

type ClaimRequest = z.output<typeof deviceCalls.claimDevice.input>;
type Deps = Pick<HostContext, 'logger'> & {
  readonly kernel: Kernel;
  readonly store: ReturnType<typeof createClaimStore>;
  readonly knownDisks: KnownDisks;
};

const SWEEP_EVERY_MS = 30_000;
/** A claim precedes the start of QEMU, for which systemd may take four minutes. */
export const CLAIM_GRACE_MS = 300_000;
/** After a boot, a controller may take this long to find its disks. */
export const DISK_SCAN_MS = 60_000;
const DISK_SCAN_POLL_MS = 250;
const MAX_MISMATCH_LENGTH = 200;
const MAX_CONTENTS_LENGTH = 256;
const NO_IOMMU =
  'The host has no active IOMMU. Enable VT-d or AMD-Vi in its firmware, add intel_iommu=on to the kernel command line for an Intel CPU, and reboot.';

/** Starts the loop that returns abandoned devices. `getUptimeMs` must keep counting when the service restarts. */
export const startDevices = (
  { stateDir, runDir, logger, signal }: Omit<HostContext, 'run'>,
  kernel: Kernel,
  getUptimeMs = () => uptime() * 1_000,
) => {
  const store = createClaimStore(join(runDir, 'devices'));
  const knownDisks = createKnownDisks({ stateDir, root: kernel.root });
  const deps = { kernel, store, knownDisks, logger };
  const exclusively = createMutex();

  /** Returns the devices of a VM that has stopped while its agent or this service was down. */
  const sweep = () =>
    exclusively(async () => {
      const old = (await store.list()).filter(({ claimedAtMs }) => getUptimeMs() - claimedAtMs > CLAIM_GRACE_MS);
      if (old.length === 0) return;
      const openFiles = await kernel.findOpenFiles();
      const abandoned = old.filter(({ files }) => !files.some((file) => openFiles.has(file)));
      for (const claim of abandoned) {
        await release(deps, claim);
        logger.info({ vm: claim.vm.name, files: claim.files }, 'returned a device that its VM no longer has');
      }
    }, signal);
  runLoop({ name: 'abandoned devices', everyMs: SWEEP_EVERY_MS, logger, signal, run: sweep });

  const handlers: HostHandlers<keyof typeof deviceCalls> = {
    listDevices: shareNextRun(() => listDevices(deps)),
    recordDeviceDisks: ({ reserved }) =>
      exclusively(() => knownDisks.replace(reserved.map(({ selector }) => selector)), signal).then(() => ({})),
    claimDevice: (request) => exclusively(() => claimDevice(deps, request, getUptimeMs), signal),
    releaseDevices: ({ vmId }) =>
      exclusively(async () => {
        for (const claim of await store.list()) if (claim.vm.id === vmId) await release(deps, claim);
        return {};
      }, signal),
  };
  return {
    handlers,
    sweep,
    /** Lists the hardware that exists. The result does not change when a VM starts or stops. */
    observe: async (): Promise<DeviceIdentity[]> => {
      // An unreadable file must not hide the other topics of the report, so the mappings' health check reports it.
      const all = await knownDisks.readDevices().catch(async (error: unknown) => {
        const mismatch = `cannot be verified, because ${toAppError(error).message}`.slice(0, MAX_MISMATCH_LENGTH);
        return (await readSysfsDevices(kernel.root)).map((device) => ({ ...device, mismatch }));
      });
      return selectListed(all).map((device) => DeviceIdentitySchema.parse(device));
    },
  };
};

/** A large server has hundreds of bridges, so lists omit them. */
const selectListed = (all: readonly SysfsDevice[]): SysfsDevice[] =>
  all.filter(({ type, classCode }) => type === 'usb' || !classCode.startsWith('06')).slice(0, MAX_HOST_DEVICES);

/** Finds the claim that has the device, its IOMMU group, or a USB device that is connected to one of those. */
const findHolder = (device: SysfsDevice, all: readonly SysfsDevice[], claims: readonly Claim[]): Claim | undefined => {
  const members = listGroupMembers(device, all);
  // A port can have another device by now, so only the file identifies a claimed USB device.
  const affected = all.filter(({ path }) => members.some((member) => isWithin(path, member.path)));
  return claims.find(({ files }) => affected.some(({ file }) => file !== null && files.includes(file)));
};

/** Returns a function that says what the disks of a device contain. Its result is empty if they contain nothing. */
const inspectContents = async (kernel: Kernel): Promise<(device: SysfsDevice) => string> => {
  const disks = await listSysfsDisks(kernel.root);
  const contents = await kernel.readDiskContents();
  return (device) => {
    const files = new Set(disks.filter(({ path }) => isWithin(path, device.path)).map(({ file }) => file));
    const clauses = [...contents].flatMap(([file, found]) =>
      files.has(file) ? [`${found.join(', ')} on ${file}`] : [],
    );
    const text = clauses.join(', and ');
    return text.length > MAX_CONTENTS_LENGTH ? `${text.slice(0, MAX_CONTENTS_LENGTH - 1)}…` : text;
  };
};

const listDevices = async ({ kernel, store, knownDisks }: Deps): Promise<HostDevices> => {
  const all = await knownDisks.readDevices();
  const devices = selectListed(all);
  const claims = await store.list();
  const findProblem = await inspectHostUses(kernel, { devices, all, heldFiles: claims.flatMap(({ files }) => files) });
  const describeContents = await inspectContents(kernel);
  return {
    pciProblem: all.some(({ iommuGroup }) => iommuGroup !== null) ? null : NO_IOMMU,
    devices: devices.map((device) => {
      const { path: _path, classCode: _classCode, file: _file, ...fields } = device;
      const problem = device.mismatch ?? findProblem(device);
      const contents = describeContents(device);
      return {
        ...fields,
        problem,
        ...(contents && { contents }),
        vm: findHolder(device, all, claims)?.vm.name ?? null,
      };
    }),
  };
};

/** Unbinding a function that QEMU has open would block, and would ask the guest to give up the device. */
const release = async ({ kernel, store }: Deps, claim: Claim): Promise<void> => {
  const openFiles = await kernel.findOpenFiles();
  const file = claim.files.find((candidate) => openFiles.has(candidate));
  if (file !== undefined)
    throw new AppError('IN_USE', { message: `the device ${file} of VM ${claim.vm.name} ${openFiles.get(file)}` });
  await returnDevices(kernel, claim);
  await store.remove(claim);
};

const claimDevice = async (deps: Deps, request: ClaimRequest, getUptimeMs: () => number): Promise<DeviceClaim> => {
  const { kernel, store, knownDisks, logger } = deps;
  const { vm, slot, selector } = request;
  // Without an address, the ID and the serial number alone select the hardware, so the records do not matter.
  const hasAddress = selector.address !== undefined;
  while (hasAddress && getUptimeMs() < DISK_SCAN_MS && (await knownDisks.isUndecided(selector)))
    await sleep(DISK_SCAN_POLL_MS);
  const all = hasAddress ? await knownDisks.readDevices([selector]) : await readSysfsDevices(kernel.root);
  const match = matchSelector(selector, all);
  if ('mismatch' in match) throw new AppError('DEVICE_MISSING', { message: match.mismatch });
  const { found: devices } = match;
  const claims = await store.list();
  const previous = claims.find((claim) => claim.vm.id === vm.id && claim.slot === slot);
  const others = claims.filter((claim) => claim !== previous);
  const findProblem = await inspectHostUses(kernel, { devices, all, heldFiles: claims.flatMap(({ files }) => files) });
  for (const device of devices) {
    const holder = findHolder(device, all, others);
    if (holder !== undefined)
      throw new AppError('IN_USE', {
        message: `VM ${holder.vm.name} has ${device.address}, or a device that cannot be separated from it`,
        hint: `Stop VM ${holder.vm.name}, or choose another device.`,
      });
    const problem = findProblem(device);
    if (problem !== null) throw new AppError('DEVICE_UNUSABLE', { message: `${device.address} ${problem}` });
  }

  // A full system disk must not keep a VM from starting.
  await knownDisks
    .add(selector)
    .catch((err: unknown) => logger.warn({ err }, 'failed to record the disks of a device'));
  const members = [...new Set(devices.flatMap((device) => listGroupMembers(device, all)))];
  const files = [...new Set(devices.flatMap(({ file }) => file ?? []))];
  const isRepeated = previous?.files.join() === files.join();
  if (previous !== undefined && !isRepeated) await release(deps, previous);
  const unbound = members.filter(({ type, driver }) => type === 'pci' && driver !== VFIO_DRIVER);
  const rebound = [...new Set([...(isRepeated ? previous.rebound : []), ...unbound.map(({ path }) => path)])];
  const paths = members.map(({ path }) => path);
  const disks = (await listSysfsDisks(kernel.root)).filter((disk) => paths.some((path) => isWithin(disk.path, path)));
  if (disks.length > 0) await kernel.deactivateDisks(disks.map(({ file }) => file));
  const claim: Claim = { v: 1, vm, slot, type: selector.type, paths, rebound, files, claimedAtMs: getUptimeMs() };
  // The claim is stored first, so that a later release also undoes a change that was interrupted.
  await store.save(claim);
  try {
    await takeDevices(kernel, claim);
  } catch (error) {
    await release(deps, claim).catch(
      warnAndContinue(deps.logger, 'failed to release a device that could not be claimed', { vm, slot }),
    );
    throw error;
  }
  return { functions: selector.type === 'pci' ? devices.map(({ address }) => address) : [], files };
};
