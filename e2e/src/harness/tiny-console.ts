/** Uses the serial console of a tiny guest directly, which also works while the VM's agent is frozen. */
import { once } from 'node:events';
import { closeSync, openSync, readFileSync, readlinkSync } from 'node:fs';
import { connect } from 'node:net';
import path from 'node:path';
import { expect } from 'vitest';

const POLL = { timeout: 60_000, interval: 250 };

/** Returns the directory of a QEMU process. */
export const getVmDir = (pid: number): string => readlinkSync(`/proc/${pid}/cwd`);
/** Returns everything that the guest of a QEMU process has printed. */
export const readConsole = (pid: number): string => readFileSync(path.join(getVmDir(pid), 'console.log'), 'utf8');

/** Types on the serial console of a QEMU process without its agent, and waits for the expected output. */
export const typeOnConsole = async (pid: number, keys: string, expected: string): Promise<void> => {
  const before = readConsole(pid).length;
  const fd = openSync(getVmDir(pid), 'r');
  const socket = connect(`/proc/self/fd/${fd}/serial.sock`);
  const getOutput = () => readConsole(pid).slice(before);
  try {
    await once(socket.resume(), 'connect');
    // The guest echoes this character once it has booted.
    await expect.poll(() => socket.write('~') && getOutput(), POLL).toContain('~');
    socket.write(keys);
    await expect.poll(getOutput, POLL).toContain(expected);
  } finally {
    socket.destroy();
    closeSync(fd);
  }
};
