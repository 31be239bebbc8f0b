/** Records which VM has which devices, and moves devices between the host and VMs. See DESIGN.md. */
import { existsSync } from 'node:fs';
import { chmod, chown, mkdir, rm, stat } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { AppError } from '@quorate/core/errors/app-error';
import { readFileIfExists, writeFileAtomic } from '@quorate/kit/atomic-file';
import * as z from 'zod';
import type { Kernel } from './kernel';
import { listNames, listUsbInterfaces, readLinkName } from './sysfs';

// @stored host/devices/claim
export const ClaimSchema = z.object({
  v: z.literal(1),
  vm: z.object({ id: z.string(), name: z.string(), uid: z.number().nullable() }),
  slot: z.number(),
  type: z.enum(['pci', 'usb']),
  /** The sysfs directories of the USB device, or of all functions that leave the host. */
  paths: z.array(z.string()),
  /** The functions that `vfio-pci` did not have before. Only these get their drivers back. */
  rebound: z.array(z.string()),
  files: z.array(z.string()),
  /** The host's uptime at the last request, in milliseconds. */
  claimedAtMs: z.number(),
});
export type Claim = z.infer<typeof ClaimSchema>;

export const VFIO_DRIVER = 'vfio-pci';

/** Creates the store of the claims. `dir` must be emptied by a reboot, which also resets the drivers. */
export const createClaimStore = (dir: string) => {
  const getPath = ({ vm, slot }: Claim) => join(dir, `${vm.id}-${slot}.json`);
  return {
    list: async (): Promise<Claim[]> => {
      const names = (await listNames(dir)).filter((name) => name.endsWith('.json'));
      const texts = await Promise.all(names.map((name) => readFileIfExists(join(dir, name))));
      return texts.flatMap((text) => (text === null ? [] : [ClaimSchema.parse(JSON.parse(text))]));
    },
    save: async (claim: Claim): Promise<void> => {
      await mkdir(dir, { recursive: true, mode: 0o700 });
      await writeFileAtomic(getPath(claim), JSON.stringify(claim));
    },
    remove: (claim: Claim): Promise<void> => rm(getPath(claim), { force: true }),
  };
};

/** Takes the devices from the host. It is safe to repeat. Throws `HOST_COMMAND_FAILED`. */
export const takeDevices = async (kernel: Kernel, { type, vm, rebound, files }: Claim): Promise<void> => {
  if (type === 'pci') {
    await kernel.loadVfio();
    for (const path of rebound) await bindVfio(kernel, path);
    return;
  }
  if (vm.uid === null) return;
  // QEMU opens the file through the group before it changes its user, and as the owner after a replug.
  for (const file of files) await setOwner(join(kernel.root, file), vm.uid, 0o660);
};

/** Returns the devices to the host's drivers, also after a partial `takeDevices`. No process may have them open. */
export const returnDevices = async (kernel: Kernel, { type, vm, paths, rebound, files }: Claim): Promise<void> => {
  const { root, write } = kernel;
  if (type === 'pci') {
    const present = rebound.filter((path) => existsSync(path));
    for (const path of present) {
      await write(join(path, 'driver_override'), '\n');
      if ((await readLinkName(path, 'driver')) === VFIO_DRIVER)
        await write(join(path, 'driver/unbind'), basename(path));
    }
    for (const path of present) await write(join(root, 'sys/bus/pci/drivers_probe'), basename(path));
    return;
  }
  for (const file of files.map((entry) => join(root, entry)))
    if ((await stat(file).catch(() => null))?.uid === vm.uid) await setOwner(file, 0, 0o664);
  // QEMU attaches the host's drivers again only if it exits in an orderly way.
  for (const entry of (await Promise.all(paths.map(listUsbInterfaces))).flat())
    if ((await readLinkName(entry, 'driver')) === null)
      await write(join(root, 'sys/bus/usb/drivers_probe'), basename(entry));
};

const setOwner = async (file: string, uid: number, mode: number): Promise<void> => {
  await chown(file, uid, 0);
  await chmod(file, mode);
};

/** `driver_override` affects only this function, unlike `new_id`, which takes every device with the same ID. */
const bindVfio = async ({ root, write }: Kernel, path: string): Promise<void> => {
  const address = basename(path);
  const driver = await readLinkName(path, 'driver');
  if (driver === VFIO_DRIVER) return;
  await write(join(path, 'driver_override'), VFIO_DRIVER);
  if (driver !== null) await write(join(path, 'driver/unbind'), address);
  await write(join(root, 'sys/bus/pci/drivers_probe'), address);
  if ((await readLinkName(path, 'driver')) !== VFIO_DRIVER)
    throw new AppError('HOST_COMMAND_FAILED', {
      message: `the driver ${VFIO_DRIVER} did not accept ${address}`,
      hint: 'Run "journalctl --dmesg" on the host to see the reason.',
    });
};
