/** The tests of VM imports that every type of storage pool must pass. */

import { execFileSync } from 'node:child_process';
import { createHash, randomBytes, randomUUID } from 'node:crypto';
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { finished } from 'node:stream/promises';
import { gzipSync } from 'node:zlib';
import { volumeCalls } from '@quorate/core/storage/pool-calls';
import { MIB } from '@quorate/core/units';
import { backupCalls } from '@quorate/core/vm-backups/backup-calls';
import { type Extent, encodeExtents } from '@quorate/core/vm-import/extents';
import { buildVma } from '@quorate/core/vm-import/testing/build-vma';
import type { Md5 } from '@quorate/core/vm-import/vma-header';
import { vmCalls } from '@quorate/core/vms/vm-calls';
import { type ImportPart, vmImportCalls, vmImportUploadStream } from '@quorate/core/vms/vm-import-calls';
import { tinyGuestImage } from '@quorate/qemu/tiny-guest';
import { expect, it } from 'vitest';
import type { openPoolNode } from './pool-suite';
import { createSpec, signal } from './test-node';

type PoolNode = Awaited<ReturnType<typeof openPoolNode>>;
type ImportOptions = { readonly disks?: number; readonly idleTimeoutMs?: number };

const DISK_BYTES = 4 * MIB;
const POLL = { timeout: 45_000, interval: 20 };

const md5: Md5 = (parts) => parts.reduce((hash, part) => hash.update(part), createHash('md5')).digest();

/** Starts the import of one part into disks of `DISK_BYTES`, and waits until the node expects data. */
const startImport = async (node: PoolNode, part: Omit<ImportPart, 'id'>, options: ImportOptions = {}) => {
  const { disks = 1, idleTimeoutMs = 60_000 } = options;
  const jobId = randomUUID();
  const volumes = Array.from({ length: disks }, () => node.newVolume());
  const targets = volumes.map((volume, index) => ({
    kind: 'disk' as const,
    device: `disk${index}`,
    volume,
    sizeBytes: DISK_BYTES,
  }));
  const firmware = { arch: 'x86_64', secureBoot: false } as const;
  const receive = () =>
    node.call(vmImportCalls.receive, { jobId, parts: [{ ...part, id: 'part', targets }], firmware, idleTimeoutMs });
  const outcome = receive().catch((error: unknown) => error);
  const getPosition = () => node.call(vmImportCalls.position, { jobId });
  await expect.poll(getPosition, POLL).toMatchObject({ state: 'receiving' });
  const open = (offset: number, isLast: boolean) =>
    node.links.open({ node: node.node, stream: vmImportUploadStream }, { jobId, part: 'part', offset, isLast }, signal);
  /** Sends the last extents of the part. The node closes the stream if it rejects them. */
  const finish = async (offset: number, extents: readonly Extent[]): Promise<void> => {
    const stream = await open(offset, true);
    await finished(stream.end(Buffer.concat(encodeExtents(extents))).resume()).catch(() => undefined);
  };
  return { jobId, volumes, receive, outcome, getPosition, open, finish };
};

/** Lists the volumes and the temporary files. An RBD pool has those files in the node's local pool. */
const listFiles = async ({ driver, dir }: PoolNode) => {
  const local = readdirSync(dir, { recursive: true, encoding: 'utf8' });
  return [...(await driver.names()), ...local.filter((name) => /\.quorate-(import|part)-|^imports\/./.test(name))];
};

const expectContent = (node: PoolNode, volume: Parameters<PoolNode['locate']>[0] | undefined, content: Uint8Array) => {
  const { path, format } = node.locate(volume ?? expect.unreachable());
  writeFileSync(join(node.dir, 'expected'), content);
  execFileSync('qemu-img', ['compare', '-f', 'raw', '-F', format, join(node.dir, 'expected'), path]);
};

export const testImports = (open: () => Promise<PoolNode>): void => {
  it('continues a sparse raw disk through another link, and boot-tests it without changing it', async () => {
    const node = await open();
    const content = Buffer.concat([tinyGuestImage()], DISK_BYTES);
    randomBytes(MIB).copy(content, 3 * MIB);
    const extents = [0, 3 * MIB].map((offset) => ({ offset, data: content.subarray(offset, offset + MIB) }));
    const checksum = { algorithm: 'sha1', hex: createHash('sha1').update(content).digest('hex') } as const;
    const upload = await startImport(node, { format: 'raw', sizeBytes: DISK_BYTES, checksum });
    await expect(upload.open(1, false)).rejects.toMatchObject({ code: 'CONFLICT' });
    (await upload.open(0, true)).write(Buffer.concat(encodeExtents(extents)).subarray(0, -1_000));
    await expect.poll(upload.getPosition, POLL).toMatchObject({ offset: DISK_BYTES - 1_000 });
    await node.disconnect();
    node.reconnect();
    await upload.finish(3 * MIB, extents.slice(1));
    await upload.receive();

    const disks = upload.volumes.map((volume) => ({ volume, sizeBytes: DISK_BYTES, image: null }));
    const spec = createSpec({ hardwareVersion: 2, disks, imported: { isSourceOff: false } }, node.pool.name);
    expect(await node.call(backupCalls.bootTest, { spec })).toMatchObject({ outcome: 'passed' });
    const start = node.call(vmCalls.start, { id: spec.id, fence: '1', spec });
    await expect(start).rejects.toMatchObject({ code: 'IMPORT_NOT_CONFIRMED' });
    expectContent(node, upload.volumes[0], content);
  });

  it('converts an image, and enlarges it to the declared size', { tags: ['extended'] }, async () => {
    const node = await open();
    const content = randomBytes(MIB);
    writeFileSync(join(node.dir, 'disk.raw'), content);
    execFileSync('qemu-img', ['convert', '-f', 'raw', '-O', 'vmdk', 'disk.raw', 'disk.vmdk'], { cwd: node.dir });
    const data = readFileSync(join(node.dir, 'disk.vmdk'));
    const { finish, outcome, volumes } = await startImport(node, { format: null, sizeBytes: data.length });
    await finish(0, [{ offset: 0, data }]);
    expect(await outcome).toEqual({ notes: [] });
    expectContent(node, volumes[0], content);
    for (const volume of volumes)
      expect(await node.call(volumeCalls.inspect, { volume })).toMatchObject({ virtualBytes: DISK_BYTES });
  });

  it('unpacks a VMA stream, and creates no disk unless all of it is intact', { tags: ['extended'] }, async () => {
    const node = await open();
    const before = await listFiles(node);
    const devices = [0, 1].map((index) => ({ name: `disk${index}`, content: randomBytes(MIB), sizeBytes: DISK_BYTES }));
    const build = (count: number) =>
      buildVma({ config: '', devices, arrange: (clusters) => [...clusters].reverse().slice(0, count) }, md5);
    const importArchive = async (data: Uint8Array) => {
      const { finish, outcome, volumes } = await startImport(node, { format: 'vma', sizeBytes: null }, { disks: 2 });
      await finish(0, [{ offset: 0, data }]);
      return { volumes, result: await outcome };
    };
    expect((await importArchive(build(127))).result).toMatchObject({ code: 'IMPORT_SOURCE_INVALID' });
    // All clusters arrive, and only the checksum of gzip is missing.
    expect((await importArchive(gzipSync(build(128)).subarray(0, -8))).result).toMatchObject({ code: 'IMAGE_INVALID' });
    expect(await listFiles(node)).toEqual(before);
    const { volumes, result } = await importArchive(gzipSync(build(128)));
    expect(result).toEqual({ notes: [] });
    for (const [index, { content }] of devices.entries()) expectContent(node, volumes[index], content);
  });

  it('keeps the zero blocks of a VMA stream apart from clusters that came earlier', async () => {
    const node = await open();
    const content = randomBytes(MIB);
    // The first, the last and one more block of each cluster are zero.
    for (let cluster = 0; cluster < MIB; cluster += 65_536)
      for (const block of [0, 7, 15]) content.fill(0, cluster + block * 4_096, cluster + (block + 1) * 4_096);
    const order = [1, 0, 2, 3, 5, 4, 6];
    const data = buildVma(
      {
        config: '',
        devices: [{ name: 'disk0', content }],
        arrange: (clusters) => [...clusters].map(({ id, index }) => ({ id, index: order[index] ?? index })),
      },
      md5,
    );
    const { finish, outcome, volumes } = await startImport(node, { format: 'vma', sizeBytes: null });
    await finish(0, [{ offset: 0, data }]);
    expect(await outcome).toEqual({ notes: [] });
    expectContent(node, volumes[0], content);
  });

  it('leaves nothing behind after a short upload, a cancellation or a silent client', {
    tags: ['extended'],
  }, async () => {
    const node = await open();
    const before = await listFiles(node);
    const part = { format: 'raw', sizeBytes: DISK_BYTES } as const;
    const short = await startImport(node, part);
    await short.finish(0, [{ offset: 0, data: randomBytes(MIB) }]);
    expect(await short.outcome).toMatchObject({ code: 'IMPORT_SOURCE_INVALID' });
    const abandoned = await startImport(node, part, { idleTimeoutMs: 2_000 });
    expect(await abandoned.outcome).toMatchObject({ code: 'TIMEOUT', data: { isFinal: true } });
    const { jobId, open: openUpload } = await startImport(node, part);
    (await openUpload(0, false)).write(Buffer.concat(encodeExtents([{ offset: 0, data: randomBytes(2 * MIB) }])));
    await node.call(vmImportCalls.discard, { jobId });
    expect(await listFiles(node)).toEqual(before);
  });
};
