/**
 * Finds the installed UEFI firmware through the descriptor files that distributions ship with it. QEMU specifies their
 * format and search order in docs/interop/firmware.json.
 */
import { readdirSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { AppError } from '@quorate/core/errors/app-error';
import * as z from 'zod';

/** A file in a later directory replaces the file with the same name in an earlier one. */
const DESCRIPTOR_DIRS = ['/usr/share/qemu/firmware', '/etc/qemu/firmware'];
const ARCHITECTURES = {
  x86_64: { machineTypePrefix: 'pc-q35-', debianPackage: 'ovmf' },
  aarch64: { machineTypePrefix: 'virt-', debianPackage: 'qemu-efi-aarch64' },
} as const;
type Architecture = keyof typeof ARCHITECTURES;

const RawFileSchema = z.object({ filename: z.string().startsWith('/'), format: z.literal('raw') });
const DescriptorSchema = z.object({
  'interface-types': z.array(z.string()).refine((types) => types.includes('uefi')),
  // Builds with other mappings have no variable store, although some of them claim to have enrolled keys.
  mapping: z.object({
    device: z.literal('flash'),
    mode: z.literal('split').optional(),
    executable: RawFileSchema,
    'nvram-template': RawFileSchema,
  }),
  // terminology-ignore: QEMU defines this format.
  targets: z.array(z.object({ architecture: z.string(), machines: z.array(z.string()) })),
  features: z.array(z.string()),
});

/** An installed UEFI build. `code` and `template` are the paths of raw files, and `storeBytes` is the template's size. */
export type UefiFirmware = {
  readonly arch: Architecture;
  readonly code: string;
  readonly template: string;
  readonly storeBytes: number;
  readonly features: readonly string[];
};

const listFiles = (dir: string): string[] => {
  try {
    return readdirSync(dir).filter((name) => name.endsWith('.json'));
  } catch {
    return [];
  }
};

const readDescriptor = (path: string): UefiFirmware[] => {
  try {
    const { mapping, targets, features } = DescriptorSchema.parse(JSON.parse(readFileSync(path, 'utf8')));
    const code = mapping.executable.filename;
    const template = mapping['nvram-template'].filename;
    // Debian 12 has a descriptor for a build that it does not ship.
    statSync(code);
    const storeBytes = statSync(template).size;
    const supports = (arch: Architecture): boolean =>
      targets.some(
        (target) =>
          target.architecture === arch &&
          target.machines.some((pattern) => pattern.startsWith(ARCHITECTURES[arch].machineTypePrefix)),
      );
    return (['x86_64', 'aarch64'] as const)
      .filter(supports)
      .map((arch) => ({ arch, code, template, storeBytes, features }));
  } catch {
    // An empty file is the specified way to hide a descriptor, and other descriptors are for other kinds of firmware.
    return [];
  }
};

/** Returns the usable UEFI builds on this host, with the distribution's preferred build first. */
export const listUefiFirmware = (dirs: readonly string[] = DESCRIPTOR_DIRS): UefiFirmware[] => {
  const paths = new Map(dirs.flatMap((dir) => listFiles(dir).map((name) => [name, join(dir, name)] as const)));
  return [...paths].sort(([a], [b]) => (a < b ? -1 : 1)).flatMap(([, path]) => readDescriptor(path));
};

/** `storeBytes` is the size of an existing variable store. Firmware silently saves nothing in a store of another size. */
export type FirmwareRequest = {
  readonly arch: Architecture;
  readonly secureBoot: boolean;
  readonly storeBytes?: number;
};

/** Returns the first build that enforces Secure Boot with enrolled keys, or the first that does not list Secure Boot. */
export const findUefiFirmware = (
  installed: readonly UefiFirmware[],
  { arch, secureBoot, storeBytes }: FirmwareRequest,
): UefiFirmware | undefined =>
  installed.find(
    (firmware) =>
      firmware.arch === arch &&
      firmware.storeBytes === (storeBytes ?? firmware.storeBytes) &&
      firmware.features.includes('secure-boot') === secureBoot &&
      firmware.features.includes('enrolled-keys') === secureBoot,
  );

/**
 * Like `findUefiFirmware`.
 *
 * @throws AppError `QEMU_MISSING`, with the command that installs the firmware.
 */
export const requireUefiFirmware = (installed: readonly UefiFirmware[], request: FirmwareRequest): UefiFirmware => {
  const firmware = findUefiFirmware(installed, request);
  if (firmware !== undefined) return firmware;
  const { arch, secureBoot, storeBytes } = request;
  const hasOtherSize = findUefiFirmware(installed, { arch, secureBoot }) !== undefined;
  throw new AppError('QEMU_MISSING', {
    message: `this host has no UEFI firmware for ${arch}${secureBoot ? ' with Secure Boot' : ''}${hasOtherSize ? ` that fits the VM's variable store of ${storeBytes} bytes` : ''}`,
    hint: `Run "sudo apt-get install --no-install-recommends ${ARCHITECTURES[arch].debianPackage}" on that host.`,
  });
};
