/**
 * The source of a VM import as the CLI and the dashboard see it, and the reader for backups of Proxmox VE. The other
 * readers are in `import-ova.ts` and `import-libvirt.ts`.
 */
import type { ExportedHardware } from '@quorate/core/api/vm-import';
import type { ByteRange, RandomAccessFile } from '@quorate/core/ova/tar';
import { describeVma } from '@quorate/core/vm-import/proxmox';
import { openVma } from '@quorate/core/vm-import/vma';
import { isVma, rejectLeadingText, rejectOtherProxmoxBackups } from '@quorate/core/vm-import/vma-header';
import { COMPRESSED_START_BYTES, type ImportPart } from '@quorate/core/vms/vm-import-calls';
import type { ReadPart, SourceExtent } from './upload-import';

/** A file on the user's computer. */
export type SourceFile = RandomAccessFile & {
  /** Names the file in messages. */
  readonly path: string;
  /** The size without holes, or 0 if it is unknown. */
  readonly storedBytes: number;
  /** Reads the part that is stored in `range`, from its position `from`. Offsets are relative to the range. */
  readonly readPart: (range: ByteRange, from: number) => AsyncIterable<SourceExtent>;
};

/** The description of a source VM, and the content to upload. */
export type ImportSource = {
  readonly hardware: ExportedHardware;
  readonly parts: readonly (ImportPart & { readonly read: ReadPart })[];
};

export const VMA_PART = { id: 'the backup', format: 'vma' } as const;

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
  rejectLeadingText(start);
  const read = async function* () {
    yield start.length === 0 || isVma(start) ? start : await decompress(start);
  };
  const { header, close } = await openVma(read(), null);
  await close();
  return describeVma(header);
};

/** Opens a plain or compressed VMA file. Throws like `describeVmaStart`. */
export const openVmaSource = async (file: SourceFile, decompress: DecompressStart): Promise<ImportSource> => {
  const { sizeBytes, storedBytes } = file;
  const start = await file.read({ offset: 0, length: Math.min(sizeBytes, COMPRESSED_START_BYTES) });
  const read: ReadPart = (offset) => file.readPart({ offset: 0, length: sizeBytes }, offset);
  return {
    hardware: await describeVmaStart(start, decompress),
    parts: [{ ...VMA_PART, sizeBytes, storedBytes, read }],
  };
};
