/** Turns the source of a VM import into its description and its parts, for the CLI and the dashboard. */
import { type ExportedHardware, SOURCE_LIST_LIMITS } from '@quorate/core/api/vm-import';
import type { ImportPart } from '@quorate/core/compute/vm-import-calls';
import { AppError } from '@quorate/core/errors/app-error';
import type { Ova } from '@quorate/core/ova/ova';
import type { ByteRange, RandomAccessFile } from '@quorate/core/ova/tar';
import { describeVma } from '@quorate/core/vm-import/proxmox';
import { openVma } from '@quorate/core/vm-import/vma';
import { isVma, rejectOtherProxmoxBackups } from '@quorate/core/vm-import/vma-header';

/** Calls `vms.decompressImport`. */
export type DecompressStart = (start: Uint8Array) => Promise<Uint8Array>;

/**
 * Reads the description in a plain or compressed VMA file. The node verifies the header's checksum later.
 *
 * @param start - The first `COMPRESSED_START_BYTES` bytes of the file, or the whole file if it is shorter.
 * @throws AppError `IMPORT_SOURCE_INVALID`, and the errors of `decompress`.
 */
export const describeVmaStart = async (start: Uint8Array, decompress: DecompressStart): Promise<ExportedHardware> => {
  rejectOtherProxmoxBackups(start);
  const read = async function* () {
    yield start.length === 0 || isVma(start) ? start : await decompress(start);
  };
  const { header, close } = await openVma(read(), null);
  await close();
  return describeVma(header);
};

/**
 * Verifies the descriptor of an OVA file against the manifest. The node verifies the disks.
 *
 * @returns The description, and the disks with their places in the file.
 * @throws AppError `OVA_INVALID`.
 */
export const describeOva = async ({ vm, notes, descriptor, diskFiles }: Ova, file: RandomAccessFile) => {
  const { checksum } = descriptor;
  if (checksum !== null) {
    const content = new Uint8Array(await file.read(descriptor));
    const digest = new Uint8Array(await crypto.subtle.digest(checksum.algorithm.replace('sha', 'SHA-'), content));
    if (Array.from(digest, (byte) => byte.toString(16).padStart(2, '0')).join('') !== checksum.hex)
      throw new AppError('OVA_INVALID', {
        message: `checksum mismatch: ${descriptor.name} does not match the manifest of the export`,
        hint: 'Download or export the VM again. If you edited the file, update or remove the manifest (.mf).',
      });
  }
  const parts = vm.disks.flatMap(({ part: id }, index): { part: ImportPart; range: ByteRange }[] => {
    const member = diskFiles[index];
    if (id === null || !member) return [];
    const part = { id, format: null, sizeBytes: member.length, checksum: member.checksum ?? undefined };
    return [{ part, range: member }];
  });
  const hardware: ExportedHardware = { ...vm, notes: [...notes, ...vm.notes].slice(0, SOURCE_LIST_LIMITS.entries) };
  return { hardware, parts };
};
