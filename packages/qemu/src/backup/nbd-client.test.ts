import { randomBytes } from 'node:crypto';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setImmediate as yieldToEventLoop } from 'node:timers/promises';
import { expect, it, onTestFinished } from 'vitest';
import { listenSocket } from '../sockets';
import { connectNbd } from './nbd-client';

it('loses no data for a slow reader, and fails when the server has closed the connection', async () => {
  const dir = mkdtempSync(join(tmpdir(), 'quorate-nbd-'));
  onTestFinished(() => rmSync(dir, { recursive: true }));
  const data = randomBytes(2_000_000);
  onTestFinished(await listenSocket(join(dir, 'nbd'), (socket) => socket.end(data)));
  const { reader } = await connectNbd(join(dir, 'nbd'));
  const parts: Buffer[] = [];
  for (let count = 0; count < 100; count += 1) {
    await yieldToEventLoop();
    parts.push(await reader.take(20_000));
  }
  expect(Buffer.concat(parts).equals(data)).toBe(true);
  await expect(reader.take(1)).rejects.toMatchObject({ code: 'QEMU_FAILED' });
});
