/** Opens a libvirt domain for an import. The CLI and the dashboard each find the files of its parts. */
import { findHeaderProblem, IMAGE_HEADER_BYTES, readQcow2Header } from '@quorate/core/compute/image-header';
import { ImportPartSchema } from '@quorate/core/compute/vm-import-calls';
import { AppError } from '@quorate/core/errors/app-error';
import { type LibvirtDomain, MAX_DOMAIN_XML_LENGTH, parseLibvirtDomain } from '@quorate/core/vm-import/libvirt';
import type { LibvirtPart } from '@quorate/core/vm-import/libvirt-devices';
import type { ImportSource, SourceFile } from './import-sources';

/** Returns the end of a hint that says how the user selects a file for a part. A `name` of null selects no file. */
type DescribeChoice = (id: string, name: string | null) => string;

/** @throws AppError `IMPORT_SOURCE_INVALID`, and the errors of the file. */
export const readLibvirtDomain = async ({ path, sizeBytes, read }: SourceFile): Promise<LibvirtDomain> => {
  if (sizeBytes > MAX_DOMAIN_XML_LENGTH)
    throw new AppError('IMPORT_SOURCE_INVALID', { message: `${path} is too large for the XML of a domain` });
  return parseLibvirtDomain(new TextDecoder().decode(await read({ offset: 0, length: sizeBytes })));
};

/**
 * Checks the files of a domain, and reads the sizes of its disks.
 *
 * @param files - The file of each part, by its ID. NVRAM and TPM state without a file are omitted.
 * @throws AppError `IMPORT_SOURCE_INVALID`, and the errors of the files.
 */
export const openLibvirtSource = async (
  { hardware, parts }: LibvirtDomain,
  files: ReadonlyMap<string, SourceFile>,
  describeChoice: DescribeChoice,
): Promise<ImportSource> => {
  const omitted = parts.filter(({ id, kind }) => kind !== 'disk' && !files.has(id));
  const opened = await Promise.all(
    parts.filter((part) => !omitted.includes(part)).map((part) => openPart(part, files.get(part.id), describeChoice)),
  );
  const { disks, firmwareParts, notes } = hardware;
  const getCapacity = (id: string | null) => opened.find(({ part }) => part.id === id)?.capacityBytes;
  return {
    hardware: {
      ...hardware,
      disks: disks.map((disk) => ({ ...disk, capacityBytes: getCapacity(disk.part) ?? disk.capacityBytes })),
      firmwareParts: { ...firmwareParts, ...Object.fromEntries(omitted.map(({ kind }) => [kind, null])) },
      notes: [...omitted.map(({ id }) => `The ${id} file is not imported, so the VM gets new state.`), ...notes],
    },
    parts: opened.map(({ part }) => part),
  };
};

const openPart = async (part: LibvirtPart, file: SourceFile | undefined, describeChoice: DescribeChoice) => {
  const { id, kind, format: driver } = part;
  if (!file?.sizeBytes) {
    const omission = kind === 'disk' ? '' : ` To start with new state instead, ${describeChoice(id, null)}.`;
    throw new AppError('IMPORT_SOURCE_INVALID', {
      message: file === undefined ? `the disk ${id} has no file` : `${file.path} is empty`,
      hint: `Copy the file from the libvirt host, and ${describeChoice(id, 'FILE')}.${omission}`,
    });
  }
  const { sizeBytes, storedBytes } = file;
  // The format is never probed, because a guest can write any header to a raw disk. libvirt's default is raw too.
  const format = ImportPartSchema.shape.format.safeParse(driver === 'vpc' ? 'vhd' : (driver ?? 'raw')).data;
  if (format === undefined || format === 'vma' || format === 'iso')
    throw new AppError('IMPORT_SOURCE_INVALID', {
      message: `${id} has the format ${driver}, which cannot be imported`,
      hint: `Convert the file with "qemu-img convert -O qcow2", and set its driver type to qcow2 in a copy of the XML.`,
    });
  const read = (offset: number) => file.readPart({ offset: 0, length: sizeBytes }, offset);
  const rawBytes = format === 'raw' ? sizeBytes : undefined;
  const capacityBytes = format === 'qcow2' ? await readQcow2Capacity(id, file, describeChoice) : rawBytes;
  return { capacityBytes, part: { id, format, sizeBytes, storedBytes, read } };
};

/** Rejects a file that refers to other files before it is uploaded. The node checks that again. */
const readQcow2Capacity = async (
  id: string,
  { read, path, sizeBytes }: SourceFile,
  describeChoice: DescribeChoice,
): Promise<number> => {
  const header = readQcow2Header(await read({ offset: 0, length: Math.min(sizeBytes, IMAGE_HEADER_BYTES) }));
  const problem = header === null ? 'is not a qcow2 file, although the XML says so' : findHeaderProblem(header);
  if (header !== null && problem === null) return header.virtualBytes;
  throw new AppError('IMPORT_SOURCE_INVALID', {
    message: `${path} ${problem}`,
    hint: `Create a standalone copy with "qemu-img convert -O qcow2 ${path} ${id}.qcow2", and ${describeChoice(id, `${id}.qcow2`)}.`,
  });
};
