/** Finds the disks of the VM in an OVF descriptor, and the files that hold their content. */

import type { ExportedDisk } from '../api/vm-import';
import { toSafeText } from '../vm-import/source-text';
import { findAll, getAttribute, getText, takeSubtrees, type XmlNode } from '../vm-import/xml';
import { MAX_DISKS } from '../vms/vm';
import { invalidOvaError } from './invalid-ova';
import { appliesTo, getResourceType, parseUnit, RESOURCE_TYPES, takeItem } from './ovf-items';

type OvfDisk = Pick<ExportedDisk, 'part' | 'capacityBytes'>;
type Descriptor = { readonly envelope: XmlNode; readonly system: XmlNode; readonly configuration: string | null };

const MAX_CAPACITY_BYTES = 64 * 2 ** 40;
const EXPORT_AGAIN = 'Export the VM again as a single OVA file.';

/** Returns the name of a referenced file. The file must be in the archive, or next to the descriptor. */
const getFileName = (envelope: XmlNode, id: string): string => {
  const file = findAll(envelope, 'references', 'file').find((entry) => getAttribute(entry, 'id') === id);
  const name = getAttribute(file, 'href').replace(/^\.\//, '');
  if (name === '') throw invalidOvaError(`the OVF descriptor does not define the file "${toSafeText(id)}"`);
  if (/^[a-z][a-z0-9+.-]*:[/\\]/i.test(name))
    throw invalidOvaError(
      `the OVF descriptor refers to a disk by URL (${toSafeText(name.replace(/(?<=\/\/).*@|\?.*/g, ''))})`,
      'Download the disk next to the descriptor, and replace the URL with the name of the file.',
    );
  if (name.length > 255 || /^\/|\\|\p{Cc}/u.test(name) || name.split('/').includes('..'))
    throw invalidOvaError(`the OVF descriptor refers to a file outside its directory (${toSafeText(name)})`);
  if (Number(getAttribute(file, 'chunksize')) > 0)
    throw invalidOvaError(
      `the disk ${name} is split into chunks`,
      'Join the chunks with "cat", and remove the chunkSize attribute and the manifest.',
    );
  if (!/^(|identity|gzip)$/.test(getAttribute(file, 'compression')))
    throw invalidOvaError(`the disk ${name} uses a compression other than gzip`, EXPORT_AGAIN);
  takeSubtrees(file === undefined ? [] : [file]);
  return name;
};

/** Replaces a reference such as `${disk_size}` with the default value of that property. */
const resolveProperty = ({ system, configuration }: Descriptor, value: string): string => {
  const [, key] = /^\$\{(.+)\}$/.exec(value) ?? [];
  if (key === undefined) return value;
  const property = findAll(system, 'productsection', 'property').find((entry) => getAttribute(entry, 'key') === key);
  const override = findAll(property, 'value').find((entry) => appliesTo(entry, configuration));
  return getAttribute(override ?? property, 'value');
};

const toDisk = (descriptor: Descriptor, disk: XmlNode): OvfDisk => {
  const id = toSafeText(getAttribute(disk, 'diskid'));
  if (getAttribute(disk, 'parentref') !== '')
    throw invalidOvaError(`the disk ${id} contains only the differences from another disk`, EXPORT_AGAIN);
  const fileId = getAttribute(disk, 'fileref');
  const file = fileId === '' ? null : getFileName(descriptor.envelope, fileId);
  const capacity = Number(resolveProperty(descriptor, getAttribute(disk, 'capacity')));
  const bytes = Math.ceil(capacity * parseUnit(getAttribute(disk, 'capacityallocationunits') || 'byte'));
  const capacityBytes = bytes > 0 && bytes <= MAX_CAPACITY_BYTES ? bytes : null;
  if (file === null && capacityBytes === null)
    throw invalidOvaError(`the empty disk ${id} does not have a valid capacity of at most 64 TiB`);
  takeSubtrees([disk]);
  return { part: file, capacityBytes };
};

const findDisk = (descriptor: Descriptor, item: XmlNode): OvfDisk => {
  const { envelope } = descriptor;
  const reference = getText(item, 'hostresource');
  const [, kind, id = ''] = /^(?:ovf:)?\/{0,2}(disk|file)\/(.+)$/.exec(reference) ?? [];
  if (kind === 'file') return { part: getFileName(envelope, id), capacityBytes: null };
  const disk = findAll(envelope, 'disksection', 'disk').find((entry) => getAttribute(entry, 'diskid') === id);
  if (disk === undefined)
    throw invalidOvaError(`the OVF descriptor does not define the disk "${toSafeText(reference)}"`);
  return toDisk(descriptor, disk);
};

const readBus = (controller: XmlNode | undefined): ExportedDisk['bus'] => {
  const model = getText(controller, 'resourcesubtype');
  takeItem(controller, ['resourcesubtype']);
  if (/ahci|sata/i.test(model)) return 'sata';
  if (/virtio/i.test(model)) return /scsi/i.test(model) ? 'virtio-scsi' : 'virtio';
  const type = controller && getResourceType(controller);
  if (type === RESOURCE_TYPES.scsiController) return 'scsi';
  return type === RESOURCE_TYPES.ideController ? 'ide' : 'other';
};

/**
 * Returns the VM's disks with their items. Controllers keep the order of their first disks in the descriptor, and the disks of one
 * controller are ordered by their address.
 *
 * @throws AppError `OVA_INVALID`.
 */
export const listDisks = (descriptor: Descriptor, items: readonly XmlNode[]) => {
  const types: readonly number[] = [RESOURCE_TYPES.disk, RESOURCE_TYPES.logicalDisk];
  const diskItems = items.filter((item) => types.includes(getResourceType(item)));
  if (diskItems.length > MAX_DISKS)
    throw invalidOvaError(`the VM has ${diskItems.length} disks, but the limit is ${MAX_DISKS}`);
  const controllers = diskItems.map((item) => getText(item, 'parent'));
  const getController = (item: XmlNode) => controllers.indexOf(getText(item, 'parent'));
  const getAddress = (item: XmlNode) => Number(getText(item, 'addressonparent')) || 0;
  return diskItems
    .sort((a, b) => getController(a) - getController(b) || getAddress(a) - getAddress(b))
    .map((item, index) => {
      const parent = getText(item, 'parent');
      const bus = readBus(items.find((entry) => parent !== '' && getText(entry, 'instanceid') === parent));
      takeItem(item, ['hostresource', 'automaticallocation']);
      return {
        item,
        disk: { name: `disk${index}`, ...findDisk(descriptor, item), bus, serial: null, hasCustomModel: true },
      };
    });
};
