/** Lists the parts of an OVF descriptor that the import does not carry over. See `vm-import/xml.ts`. */
import {
  findAll,
  getAttribute,
  getText,
  listUnconsumed,
  take,
  takeSubtrees,
  type XmlListing,
  type XmlNode,
} from '../vm-import/xml';
import { getResourceType, ITEM_ELEMENTS, RESOURCE_TYPES, takeItem } from './ovf-items';

type Descriptor = { readonly envelope: XmlNode; readonly hardware: XmlNode; readonly items: readonly XmlNode[] };

// terminology-ignore: VirtualBox names the element.
const CONTAINERS =
  /^(envelope|references|virtualsystem(collection)?|(disk|product|virtualhardware)section|machine|hardware)$/;
/** These elements explain the descriptor to its reader, or were used to select the items. */
const EXPLANATIONS = ['info', 'strings', 'networksection', 'deploymentoptionsection', 'category'];
const ANY = /^/;

const listing: XmlListing = {
  isContainer: ({ name }) => CONTAINERS.test(name),
  identify: (node) => {
    if (ITEM_ELEMENTS.includes(node.name))
      return [
        getText(node, 'elementname') || getText(node, 'description') || getText(node, 'caption'),
        getText(node, 'resourcesubtype'),
      ];
    // A URL can contain a password.
    const file = /^[\w .-]+$/.exec(getAttribute(node, 'href'))?.[0];
    return [file ?? (getAttribute(node, 'key') || getAttribute(node, 'diskid') || getAttribute(node, 'type'))];
  },
};

const takeExplanations = (node: XmlNode): void => {
  if (!listing.isContainer(node) && node.consumed.size === 0) return;
  take(node, { required: ANY, version: ANY, buildid: ANY });
  takeSubtrees(EXPLANATIONS.flatMap((name) => findAll(node, name)));
  node.children.forEach(takeExplanations);
};

/** Consumes the devices that every VM in Quorate has. The medium in a CD drive is only listed. */
const takeStandardDevices = (items: readonly XmlNode[]): void => {
  const { ideController, cdDrive, dvdDrive, serialPort, graphics } = RESOURCE_TYPES;
  const ofType = (...types: number[]) => items.filter((item) => types.includes(getResourceType(item)));
  const sataControllers = items.filter((item) => /ahci|sata/i.test(getText(item, 'resourcesubtype')));
  const devices = [...ofType(ideController, cdDrive, dvdDrive, graphics), ...ofType(serialPort).slice(0, 1)];
  for (const item of [...devices, ...sataControllers]) takeItem(item, ['resourcesubtype', 'automaticallocation']);
};

/** Returns the entries for `omitted`. Call it last. The items of other deployment options are not listed. */
export const listUnconsumedOvf = ({ envelope, hardware, items }: Descriptor): string[] => {
  takeStandardDevices(items);
  takeExplanations(envelope);
  takeSubtrees(findAll(hardware, 'system'));
  const others = hardware.children.filter(({ name }) => !ITEM_ELEMENTS.includes(name));
  const devices = listUnconsumed({ ...hardware, children: items }, listing);
  const settings = listUnconsumed({ ...hardware, children: others }, listing);
  takeSubtrees([hardware]);
  return [...devices, ...listUnconsumed(envelope, listing), ...settings];
};
