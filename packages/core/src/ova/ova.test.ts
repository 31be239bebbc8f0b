import { describe, expect, it } from 'vitest';
import { readOva } from './ova';
import { layOutTar, listTarFiles } from './tar';
import { buildOvf, buildTar, toFile } from './testing/ovf-fixtures';

const DISK = 'x'.repeat(2_000);
const FILES = { 'vm.ovf': buildOvf(), 'disk0.vmdk': DISK };
const read = (files: Record<string, string>) => readOva(toFile(buildTar(files)));

describe('readOva', () => {
  it.each([
    ['SHA1(disk0.vmdk)= ', 'sha1', 40],
    ['SHA256 (disk0.vmdk) = ', 'sha256', 64],
    ['SHA2-512(./disk0.vmdk)= ', 'sha512', 128],
  ])('locates a disk and reads the checksum after "%s"', async (prefix, algorithm, length) => {
    const archive = buildTar({ ...FILES, 'vm.mf': `${prefix}${'A'.repeat(length)}\r\n` });
    const { diskFiles, notes } = await readOva(toFile(archive));
    const { offset = 0, length: bytes = 0, checksum } = diskFiles[0] ?? {};
    expect(new TextDecoder().decode(archive.subarray(offset, offset + bytes))).toBe(DISK);
    expect(checksum).toEqual({ algorithm, hex: 'a'.repeat(length) });
    expect(notes).toEqual([]);
  });

  it('accepts a directory and the metadata files of macOS, and reports a missing checksum', async () => {
    const { notes } = await read({ './vm/._vm.ovf': '?', './vm/disk0.vmdk': DISK, './vm/vm.ovf': buildOvf() });
    expect(notes).toEqual(['The export has no checksum for disk0.vmdk.']);
  });

  it.each([
    [{ 'vm.ovf': buildOvf() }, 'disk0.vmdk is missing'],
    [{ 'disk0.vmdk': DISK }, 'does not contain an OVF descriptor'],
    [{ ...FILES, 'other.ovf': buildOvf() }, 'several OVF descriptors'],
    [{ ...FILES, './disk0.vmdk': DISK }, 'contains disk0.vmdk twice'],
    [{ ...FILES, 'vm.mf': 'MD5(disk0.vmdk)= 00' }, 'without a SHA-1, SHA-256 or SHA-512 checksum'],
    [{ ...FILES, 'vm.mf': ' '.repeat(70_000) }, 'larger than 64 KiB'],
  ])('rejects invalid archive %#', (files, message) => expect(read(files)).rejects.toThrow(message));

  it('rejects a truncated archive and a file that is no archive', async () => {
    await expect(readOva(toFile(buildTar(FILES).subarray(0, -2_000)))).rejects.toThrow(/truncated: \d+ bytes of disk0/);
    await expect(readOva(toFile(new Uint8Array(4_096).fill(65)))).rejects.toThrow('not a tar archive');
    await expect(readOva(toFile(Uint8Array.of(0x1f, 0x8b, 8)))).rejects.toThrow('compressed with gzip');
  });
});

describe('listTarFiles', () => {
  it('reads long names', async () => {
    const name = `${'n'.repeat(150)}.vmdk`;
    expect([...(await listTarFiles(toFile(buildTar({ [name]: DISK })))).keys()]).toEqual([name]);
  });

  it('reads the size of a 20 GiB file without reading the file', async () => {
    const length = 20 * 2 ** 30;
    const [header] = layOutTar([{ name: 'large.vmdk', sizeBytes: length }]);
    const files = await listTarFiles({ sizeBytes: 512 + length, read: async () => header as Uint8Array });
    expect([...files]).toEqual([['large.vmdk', { offset: 512, length }]]);
  });
});
