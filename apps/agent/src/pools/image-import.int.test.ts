// Imports real files of every format, which qemu-img and the compressors create, into a pool of an agent.

import { execFileSync } from 'node:child_process';
import { createHash, randomBytes } from 'node:crypto';
import { mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { gzipSync } from 'node:zlib';
import {
  baseImageName,
  ImportMessageSchema,
  type ImportRequest,
  imageImportStream,
} from '@quorate/core/storage/image-calls';
import { MIB } from '@quorate/core/units';
import { findProgram } from '@quorate/qemu/import/sandbox';
import { installedQemu } from '@quorate/qemu/testing/installed';
import { afterAll, describe, expect, it } from 'vitest';
import { linkInMemory } from '../testing/link-in-memory';
import { createPoolService } from './service';

const dir = mkdtempSync(join(tmpdir(), 'quorate-import-'));
const poolDir = join(dir, 'pools', 'local');
const link = linkInMemory({ dir });
createPoolService(link.context);
afterAll(async () => {
  await link.close();
  rmSync(dir, { recursive: true, force: true });
});

/** A disk of 4 MiB with one partition, a hole in the middle and data at the end. */
const buildDisk = ({ partitionType = 0x83 } = {}): Buffer => {
  const disk = Buffer.concat([Buffer.alloc(512), randomBytes(MIB - 512), Buffer.alloc(2 * MIB), randomBytes(MIB)]);
  disk.set([0x80, 0, 0, 0, partitionType], 446);
  disk.writeUInt32LE(1, 454);
  disk.writeUInt32LE(disk.length / 512 - 1, 458);
  disk.set([0x55, 0xaa], 510);
  return disk;
};
const DISK = buildDisk();
const qemuImg = (...args: string[]) => execFileSync('qemu-img', args, { cwd: dir, stdio: 'pipe' });
const convert = (options: string, disk = DISK): Buffer => {
  writeFileSync(join(dir, 'disk.raw'), disk);
  qemuImg('convert', '-f', 'raw', '-O', ...options.split(' '), 'disk.raw', 'out.img');
  return readFileSync(join(dir, 'out.img'));
};
const patch = (bytes: Buffer, ...changes: [offset: number, bytes: number[]][]): Buffer => {
  for (const [offset, values] of changes) bytes.set(values, offset < 0 ? bytes.length + offset : offset);
  return bytes;
};

const importBytes = async (bytes: Buffer, overrides: Partial<ImportRequest> = {}) => {
  rmSync(poolDir, { recursive: true, force: true });
  const request: ImportRequest = {
    ...{
      name: 'x',
      pool: { name: 'local', type: 'dir', path: null },
      sha256: null,
      sha512: null,
      declaredFormat: null,
    },
    source: { kind: 'stream', sizeBytes: bytes.length },
    ...overrides,
  };
  const stream = await link.links.open({ node: link.node, stream: imageImportStream }, request, link.context.signal);
  stream.on('error', () => undefined).write(bytes);
  try {
    for await (const line of createInterface({ input: stream })) {
      const message = ImportMessageSchema.parse(JSON.parse(line));
      if (message.kind === 'error') throw Object.assign(new Error(message.message), message);
      if (message.kind !== 'result') continue;
      return { ...message.image, path: join(poolDir, baseImageName({ name: 'x', ...message.image })) };
    }
    throw new Error('the stream ended without a result');
  } finally {
    stream.destroy();
  }
};
const expectImported = async (bytes: Buffer, overrides: Partial<ImportRequest> = {}) => {
  const image = await importBytes(bytes, overrides);
  writeFileSync(join(dir, 'disk.raw'), DISK);
  qemuImg('compare', '-f', 'raw', '-F', image.format, 'disk.raw', image.path);
  expect(image.baseSha256).toBe(createHash('sha256').update(readFileSync(image.path)).digest('hex'));
  expect([readdirSync(poolDir).length, statSync(image.path).mode & 0o777]).toEqual([1, 0o400]);
  return image;
};
const expectRejected = async (bytes: Buffer, message: RegExp, overrides: Partial<ImportRequest> = {}) => {
  await expect(importBytes(bytes, overrides)).rejects.toThrow(message);
  expect(readdirSync(poolDir)).toEqual([]);
};

describe.skipIf(installedQemu === null)('importing an image on a node', () => {
  it('verifies, decompresses and converts a file', async () => {
    const bytes = gzipSync(convert('vmdk -o subformat=streamOptimized'), { level: 1 });
    const sha512 = createHash('sha512').update(bytes).digest('hex');
    expect(await expectImported(bytes, { sha512 })).toMatchObject({
      format: 'qcow2',
      virtualBytes: DISK.length,
      firmware: 'bios',
      sha256: createHash('sha256').update(bytes).digest('hex'),
    });
    await expectRejected(bytes, /checksum mismatch: the SHA-512/, { sha512: '0'.repeat(128) });
  });

  it("stops a decompression at the project's limit, and leaves no file", async () => {
    const bytes = execFileSync('gzip', { input: Buffer.alloc(8 * MIB, 1) });
    await expect(importBytes(bytes, { limit: { project: 'shop', bytes: 4 * MIB } })).rejects.toMatchObject({
      code: 'QUOTA_EXCEEDED',
    });
    expect(readdirSync(poolDir)).toEqual([]);
  });

  it("rejects a file that would use the pool's reserve before it receives the file", async () => {
    await expectRejected(DISK, /requires .* including a reserve/, { source: { kind: 'stream', sizeBytes: 2 ** 50 } });
  });

  it.each([
    ['raw', 'raw'],
    ['qcow2', 'qcow2'],
    ['qcow2 -c', 'qcow2'],
    ['qcow2 -o compat=0.10', 'qcow2'],
    ['qcow2 -o extended_l2=on', 'qcow2'],
    ['vmdk', 'qcow2'],
    ['vmdk -o subformat=streamOptimized', 'qcow2'],
    ['vpc', 'qcow2'],
    ['vpc -o subformat=fixed,force_size=on', 'raw'],
    ['vhdx -o block_size=1M', 'qcow2'],
    ['vdi', 'qcow2'],
    ['vdi -o static=on', 'qcow2'],
  ])('imports %s as %s, and rejects the file if it is truncated', { tags: ['extended'] }, async (options, format) => {
    const bytes = convert(options);
    expect(await expectImported(bytes)).toMatchObject({ format });
    // qemu-img pads a stream-optimized VMDK with up to one grain of zeros.
    const lastBytes = options.includes('stream') ? 70_000 : 2_048;
    for (const length of [Math.floor(bytes.length / 2), bytes.length - lastBytes])
      await expectRejected(bytes.subarray(0, length), /x is (truncated|corrupt)/);
  });

  it.for(['gzip', 'xz', 'zstd'])(
    'decompresses %s into a sparse file',
    { tags: ['extended'] },
    async (tool, { skip }) => {
      skip((await findProgram(tool, link.context.searchPath)) === null, `${tool} is not installed`);
      const bytes = execFileSync(tool, ['-1c'], { input: DISK, maxBuffer: 8 * MIB });
      const { path } = await expectImported(bytes, { declaredFormat: 'raw' });
      expect(statSync(path).blocks * 512).toBeLessThan(3 * MIB);
      await expectRejected(bytes.subarray(0, -4), /x is truncated or corrupt/);
    },
  );

  it('rejects files that refer to other files', { tags: ['extended'] }, async () => {
    const create = (file: string, ...args: string[]): Buffer => {
      qemuImg('create', ...args, file, '4M');
      return readFileSync(join(dir, file));
    };
    await expectRejected(create('parent.vmdk', '-f', 'vmdk').subarray(0, 600), /truncated/);
    await expectRejected(create('child.vmdk', '-f', 'vmdk', '-b', 'parent.vmdk', '-F', 'vmdk'), /VMDK snapshot/);
    await expectRejected(create('a.vmdk', '-f', 'vmdk', '-o', 'subformat=twoGbMaxExtentSparse'), /VMDK descriptor/);
    await expectRejected(readFileSync(join(dir, 'a-s001.vmdk')), /one part of a VMDK/);
    await expectRejected(gzipSync(create('b.qcow2', '-f', 'qcow2', '-b', 'parent.vmdk', '-F', 'vmdk')), /backing file/);
    await expectRejected(create('c.qcow2', '-f', 'qcow2', '-o', 'data_file=c.raw'), /external data file/);
    await expectRejected(patch(convert('vpc'), [63, [4]], [63 - 512, [4]]), /differencing VHD/);
    await expectRejected(patch(convert('vdi'), [0x4c, [4]]), /differencing VDI/);
  });

  it('names archives instead of importing them as raw disks', { tags: ['extended'] }, async () => {
    writeFileSync(join(dir, 'small'), 'text');
    await expectRejected(execFileSync('tar', ['-c', 'small'], { cwd: dir }), /tar archive/, { declaredFormat: 'raw' });
    await expectRejected(gzipSync(gzipSync('text')), /compressed more than once/, { declaredFormat: 'raw' });
  });

  it('detects the firmware inside a converted disk', { tags: ['extended'] }, async () => {
    expect(await importBytes(convert('vdi', buildDisk({ partitionType: 0xef })))).toMatchObject({ firmware: 'uefi' });
  });
});
