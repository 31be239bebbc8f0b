/**
 * The host's PCI and USB devices that a VM gets. The host service checks them and takes them from the host. See
 * packages/host/src/service/devices/DESIGN.md.
 */

import { AppError, toAppError } from '@quorate/core/errors/app-error';
import { type DeviceClaim, deviceCalls } from '@quorate/core/hosts/devices';
import { hasPassthrough, nameDevices } from '@quorate/core/vms/passthrough';
import type { VmSpec } from '@quorate/core/vms/vm';
import { callHostService } from '@quorate/host/service/socket';
import { withTimeout } from '@quorate/kit/abort';
import { stat } from '@quorate/kit/isolated-fs';
import { buildHostUsbDevice, buildPassthroughArguments, hostUsbDeviceId } from '@quorate/qemu/hardware/passthrough';
import { removeDevice } from '@quorate/qemu/hot-plug';
import type { Qmp } from '@quorate/qemu/qmp';
import type { VmContext } from '../deps';
import type { Device } from './device';

type Target = { readonly context: VmContext; readonly spec: VmSpec; readonly signal: AbortSignal };

/** A replugged USB device has a new number, so the sandbox allows the class. The owner of each file limits access. */
const USB_DEVICE_CLASS = 'char-usb_device';
const UNPLUG_TIMEOUT_MS = 5_000;
/** The rest of the cleanup after a run does not wait longer. The host service finishes the call without its caller. */
const RELEASE_TIMEOUT_MS = 15_000;
const DISCONNECTED = 'a USB device is disconnected: ';
const MAX_DETAIL_LENGTH = 500;

const claim = async ({ context, spec, signal }: Target, slot: number): Promise<DeviceClaim> => {
  const { output, timeoutMs } = deviceCalls.claimDevice;
  const selector = spec.devices?.[slot];
  const vm = { id: spec.id, name: spec.name, uid: context.launcher.users?.forVm(spec.id) ?? null };
  const request = { name: 'claimDevice', input: { vm, slot, selector } };
  try {
    return output.parse(await callHostService(context.hostServiceDir ?? null, request, withTimeout(signal, timeoutMs)));
  } catch (cause) {
    signal.throwIfAborted();
    const { code, message, hint } = toAppError(cause);
    throw new AppError(code, { message: `cannot use device ${selector?.name}: ${message}`, hint, cause });
  }
};

/** QEMU notices an unplug only at its next request, and keeps the device without its hardware after that. */
const isConnected = async (qmp: Qmp, slot: number): Promise<boolean> => {
  const path = `/machine/peripheral/${hostUsbDeviceId(slot)}`;
  const list = (await qmp.run('qom-list', { path: '/machine/peripheral' })) as readonly { name: string }[];
  if (!list.some(({ name }) => name === hostUsbDeviceId(slot))) return false;
  const file = await qmp.run('qom-get', { path, property: 'hostdevice' });
  const isPlugged = (await stat(String(file)).catch(() => null)) !== null;
  return isPlugged && (await qmp.run('qom-get', { path, property: 'attached' })) === true;
};

/** Connects each USB device again that QEMU has lost. Returns why a device is still disconnected, or null. */
export const reconnectUsbDevices = async (target: Target, qmp: Qmp): Promise<string | null> => {
  const { spec, signal } = target;
  const { devices = [] } = spec;
  let problem: string | null = null;
  for (const [slot, { type }] of devices.entries()) {
    if (type !== 'usb' || (await isConnected(qmp, slot))) continue;
    try {
      await removeDevice(qmp, hostUsbDeviceId(slot), { waitMs: UNPLUG_TIMEOUT_MS, signal });
      const { files } = await claim(target, slot);
      await qmp.run('device_add', buildHostUsbDevice(devices, { slot, file: files[0] }), { signal });
    } catch (error) {
      signal.throwIfAborted();
      problem ??= toAppError(error).message;
    }
  }
  return problem;
};

export const PASSTHROUGH_DEVICE: Device = {
  prepare: async (start) => {
    const devices = [];
    for (const [slot, device] of (start.spec.devices ?? []).entries())
      devices.push({ ...device, ...(await claim(start, slot)), ...(start.bootIso && { boot: undefined }) });
    const groups = devices.flatMap(({ type, files }) => (type === 'pci' ? files : []));
    const hasUsb = hasPassthrough(start.spec, 'usb');
    return {
      args: buildPassthroughArguments(devices),
      hostDevices: [...(groups.length > 0 ? ['/dev/vfio/vfio', ...groups] : []), ...(hasUsb ? [USB_DEVICE_CLASS] : [])],
    };
  },
  createSync: (vm, { run, tracking: { signal } }) => {
    if (!hasPassthrough(run.spec, 'usb')) return null;
    return async (qmp) => {
      const problem = await reconnectUsbDevices({ context: vm.context, spec: run.spec, signal }, qmp);
      const detail = problem && `${DISCONNECTED}${problem}`.slice(0, MAX_DETAIL_LENGTH);
      const { state, detail: current } = vm.record;
      const mayReplace = state === 'running' && (current === null || current.startsWith(DISCONNECTED));
      if (mayReplace && detail !== current && !signal.aborted) await vm.trySave({ detail });
    };
  },
  release: async ({ context }, { id, devices }) => {
    if (!devices?.length) return;
    const request = { name: 'releaseDevices', input: { vmId: id } };
    await callHostService(context.hostServiceDir ?? null, request, withTimeout(undefined, RELEASE_TIMEOUT_MS));
  },
  findMemoryMismatch: (_context, { devices }) => (devices?.length ? `the VM now has ${nameDevices(devices)}` : null),
};
