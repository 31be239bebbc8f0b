/** Opens the XML of a libvirt domain, and finds the domain's disks, NVRAM and TPM state on this computer. */
import { dirname, resolve } from 'node:path';
import { findHeaderProblem, IMAGE_HEADER_BYTES, readQcow2Header } from '@quorate/core/compute/image-header';
import { ImportPartSchema } from '@quorate/core/compute/vm-import-calls';
import { AppError } from '@quorate/core/errors/app-error';
import { parseLibvirtDomain } from '@quorate/core/vm-import/libvirt';
import { type LocalFile, openLocalFile } from './local-file';
import { joinVersions, type Source } from './source';

type LibvirtPart = ReturnType<typeof parseLibvirtDomain>['parts'][number];

const MAX_XML_BYTES = 2 ** 20;
const NO_FILE = 'none';

/**
 * @param overrides - The paths that replace those in the XML, by the ID of the part. `none` omits NVRAM or TPM state.
 * @throws AppError `IMPORT_SOURCE_INVALID`, or `INVALID_INPUT` if a file cannot be read.
 */
export const openLibvirtDomain = async (xml: LocalFile, overrides: ReadonlyMap<string, string>): Promise<Source> => {
  if (xml.sizeBytes > MAX_XML_BYTES)
    throw new AppError('IMPORT_SOURCE_INVALID', { message: `${xml.path} is too large for the XML of a domain` });
  const domain = parseLibvirtDomain((await xml.read({ offset: 0, length: xml.sizeBytes })).toString());
  const unknown = [...overrides.keys()].find((id) => !domain.parts.some((part) => part.id === id));
  if (unknown !== undefined)
    throw new AppError('INVALID_INPUT', {
      message: `the domain has no disk or firmware file named "${unknown}"`,
      hint: `Use one of these names with --path: ${domain.parts.map(({ id }) => id).join(', ')}.`,
    });
  const omitted = domain.parts.filter(({ id, kind }) => kind !== 'disk' && overrides.get(id) === NO_FILE);
  const opened = await Promise.all(
    domain.parts
      .filter((part) => !omitted.includes(part))
      .map((part) => openPart(part, overrides.get(part.id) ?? locate(part, xml))),
  );
  const { disks, firmwareParts, notes } = domain.hardware;
  const getCapacity = (id: string | null) => opened.find(({ part }) => part.id === id)?.capacityBytes;
  return {
    hardware: {
      ...domain.hardware,
      disks: disks.map((disk) => ({ ...disk, capacityBytes: getCapacity(disk.part) ?? disk.capacityBytes })),
      firmwareParts: { ...firmwareParts, ...Object.fromEntries(omitted.map(({ kind }) => [kind, null])) },
      notes: [...omitted.map(({ id }) => `The ${id} file is not imported, so the VM gets new state.`), ...notes],
    },
    parts: opened.map(({ part }) => part),
    version: joinVersions([xml, ...opened.map(({ file }) => file)]),
    namedFiles: opened.flatMap(({ part, file }) => (overrides.has(part.id) ? [] : `${part.id}: ${file.path}`)),
  };
};

const locate = ({ id, location }: LibvirtPart, xml: LocalFile): string => {
  if (location.type === 'path') return resolve(dirname(xml.path), location.path);
  const remedy =
    location.type === 'volume'
      ? `Find its file with "virsh vol-path --pool ${location.pool} ${location.volume}"`
      : `Copy it from its ${location.protocol} server into a file of the same format with "qemu-img convert"`;
  throw new AppError('INVALID_INPUT', {
    message: `the XML does not name a local file for ${id}`,
    hint: `${remedy}, and add --path ${id}=FILE.`,
  });
};

const openPart = async ({ id, kind, format: driver }: LibvirtPart, path: string) => {
  const omission = kind === 'disk' ? '' : ` To start with new state instead, add --path ${id}=${NO_FILE}.`;
  const hint = `Run the command as a user who can read the file, or name a copy with --path ${id}=FILE.${omission}`;
  const file = await openLocalFile(path, hint);
  const { sizeBytes, storedBytes } = file;
  if (sizeBytes === 0) throw new AppError('IMPORT_SOURCE_INVALID', { message: `${path} is empty`, hint });
  // The format is never probed, because a guest can write any header to a raw disk. libvirt's default is raw too.
  const format = ImportPartSchema.shape.format.safeParse(driver === 'vpc' ? 'vhd' : (driver ?? 'raw')).data;
  if (format === undefined || format === 'vma' || format === 'iso')
    throw new AppError('IMPORT_SOURCE_INVALID', {
      message: `${id} has the format ${driver}, which cannot be imported`,
      hint: `Convert the file with "qemu-img convert -O qcow2", and set its driver type to qcow2 in a copy of the XML.`,
    });
  const read = (offset: number) => file.readPart({ offset: 0, length: sizeBytes }, offset);
  const rawBytes = format === 'raw' ? sizeBytes : undefined;
  const capacityBytes = format === 'qcow2' ? await readQcow2Capacity(id, file) : rawBytes;
  return { file, capacityBytes, part: { id, format, sizeBytes, storedBytes, read } };
};

/** Rejects a file that refers to other files before it is uploaded. The node checks that again. */
const readQcow2Capacity = async (id: string, { read, path, sizeBytes }: LocalFile): Promise<number> => {
  const header = readQcow2Header(await read({ offset: 0, length: Math.min(sizeBytes, IMAGE_HEADER_BYTES) }));
  const problem = header === null ? 'is not a qcow2 file, although the XML says so' : findHeaderProblem(header);
  if (header !== null && problem === null) return header.virtualBytes;
  throw new AppError('IMPORT_SOURCE_INVALID', {
    message: `${path} ${problem}`,
    hint: `Create a standalone copy with "qemu-img convert -O qcow2 ${path} ${id}.qcow2", and add --path ${id}=${id}.qcow2.`,
  });
};
