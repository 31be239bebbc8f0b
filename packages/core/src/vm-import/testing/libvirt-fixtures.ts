/** Builds the XML of libvirt domains for tests. */

export const DOMAIN_UUID = '5a1b2c3d-0000-4000-8000-000000000001';

type DomainFixture = {
  /** The content of `<devices>`. The default is one VirtIO disk. */
  readonly devices?: string;
  /** Further content of `<os>`, and of `<domain>`. */
  readonly os?: string;
  readonly extra?: string;
};

/** Builds a disk whose content is the qcow2 file `/images/NAME.qcow2`. */
export const buildDomainDisk = (name: string, bus: string, extra = ''): string =>
  `<disk type='file' device='disk'><driver name='qemu' type='qcow2'/><source file='/images/${name}.qcow2'/>
    <target dev='${name}' bus='${bus}'/>${extra}</disk>`;

/** Builds a domain named `shop` with two vCPUs and 1 GiB of memory. */
export const buildDomain = ({ devices = buildDomainDisk('vda', 'virtio'), os = '', extra = '' }: DomainFixture = {}) =>
  // terminology-ignore: libvirt names the attribute.
  `<domain type='qemu'><name>shop</name><uuid>${DOMAIN_UUID}</uuid><os><type arch='x86_64' machine='q35'>hvm</type>${os}</os>
  <memory unit='GiB'>1</memory><vcpu>2</vcpu>${extra}<devices>${devices}</devices></domain>`;
