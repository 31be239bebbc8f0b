import { parseLibvirtDomain } from '@quorate/core/vm-import/libvirt';
import { buildDomain } from '@quorate/core/vm-import/testing/libvirt-fixtures';
import { describe, expect, it } from 'vitest';
import { openLibvirtSource } from './import-libvirt';

const SOURCE = `<source file='/images/web.img'/>`;
const RAW = `<driver type='raw'/>${SOURCE}`;
const QCOW2 = `<driver type='qcow2'/>${SOURCE}`;
/** A header of version 3 for a disk of 1 MiB without a backing file. */
const QCOW2_HEADER = `QFI\xfb\0\0\0\x03${'\0'.repeat(21)}\x10`;

const open = (disk: string, start: string, file: { readonly path?: string; readonly isNamedByXml?: boolean } = {}) => {
  const content = Buffer.concat([Buffer.from(start, 'latin1')], 4_096);
  const domain = parseLibvirtDomain(buildDomain({ devices: `<disk type='file'>${disk}<target dev='vda'/></disk>` }));
  const sourceFile = {
    path: 'web.img',
    sizeBytes: content.length,
    storedBytes: content.length,
    read: async ({ offset, length }: { offset: number; length: number }) => content.subarray(offset, offset + length),
    readPart: () => expect.unreachable(),
    ...file,
  };
  return openLibvirtSource(domain, new Map([['vda', sourceFile]]), () => 'choose that file');
};

describe('a raw disk of a libvirt domain', () => {
  it.each([
    ['qcow2', QCOW2_HEADER],
    ['VMDK', 'KDMV'],
    ['VMDK', '# Disk DescriptorFile'],
    ['VHDX', 'vhdxfile'],
    ['VHD', 'conectix'],
    ['VDI', `${' '.repeat(64)}\x7f\x10\xda\xbe`],
    ['gzip', '\x1f\x8b\x08'],
  ])('is rejected if the user supplies a %s file', async (format, start) => {
    await expect(open(RAW, start)).rejects.toMatchObject({
      code: 'IMPORT_SOURCE_INVALID',
      message: expect.stringContaining(`is a ${format} file`),
    });
  });

  it('can have any content only if the XML names both the file and its format', async () => {
    expect(await open(RAW, QCOW2_HEADER, { isNamedByXml: true })).toMatchObject({ parts: [{ format: 'raw' }] });
    await expect(open(SOURCE, QCOW2_HEADER, { isNamedByXml: true })).rejects.toThrow('is a qcow2 file');
    expect(await open(SOURCE, 'data')).toMatchObject({ parts: [{ format: 'raw' }] });
  });
});

describe('a disk whose other files only the XML names', () => {
  it.each([
    ['backingStore', `${QCOW2}<backingStore type='file'><source file='/images/base.img'/></backingStore>`],
    ['dataStore', QCOW2.replace(`img'/>`, `img'><dataStore><source file='/images/data'/></dataStore></source>`)],
  ])('needs a replacement if it has a %s', async (element, disk) => {
    await expect(open(disk, QCOW2_HEADER, { path: '/link-target', isNamedByXml: true })).rejects.toThrow(element);
    await expect(open(disk, QCOW2_HEADER, { path: '/copies/web.img' })).rejects.toThrow(element);
    expect(await open(disk, QCOW2_HEADER, { path: 'merged.qcow2' })).toMatchObject({ parts: [{ format: 'qcow2' }] });
  });

  it('accepts the empty element that ends a chain', async () => {
    const { hardware } = await open(`${QCOW2}<backingStore/>`, QCOW2_HEADER, { isNamedByXml: true });
    expect(hardware.disks).toMatchObject([{ capacityBytes: 2 ** 20 }]);
  });
});

it('lists the internal snapshots of a qcow2 file as not carried over', async () => {
  const listOmitted = async (header: string) => (await open(QCOW2, header)).hardware.omitted.join('\n');
  expect(await listOmitted(`${QCOW2_HEADER.padEnd(63, '\0')}\x02`)).toContain('internal snapshots of vda (2)');
  expect(await listOmitted(QCOW2_HEADER)).not.toContain('snapshots');
});
