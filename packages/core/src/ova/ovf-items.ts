/** Selects the hardware items of an OVF descriptor for one deployment option, and parses their units. */
import { toSafeText } from '../vm-import/source-text';
import { findAll, getAttribute, getText, isTrue, take, takeSubtrees, type XmlNode } from '../vm-import/xml';
import { invalidOvaError } from './invalid-ova';

/** The values of `ResourceType`. Source: DMTF, CIM_ResourceAllocationSettingData. */
export const RESOURCE_TYPES = {
  cpu: 3,
  memory: 4,
  ideController: 5,
  scsiController: 6,
  nic: 10,
  cdDrive: 15,
  dvdDrive: 16,
  disk: 17,
  serialPort: 21,
  graphics: 24,
  logicalDisk: 31,
} as const;

export const ITEM_ELEMENTS = ['item', 'storageitem', 'ethernetportitem'];
/** These elements name an item and place it on its bus. */
const IDENTITY_ELEMENTS = [
  'address',
  'addressonparent',
  'caption',
  'description',
  'elementname',
  'instanceid',
  'parent',
  'resourcetype',
];
const MAX_ITEMS = 2_000;
const UNIT_PREFIXES = ['', 'k', 'm', 'g', 't'];

export const getResourceType = (item: XmlNode): number => Number(getText(item, 'resourcetype'));

/** Consumes an item's identity, and the further elements that the import carries over. */
export const takeItem = (item: XmlNode | undefined, elements: readonly string[]): void => {
  take(item, { required: /^/, configuration: /^/, bound: /^/ });
  takeSubtrees([...IDENTITY_ELEMENTS, ...elements].flatMap((name) => findAll(item, name)));
};

/**
 * Returns the ID of the deployment option to use, and the IDs of all options. `chosen` is null if there are none.
 *
 * @throws AppError `OVA_INVALID` if the requested option does not exist.
 */
export const chooseConfiguration = (envelope: XmlNode, requested: string | undefined) => {
  const options = findAll(envelope, 'deploymentoptionsection', 'configuration');
  const all = options.map((option) => getAttribute(option, 'id'));
  if (requested !== undefined && !all.includes(requested))
    throw invalidOvaError(
      `the OVF descriptor has no deployment option named ${toSafeText(requested)}`,
      all.length === 0 ? 'Omit the deployment option.' : `Use one of these: ${toSafeText(all.join(', '), 300)}.`,
    );
  const preferred = options.find((option) => isTrue(getAttribute(option, 'default')));
  return { chosen: requested ?? preferred?.attributes.get('id') ?? all[0] ?? null, all };
};

/** Returns true if an element applies to the deployment option. */
export const appliesTo = (node: XmlNode, configuration: string | null): boolean => {
  const list = getAttribute(node, 'configuration');
  return list === '' || configuration === null || list === configuration || list.split(/\s+/).includes(configuration);
};

/**
 * Returns the items of a deployment option, without those that only state a minimum or a maximum. Items with the same
 * instance ID are merged, and later values replace earlier ones. Source: DMTF DSP0243, "DeploymentOptionSection".
 */
export const selectItems = (hardware: XmlNode, configuration: string | null): XmlNode[] => {
  const items = hardware.children.filter(({ name }) => ITEM_ELEMENTS.includes(name));
  if (items.length > MAX_ITEMS) throw invalidOvaError(`the OVF descriptor has more than ${MAX_ITEMS} hardware items`);
  const merged = new Map<string, XmlNode>();
  for (const [index, item] of items.entries()) {
    if (!appliesTo(item, configuration) || /^(min|max)$/.test(getAttribute(item, 'bound'))) continue;
    const id = getText(item, 'instanceid');
    const earlier = merged.get(id);
    // Handwritten descriptors reuse IDs for different devices, so only an item of a deployment option overrides.
    const isOverride =
      earlier !== undefined && id !== '' && [earlier, item].some((entry) => entry.attributes.has('configuration'));
    if (!isOverride) merged.set(earlier === undefined ? id : ` ${index}`, item);
    else {
      const [first, second] = item.attributes.has('configuration') ? [item, earlier] : [earlier, item];
      const names = new Set(first.children.map(({ name }) => name));
      const inherited = second.children.filter(({ name }) => !names.has(name));
      merged.set(id, { ...first, children: [...first.children, ...inherited] });
    }
  }
  return [...merged.values()];
};

/**
 * Returns the number of bytes in a unit such as "byte * 2^20", "MegaBytes" or "GB". Exporters mean powers of 1024.
 *
 * @throws AppError `OVA_INVALID` for an unknown unit.
 */
export const parseUnit = (unit: string): number => {
  const compact = unit.toLowerCase().replace(/\s/g, '');
  const [, base, exponent = '1'] = /^bytes?\*(\d{1,13})(?:\^(\d{1,2}))?$/.exec(compact) ?? [];
  if (base !== undefined) return Number(base) ** Number(exponent);
  const [, prefix] = /^(|k|kilo|m|mega|g|giga|t|tera)i?b(?:ytes?)?$/.exec(compact) ?? [];
  if (prefix !== undefined) return 1024 ** UNIT_PREFIXES.indexOf(prefix.slice(0, 1));
  throw invalidOvaError(`the OVF descriptor uses the unknown unit "${toSafeText(unit)}"`);
};
