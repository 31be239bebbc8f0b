/** Builds OVF descriptors and tar archives for tests. The descriptors have the structure of VMware's exports. */
import { layOutTar, type RandomAccessFile } from '../tar';

export type OvfFixture = {
  readonly name?: string;
  readonly cpus?: number;
  readonly memoryMib?: number;
  /** VMware's name of the guest system, such as `windows2019srv_64Guest`. */
  readonly osType?: string;
  readonly firmware?: 'bios' | 'uefi';
  readonly secureBoot?: boolean;
  readonly tpm?: boolean;
  /** A disk without `file` is empty. */
  readonly disks?: readonly { readonly file?: string; readonly capacityBytes: number; readonly isGzip?: boolean }[];
  readonly nics?: readonly { readonly network: string; readonly mac?: string }[];
  /** More XML for the hardware section. */
  readonly hardware?: string;
};

/** Builds a hardware item from its properties. */
export const buildItem = (properties: Record<string, string | number | undefined>, attributes = ''): string => {
  const elements = Object.entries(properties).map(([name, value]) =>
    value === undefined ? '' : `<rasd:${name}>${value}</rasd:${name}>`,
  );
  return `<Item ${attributes}>${elements.join('')}</Item>`;
};

const buildHardware = ({ cpus = 1, memoryMib = 64, tpm = false, disks = [], nics = [] }: OvfFixture): string[] => [
  buildItem({ InstanceID: 1, ResourceType: 3, VirtualQuantity: cpus }),
  buildItem({ AllocationUnits: 'byte * 2^20', InstanceID: 2, ResourceType: 4, VirtualQuantity: memoryMib }),
  buildItem({ InstanceID: 3, ResourceSubType: 'lsilogic', ResourceType: 6 }),
  tpm ? buildItem({ InstanceID: 4, ResourceSubType: 'vmware.vtpm', ResourceType: 1 }) : '',
  ...disks.map((_, index) =>
    buildItem({
      AddressOnParent: index,
      HostResource: `ovf:/disk/disk${index}`,
      InstanceID: 100 + index,
      Parent: 3,
      ResourceType: 17,
    }),
  ),
  ...nics.map(({ network, mac }, index) =>
    buildItem({
      Address: mac,
      Connection: network,
      InstanceID: 200 + index,
      ResourceSubType: 'VmxNet3',
      ResourceType: 10,
    }),
  ),
];

/** Builds a descriptor. By default, the VM has one CPU, 64 MiB of memory, one disk and one NIC. */
export const buildOvf = (fixture: OvfFixture = {}): string => {
  const { name = 'appliance', osType = 'debian12_64Guest', firmware, secureBoot = false, hardware = '' } = fixture;
  const { disks = [{ file: 'disk0.vmdk', capacityBytes: 2 ** 20 }], nics = [{ network: 'VM Network' }] } = fixture;
  const files = disks.map(({ file, isGzip }, index) =>
    file === undefined
      ? ''
      : `<File ovf:href="${file}" ovf:id="file${index}"${isGzip ? ' ovf:compression="gzip"' : ''}/>`,
  );
  const diskElements = disks.map(({ file, capacityBytes }, index) => {
    const reference = file === undefined ? '' : ` ovf:fileRef="file${index}"`;
    return `<Disk ovf:capacity="${capacityBytes}" ovf:diskId="disk${index}"${reference}/>`;
  });
  return `<?xml version="1.0" encoding="UTF-8"?>
<Envelope xmlns="http://schemas.dmtf.org/ovf/envelope/1" xmlns:ovf="http://schemas.dmtf.org/ovf/envelope/1"
  xmlns:rasd="http://schemas.dmtf.org/wbem/wscim/1/cim-schema/2/CIM_ResourceAllocationSettingData"
  xmlns:vmw="http://www.vmware.com/schema/ovf">
<References>${files.join('')}</References>
<DiskSection>${diskElements.join('')}</DiskSection>
<VirtualSystem ovf:id="${name}">
<OperatingSystemSection ovf:id="1" vmw:osType="${osType}"/>
<VirtualHardwareSection>
${buildHardware({ ...fixture, disks, nics }).join('\n')}${hardware}
<vmw:Config vmw:key="firmware" vmw:value="${firmware === 'uefi' ? 'efi' : 'bios'}"/>
<vmw:Config vmw:key="bootOptions.efiSecureBootEnabled" vmw:value="${secureBoot}"/>
</VirtualHardwareSection>
</VirtualSystem>
</Envelope>
`;
};

/** Builds a tar archive in memory. */
export const buildTar = (files: Readonly<Record<string, string | Uint8Array>>): Uint8Array => {
  const entries = Object.entries(files).map(([name, content]) => {
    const bytes = typeof content === 'string' ? new TextEncoder().encode(content) : content;
    return { name, sizeBytes: bytes.length, bytes };
  });
  return Uint8Array.from(layOutTar(entries).flatMap((part) => [...(part instanceof Uint8Array ? part : part.bytes)]));
};

/** Presents bytes as a file. */
export const toFile = (bytes: Uint8Array): RandomAccessFile => ({
  sizeBytes: bytes.length,
  read: async ({ offset, length }) => bytes.subarray(offset, offset + length),
});
