import { createHash } from 'node:crypto';
import { describe, expect, it } from 'vitest';
import { buildTar } from '../ova/testing/ovf-fixtures';
import { buildVma, generateVma, type VmaFixture } from './testing/build-vma';
import { openVma } from './vma';
import type { Md5 } from './vma-header';

const CLUSTER = 65_536;
const HEADER_BYTES = 12_800;
const md5: Md5 = (parts) => parts.reduce((hash, part) => hash.update(part), createHash('md5')).digest();

/** The blocks 0, 3, 6 and so on are zero. The size is not a multiple of a block. */
const SYSTEM = Uint8Array.from({ length: 5 * CLUSTER + 4_608 }, (_, at) => ((at >> 12) % 3 === 0 ? 0 : 1 + (at % 251)));
const FIXTURE: VmaFixture = {
  config: 'name: web\n',
  devices: [
    { name: 'drive-scsi0', content: SYSTEM },
    { name: 'drive-scsi1', content: Uint8Array.of(9), sizeBytes: 100 * CLUSTER },
  ],
};

async function* split(bytes: Uint8Array, length = CLUSTER): AsyncGenerator<Uint8Array> {
  for (let offset = 0; offset < bytes.length; offset += length) yield bytes.subarray(offset, offset + length);
}

const extract = async (archive: Uint8Array, chunkBytes?: number): Promise<Buffer[]> => {
  const { header, writes } = await openVma(split(archive, chunkBytes), md5);
  const contents = new Map(header.devices.map((device) => [device, Buffer.alloc(device.sizeBytes)]));
  for await (const { device, offset, data } of writes) contents.get(device)?.set(data, offset);
  return [...contents.values()];
};

const flip = (offset: number): Uint8Array =>
  buildVma(FIXTURE, md5).map((byte, at) => (at === offset ? byte ^ 1 : byte));
const invalid = (message: string) => ({ code: 'IMPORT_SOURCE_INVALID', message: expect.stringContaining(message) });

describe('openVma', () => {
  it.each([511, 4_096, 2 ** 20])('reads clusters in any order from chunks of %d bytes', async (chunkBytes) => {
    const archive = buildVma({ ...FIXTURE, arrange: (clusters) => [...clusters].reverse() }, md5);
    const [system, data] = await extract(archive, chunkBytes);
    expect(system?.equals(SYSTEM)).toBe(true);
    expect(data?.equals(Buffer.concat([Uint8Array.of(9)], 100 * CLUSTER))).toBe(true);
  });

  it('returns the configuration, and views of the input instead of copies', async () => {
    const archive = buildVma(FIXTURE, md5);
    const { header, writes } = await openVma(split(archive), md5);
    expect([...header.files]).toEqual([['qemu-server.conf', 'name: web\n']]);
    expect((await writes.next()).value?.data.buffer).toBe(archive.buffer);
  });

  it('rejects an archive that is truncated anywhere, also between two extents', async () => {
    const archive = buildVma(FIXTURE, md5);
    const lastExtent = archive.length - 512;
    for (const length of [100, 12_300, HEADER_BYTES, HEADER_BYTES + 100, HEADER_BYTES + 5_000, archive.length - 1])
      await expect(extract(archive.subarray(0, length))).rejects.toMatchObject(invalid('truncated'));
    await expect(extract(archive.subarray(0, lastExtent))).rejects.toThrow('53 of the 100 clusters of drive-scsi1');
  });

  it.each([
    ['a changed configuration', () => flip(12_315), 'header of the VMA file is corrupt'],
    ['a changed extent', () => flip(HEADER_BYTES + 41), 'checksum of an extent'],
    ['bytes after its end', () => Buffer.concat([buildVma(FIXTURE, md5), Buffer.alloc(512)]), 'signature'],
    [
      'a repeated cluster',
      () => buildVma({ ...FIXTURE, arrange: (all) => [{ id: 1, index: 2 }, ...all] }, md5),
      'twice',
    ],
    [
      'a cluster outside its disk',
      () => buildVma({ ...FIXTURE, arrange: () => [{ id: 1, index: 6 }] }, md5),
      'outside',
    ],
    ['an unknown device', () => buildVma({ ...FIXTURE, arrange: () => [{ id: 3, index: 0 }] }, md5), 'unknown device'],
    [
      'the extents of another backup',
      () =>
        Buffer.concat(
          [...generateVma(FIXTURE, md5)].with(1, [...generateVma({ ...FIXTURE, uuidByte: 8 }, md5)][1] ?? SYSTEM),
        ),
      'another backup',
    ],
    [
      'a path as the name of a device',
      () => buildVma({ ...FIXTURE, devices: [{ name: '../disk', content: SYSTEM }] }, md5),
      'is invalid',
    ],
    [
      'an absurd size',
      () =>
        buildVma({ config: '', devices: [{ name: 'a', content: SYSTEM, sizeBytes: 2 ** 60 }], arrange: () => [] }, md5),
      'larger than 64 TiB',
    ],
    ['a container', () => buildTar({ './etc/vzdump/pct.conf': 'arch: amd64' }), 'backup of a container'],
    ['another tar archive', () => buildTar({ './bin/sh': '' }), 'is a tar archive'],
    ['an index of Backup Server', () => Uint8Array.of(47, 127, 65, 237, 145, 253, 15, 205), 'Proxmox Backup Server'],
  ])('rejects a file with %s', (_, build, message) => expect(extract(build())).rejects.toMatchObject(invalid(message)));

  it('releases its input after an error', async () => {
    for (const archive of [flip(12_315), flip(HEADER_BYTES + 41)]) {
      const input = split(archive, 512);
      await expect(openVma(input, md5).then(({ writes }) => writes.next())).rejects.toThrow('corrupt');
      expect((await input.next()).done).toBe(true);
    }
  });

  it('addresses the end of a sparse disk of 200 GiB', { tags: ['extended'], timeout: 120_000 }, async () => {
    const sizeBytes = 200 * 2 ** 30;
    const content = {
      length: sizeBytes,
      subarray: (start: number) => new Uint8Array(start === sizeBytes - CLUSTER ? [1] : []),
    };
    const devices = [{ name: 'drive-scsi0', content: content as Uint8Array }];
    const reader = await openVma(
      (async function* () {
        yield* generateVma({ config: '', devices }, md5);
      })(),
      md5,
    );
    const offsets: number[] = [];
    for await (const { offset } of reader.writes) offsets.push(offset);
    expect(offsets).toEqual([sizeBytes - CLUSTER]);
    expect(reader.getProgress()).toEqual({ doneBytes: sizeBytes, totalBytes: sizeBytes });
  });
});
