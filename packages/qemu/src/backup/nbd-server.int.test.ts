import { execFile } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { MIB } from '@quorate/core/units';
import { describe, expect, it, onTestFinished } from 'vitest';
import { connectSocket } from '../sockets';
import { installedQemu } from '../testing/installed';
import { connectNbd, openNbdClient } from './nbd-client';
import { COMMAND, FIXED_NEWSTYLE, MAGIC, OPTION, uint32, withLength } from './nbd-protocol';
import { type NbdExport, startNbdServer } from './nbd-server';

const NAME = 'disk0.raw';
const run = promisify(execFile);

const serve = async (disk: Partial<NbdExport>) => {
  const dir = mkdtempSync(join(tmpdir(), 'quorate-nbd-'));
  const path = join(dir, 'nbd.sock');
  const exported = { sizeBytes: 64 * MIB, extents: [], read: async () => undefined, ...disk };
  const close = await startNbdServer(path, new Map([[NAME, exported]]));
  onTestFinished(() => close().finally(() => rmSync(dir, { recursive: true })));
  return { dir, path, close };
};

/** Sends the handshake and then reads of these lengths, without reading any reply. */
const sendReads = async (path: string, lengths: readonly number[]) => {
  const socket = await connectSocket(path);
  onTestFinished(() => void socket.destroy());
  const go = withLength(Buffer.concat([withLength(Buffer.from(NAME)), Buffer.alloc(2)]));
  socket.write(Buffer.concat([uint32(FIXED_NEWSTYLE), Buffer.from(MAGIC.option), uint32(OPTION.go), go]));
  for (const length of lengths)
    socket.write(Buffer.concat([uint32(MAGIC.request), uint32(COMMAND.read), Buffer.alloc(16), uint32(length)]));
  return socket;
};

describe('the NBD server', () => {
  it.runIf(installedQemu)('gives qemu-img the content and the holes of a disk', async () => {
    const extents = [
      { offset: MIB, length: 3 * MIB },
      { offset: 7 * MIB, length: 512 },
    ];
    const content = Buffer.alloc(8 * MIB);
    for (const { offset, length } of extents) randomBytes(length).copy(content, offset);
    const read: NbdExport['read'] = async (target, offset) => void content.copy(target, 0, offset);
    const { dir, path } = await serve({ sizeBytes: content.length, extents, read });
    writeFileSync(join(dir, 'expected'), content);
    const url = `nbd+unix:///${NAME}?socket=${path}`;

    await run('qemu-img', ['compare', '-f', 'raw', '-F', 'raw', url, join(dir, 'expected')]);
    const { stdout } = await run('qemu-img', ['map', '--output=json', '-f', 'raw', url]);
    const ranges: { start: number; length: number; data: boolean }[] = JSON.parse(stdout);
    expect(ranges.flatMap(({ start, length, data }) => (data ? { offset: start, length } : []))).toEqual(extents);
    await expect(run('qemu-io', ['-f', 'raw', '-c', 'write 0 512', url])).rejects.toThrow();
    await expect(run('qemu-img', ['info', url.replace(NAME, 'other')])).rejects.toThrow('export not available');
  });

  it('reports a failed read and a read beyond the end, and keeps serving', async ({ signal }) => {
    const { path } = await serve({
      read: async (_, offset) => {
        if (offset === 0) throw new Error('the pack is missing');
      },
    });
    const readAt = async (offset: number) => {
      const client = await openNbdClient(await connectNbd(path), { name: NAME }, signal);
      return client.read(Buffer.alloc(512), offset).finally(client.close);
    };
    await expect(readAt(0)).rejects.toThrow('error number 5');
    await expect(readAt(64 * MIB - 1)).rejects.toThrow('error number 22');
    await readAt(512);
  });

  it('limits the requests in progress, and aborts them when it closes', async () => {
    let started = 0;
    const { path, close } = await serve({
      read: async (_target, _offset, signal) => {
        started += 1;
        await once(signal, 'abort');
      },
    });
    await sendReads(path, new Array(300).fill(512));
    await expect.poll(() => started).toBe(128);
    await close();
    expect(started).toBe(128);
  });

  it('reads no further data until the client has accepted the replies', async () => {
    let started = 0;
    const { path } = await serve({
      read: async () => {
        started += 1;
      },
    });
    const socket = await sendReads(path, [32 * MIB, 32 * MIB, 33 * MIB, 512]);
    await expect.poll(() => started).toBe(2);
    socket.resume();
    // The read of 33 MiB is rejected.
    await expect.poll(() => socket.bytesRead).toBeGreaterThan(64 * MIB + 512);
    expect(started).toBe(3);
  });

  it('keeps the data of a reply until a slow client has accepted it', async () => {
    const content = randomBytes(4 * MIB);
    let started = 0;
    const { path } = await serve({
      read: async (target) => {
        content.copy(target);
        started += 1;
      },
    });
    const socket = await sendReads(path, [content.length, content.length]);
    await expect.poll(() => started).toBe(2);
    const received: Buffer[] = [];
    socket.on('data', (chunk: Buffer) => received.push(chunk)).resume();
    // A reply has a header of 16 bytes.
    const readLastReplies = () => Buffer.concat(received).subarray(-2 * content.length - 16);
    await expect.poll(() => readLastReplies().subarray(0, content.length).equals(content)).toBe(true);
    expect(readLastReplies().subarray(-content.length).equals(content)).toBe(true);
  });

  it('closes connections beyond the limit, and those with an oversized option', async () => {
    const { path } = await serve({});
    const { socket, reader } = await connectNbd(path);
    await reader.take(18);
    for (let count = 1; count < 8; count += 1) await (await connectNbd(path)).reader.take(18);
    await expect((await connectNbd(path)).reader.take(18)).rejects.toThrow('closed');

    socket.write(Buffer.concat([uint32(FIXED_NEWSTYLE), Buffer.from(MAGIC.option), uint32(OPTION.go), uint32(MIB)]));
    await expect(reader.take(1)).rejects.toThrow('closed');
  });
});
