/** Removes PCI devices from a running VM. Only the guest can complete a removal, and it may never do so. */
import { isTimeout, withTimeout } from '@quorate/kit/abort';
import * as z from 'zod';
import type { Qmp } from './qmp';

const PropertiesSchema = z.array(z.object({ name: z.string() }));

/** Returns a set that contains the ID of each of the VM's devices. */
export const queryDeviceIds = async (qmp: Qmp): Promise<ReadonlySet<string>> =>
  new Set(PropertiesSchema.parse(await qmp.run('qom-list', { path: '/machine/peripheral' })).map(({ name }) => name));

/**
 * Asks the guest to release a device, and waits up to `waitMs` for that. It is safe to repeat. The event
 * `DEVICE_DELETED` only prompts a query, because QEMU also sends it for the device's inner objects.
 *
 * @returns False if the device still exists. The guest can release it later, and QEMU removes it at the next reset.
 */
export const removeDevice = async (
  qmp: Qmp,
  id: string,
  { waitMs, signal }: { readonly waitMs: number; readonly signal: AbortSignal },
): Promise<boolean> => {
  // QEMU rejects the command if the device is gone, or if an earlier request is still in progress.
  await qmp.run('device_del', { id }, { signal }).catch(() => undefined);
  const isGone = async (): Promise<true | null> => ((await queryDeviceIds(qmp)).has(id) ? null : true);
  return qmp.until(isGone, { signal: withTimeout(signal, waitMs), everyMs: 1_000 }).catch((error: unknown) => {
    if (signal.aborted || !isTimeout(error)) throw error;
    return false;
  });
};
