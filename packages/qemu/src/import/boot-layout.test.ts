import { describe, expect, it } from 'vitest';
import type { ImageFile } from './allocation';
import { detectDiskFirmware, detectIsoFirmware, HEAD_BYTES } from './boot-layout';
import { detectImage } from './formats';

const EFI_SYSTEM = 'C12A7328-F81F-11D2-BA4B-00A0C93EC93B';
const MICROSOFT_RESERVED = 'E3C9E316-0B5C-4DB8-817D-F92DF00215AE';
const LINUX = '0FC63DAF-8483-4772-8E79-3D69D8477DE4';

/** The first three fields of a GUID are stored in little-endian order. */
const encodeGuid = (guid: string): Buffer =>
  Buffer.concat(
    guid
      .split('-')
      .map((field, index) => (index < 3 ? Buffer.from(field, 'hex').reverse() : Buffer.from(field, 'hex'))),
  );

/** Builds a disk of 256 sectors whose partitions end at sector 200. */
const buildGptDisk = (types: readonly string[], bootCode = ''): Buffer => {
  const disk = Buffer.alloc(2 * HEAD_BYTES);
  disk.write(bootCode, 'hex');
  disk.write('55aa', 510, 'hex');
  disk.write('EFI PART', 512);
  for (const [offset, value] of Object.entries({ 32: 255, 72: 2, 80: 128, 84: 128 }))
    disk.writeUInt32LE(value, 512 + Number(offset));
  types.forEach((type, index) => {
    disk.set(encodeGuid(type), 1_024 + 128 * index);
    disk.writeUInt32LE(199, 1_024 + 128 * index + 40);
  });
  return disk;
};

/** Builds an ISO image of 20 sectors with one boot entry for each platform ID. */
const buildIso = ([first, ...others]: readonly number[]): Buffer => {
  const iso = Buffer.alloc(20 * 2_048);
  iso.write('\x01CD001', 16 * 2_048);
  iso.writeUInt32LE(20, 16 * 2_048 + 80);
  iso.writeUInt16LE(2_048, 16 * 2_048 + 128);
  if (first === undefined) return iso;
  iso.write('\0CD001\x01EL TORITO SPECIFICATION', 17 * 2_048);
  iso.writeUInt32LE(19, 17 * 2_048 + 0x47);
  iso.set([1, first], 19 * 2_048);
  for (const [index, platform] of others.entries()) iso.set([0x91, platform, 1], 19 * 2_048 + 64 * (index + 1));
  return iso;
};

const toFile = (bytes: Buffer): ImageFile => ({
  name: 'x',
  sizeBytes: bytes.length,
  read: async (offset, length) => Buffer.concat([bytes.subarray(offset), Buffer.alloc(0)], length),
});

describe('firmware detection', () => {
  it.each([
    ['an EFI system partition and no boot code', buildGptDisk([LINUX, EFI_SYSTEM]), 'uefi'],
    ['an EFI system partition and GRUB', buildGptDisk([LINUX, EFI_SYSTEM], 'eb6390'), 'bios'],
    ["an EFI system partition and Parted's boot code", buildGptDisk([EFI_SYSTEM], 'fab800108ed0bc00b0b8'), 'uefi'],
    ['the partitions of Windows', buildGptDisk([EFI_SYSTEM, MICROSOFT_RESERVED], '33c08ed0'), 'uefi'],
    ['no EFI system partition', buildGptDisk([LINUX]), 'bios'],
  ])('chooses the firmware for a disk with %s', (_, disk, firmware) => {
    expect(detectDiskFirmware(disk.subarray(0, HEAD_BYTES))).toBe(firmware);
  });

  it.each([
    [[0xef], 'uefi'],
    [[0, 0xef], 'bios'],
    [[0xef, 0], 'bios'],
    [[], 'bios'],
  ])('chooses the firmware for an ISO image with the boot platforms %j', async (platforms, firmware) => {
    expect(await detectIsoFirmware(toFile(buildIso(platforms)))).toBe(firmware);
  });
});

describe('truncation', () => {
  it('rejects an ISO image that is shorter than its volume', async () => {
    expect(await detectImage(toFile(buildIso([0])), null)).toMatchObject({ format: 'iso' });
    await expect(detectImage(toFile(buildIso([0]).subarray(0, -1)), null)).rejects.toThrow(/x is truncated/);
  });

  it('accepts a missing backup partition table only if the format is declared, and never a missing partition', async () => {
    const truncate = (sectors: number) => toFile(buildGptDisk([LINUX]).subarray(0, 512 * sectors));
    expect(await detectImage(truncate(256), null)).toMatchObject({ format: 'raw' });
    await expect(detectImage(truncate(200), null)).rejects.toThrow(/x is truncated/);
    expect(await detectImage(truncate(200), 'raw')).toMatchObject({ format: 'raw' });
    await expect(detectImage(truncate(199), 'raw')).rejects.toThrow(/x is truncated/);
  });
});
