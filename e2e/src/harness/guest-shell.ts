/** Runs commands in a tiny-linux guest through QEMU's serial socket, which works without the network and the agent. */
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { closeSync, openSync } from 'node:fs';
import { connect } from 'node:net';
import { waitFor } from './wait-for';

/**
 * Signs in as root if necessary, and returns the trimmed output of a shell command. Waits for a guest that is booting.
 *
 * @param vmDir - The VM's directory on its node.
 */
export const runInGuest = async (vmDir: string, command: string): Promise<string> => {
  // Connect through a directory file descriptor, because a Unix socket path is limited to 107 bytes.
  const fd = openSync(vmDir, 'r');
  const socket = connect(`/proc/self/fd/${fd}/serial.sock`).setEncoding('utf8');
  let output = '';
  socket.on('data', (text: string) => {
    output += text.replaceAll('\r', '');
  });
  const signIn = (): boolean => {
    if (/[~/] # /.test(output)) return true;
    socket.write(output.endsWith('login: ') ? 'root\n' : '\n');
    return false;
  };
  try {
    await once(socket, 'connect');
    await waitFor(signIn, { timeoutMs: 120_000, everyMs: 250, description: 'a shell prompt' });
    // The quotes keep the echo of the command from matching the marker.
    const marker = randomUUID().slice(0, 8);
    socket.write(`echo ${marker}'':; ${command}; echo ${marker}'':\n`);
    await waitFor(() => output.split(`${marker}:`).length > 2, { timeoutMs: 60_000, description: command });
    return output.split(`${marker}:`)[1]?.trim() ?? '';
  } catch (cause) {
    throw new Error(`the guest did not run "${command}". Its console shows:\n${output.slice(-1_000)}`, { cause });
  } finally {
    socket.destroy();
    closeSync(fd);
  }
};
