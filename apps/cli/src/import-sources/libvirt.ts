/** Opens the XML of a libvirt domain, and finds the domain's disks, NVRAM and TPM state on this computer. */
import { dirname, resolve } from 'node:path';
import { openLibvirtSource, readLibvirtDomain } from '@quorate/client/import-libvirt';
import { AppError } from '@quorate/core/errors/app-error';
import type { LibvirtPart } from '@quorate/core/vm-import/libvirt-devices';
import { type LocalFile, openLocalFile } from './local-file';
import { joinVersions, type Source } from './source';

const NO_FILE = 'none';

/**
 * @param overrides - The paths that replace those in the XML, by the ID of the part. `none` omits NVRAM or TPM state.
 * @throws AppError `IMPORT_SOURCE_INVALID`, or `INVALID_INPUT` if a file cannot be read.
 */
export const openLibvirtDomain = async (xml: LocalFile, overrides: ReadonlyMap<string, string>): Promise<Source> => {
  const domain = await readLibvirtDomain(xml);
  const unknown = [...overrides.keys()].find((id) => !domain.parts.some((part) => part.id === id));
  if (unknown !== undefined)
    throw new AppError('INVALID_INPUT', {
      message: `the domain has no disk or firmware file named "${unknown}"`,
      hint: `Use one of these names with --path: ${domain.parts.map(({ id }) => id).join(', ')}.`,
    });
  const opened = await Promise.all(
    domain.parts
      .filter(({ id, kind }) => kind === 'disk' || overrides.get(id) !== NO_FILE)
      .map(async (part) => [part.id, await openPart(part, overrides.get(part.id) ?? locate(part, xml))] as const),
  );
  const files = new Map(opened.map(([id, file]) => [id, { ...file, isNamedByXml: !overrides.has(id) }]));
  return {
    ...(await openLibvirtSource(domain, files, (id, name) => `add --path ${id}=${name ?? NO_FILE}`)),
    version: joinVersions([xml, ...opened.map(([, file]) => file)]),
    namedFiles: opened.flatMap(([id, file]) => (overrides.has(id) ? [] : `${id}: ${file.path}`)),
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

const openPart = ({ id, kind }: LibvirtPart, path: string): Promise<LocalFile> => {
  const omission = kind === 'disk' ? '' : ` To start with new state instead, add --path ${id}=${NO_FILE}.`;
  const hint = `Run the command as a user who can read the file, or name a copy with --path ${id}=FILE.${omission}`;
  return openLocalFile(path, hint);
};
