/** Measures how long a guest is paused for a snapshot, from the timestamps of QEMU's events. */

import { randomBytes } from 'node:crypto';
import { closeSync, openSync, readFileSync, writeSync } from 'node:fs';
import path from 'node:path';
import { createInterface } from 'node:readline';
import { MIB } from '@quorate/core/units';
import { withoutPadding } from '@quorate/core/vms/guest-memory';
import { FILES } from '@quorate/qemu/arguments';
import { connectSocket } from '@quorate/qemu/sockets';
import * as z from 'zod';

type RunCommand = (execute: string, args?: object) => Promise<void>;

/** The firmware and the tiny guest use only the first and the last few MiB of the memory. */
const RESERVED_BYTES = 4 * MIB;
const MessageSchema = z.object({
  event: z.string().optional(),
  timestamp: z.object({ seconds: z.number(), microseconds: z.number() }).optional(),
  return: z.unknown().optional(),
  error: z.unknown().optional(),
});

/** Fills the memory of the tiny guest in `dir` with random data, because QEMU does not save pages of zeros. */
export const fillGuestMemory = (dir: string, memoryBytes: number): void => {
  const pid = readFileSync(path.join(dir, FILES.pid), 'utf8').trim();
  const mapping = [...readFileSync(`/proc/${pid}/maps`, 'utf8').matchAll(/^(\w+)-(\w+) rw-/gm)]
    .map(([, start = '', end = '']) => ({ start: Number.parseInt(start, 16), end: Number.parseInt(end, 16) }))
    .find(({ start, end }) => withoutPadding(end - start) === memoryBytes);
  if (mapping === undefined) throw new Error("the guest's memory was not found in the QEMU process");
  const data = randomBytes(MIB);
  const fd = openSync(`/proc/${pid}/mem`, 'r+');
  try {
    for (let address = mapping.start + RESERVED_BYTES; address < mapping.end - RESERVED_BYTES; address += MIB)
      writeSync(fd, data, 0, MIB, address);
  } finally {
    closeSync(fd);
  }
};

/** Returns the sum of the guest's pauses during `createSnapshot`, in milliseconds. `run` sends a QMP command. */
export const measurePause = async (dir: string, createSnapshot: (run: RunCommand) => Promise<void>) => {
  const socket = await connectSocket(path.join(dir, 'qmp-spare.sock'));
  const lines = createInterface({ input: socket })[Symbol.asyncIterator]();
  let stoppedAtMs = 0;
  let pausedMs = 0;
  const run: RunCommand = async (execute, args = {}) => {
    socket.write(`${JSON.stringify({ execute, arguments: args })}\n`);
    for (let line = await lines.next(); !line.done; line = await lines.next()) {
      const { event, timestamp, error, return: result } = MessageSchema.parse(JSON.parse(line.value));
      // A command of the human monitor returns its error as text.
      if (error !== undefined || (typeof result === 'string' && result !== '')) throw new Error(line.value);
      if (result !== undefined) return;
      const timeMs = (timestamp?.seconds ?? 0) * 1_000 + (timestamp?.microseconds ?? 0) / 1_000;
      if (event === 'STOP') stoppedAtMs = timeMs;
      if (event === 'RESUME') pausedMs += timeMs - stoppedAtMs;
    }
    throw new Error(`the QEMU in ${dir} has exited`);
  };
  try {
    await run('qmp_capabilities');
    await createSnapshot(run);
    // The response follows all earlier events.
    await run('query-status');
    if (pausedMs === 0) throw new Error('the snapshot did not pause the guest, so it has no memory');
    return pausedMs;
  } finally {
    socket.destroy();
  }
};
