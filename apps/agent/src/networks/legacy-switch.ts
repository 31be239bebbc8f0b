/**
 * Supervises the virtual switch that Quorate 0.3.2 left running, until the last VM that 0.3.2 started has stopped. The
 * switch's program is a file that 0.3.2 wrote to the networks directory.
 */
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import type { Launcher } from '@quorate/qemu/launcher';
import { connectSocket } from '@quorate/qemu/sockets';
import { z } from 'zod';

const FILES = { program: 'switch.mjs', socket: 'switch.sock', log: 'switch.log' } as const;
const RESPONSE_TIMEOUT_MS = 5_000;
const StatusSchema = z.object({
  ports: z.array(z.object({ vm: z.string(), receivedBytes: z.number(), sentBytes: z.number() })),
});

/** Returns the operations on the switch in `dir`. Both throw if a running switch does not respond. */
export const createLegacySwitch = (dir: string, launcher: Pick<Launcher, 'helper'>) => {
  /** `look` makes the switch reload the NIC files, and `end` stops it. Returns null if the switch is not running. */
  const sendCommand = async (command: 'look' | 'end'): Promise<string | null> => {
    const socket = await connectSocket(join(dir, FILES.socket)).catch(() => null);
    socket?.setTimeout(RESPONSE_TIMEOUT_MS, () => socket.destroy()).write(command);
    return socket && text(socket);
  };
  return {
    /** Returns the traffic counters of each NIC with its VM's ID, and restarts a switch that was killed. */
    reconcile: async () => {
      const response = await sendCommand('look');
      if (response !== null) return StatusSchema.parse(JSON.parse(response)).ports;
      await rm(join(dir, FILES.socket), { force: true });
      const args = [join(dir, FILES.program)];
      await launcher.helper({
        name: 'quorate-switch',
        file: process.execPath,
        args,
        cwd: dir,
        logPath: join(dir, FILES.log),
      });
      return [];
    },
    /** Stops the switch and deletes its files. */
    remove: async (): Promise<void> => {
      await sendCommand('end');
      for (const name of Object.values(FILES)) await rm(join(dir, name), { force: true });
    },
  };
};
