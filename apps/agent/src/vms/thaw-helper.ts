/**
 * A helper process that thaws a guest's file systems if the agent exits or hangs during a freeze. On Linux, the QEMU
 * guest agent has no timeout for a freeze, so the guest could not write until the next agent has started.
 */
import type { Socket } from 'node:net';
import { basename, dirname, join } from 'node:path';
import { raceAbort, withTimeout } from '@quorate/kit/abort';
import type { Launcher } from '@quorate/qemu/launcher';
import { listenSocket } from '@quorate/qemu/sockets';

const SOCKET = 'thaw.sock';
const START_TIMEOUT_MS = 30_000;

/**
 * The helper connects to the agent, and exits when the agent sends anything. Otherwise, it requests the thaw. It then
 * stays connected until the guest has responded, because the guest may still be busy with the freeze.
 */
const SCRIPT = String.raw`
const { connect } = require('node:net');
const [channel, timeoutMs] = process.argv.slice(1);
const exit = () => process.exit();
const agent = connect('${SOCKET}').on('data', exit).on('error', () => undefined);
agent.setTimeout(Number(timeoutMs), () => agent.destroy());
agent.on('close', () => {
  setTimeout(exit, Number(timeoutMs));
  const id = Date.now();
  const guest = connect(channel).on('error', exit).on('close', exit);
  guest.on('data', (response) => response.includes(String(id)) && exit());
  guest.write('\xff{"execute":"guest-fsfreeze-thaw"}\n', 'latin1');
  guest.write(JSON.stringify({ execute: 'guest-sync-delimited', arguments: { id } }) + '\n');
});
`;

/** `release` lets the helper exit. Unless `isThawed`, the helper first requests the thaw. */
export type ThawHelper = { readonly release: (state: { readonly isThawed: boolean }) => void };

/**
 * Starts the helper, and resolves when the helper is watching this process.
 *
 * @param options - `socketPath` is the guest agent's channel. After `timeoutMs`, the helper thaws in any case.
 * @throws An error of the launcher, or a timeout.
 */
export const startThawHelper = async (
  launcher: Launcher,
  { socketPath, timeoutMs }: { readonly socketPath: string; readonly timeoutMs: number },
  signal: AbortSignal,
): Promise<ThawHelper> => {
  const cwd = dirname(socketPath);
  let accept = (_: Socket): void => undefined;
  const connected = new Promise<Socket>((resolve) => {
    accept = resolve;
  });
  const stopListening = await listenSocket(join(cwd, SOCKET), accept);
  try {
    const args = ['--eval', SCRIPT, basename(socketPath), String(timeoutMs)];
    await launcher.helper({ name: 'thaw', file: process.execPath, args, cwd, logPath: join(cwd, 'thaw.log') });
    const socket = await raceAbort(connected, withTimeout(signal, START_TIMEOUT_MS));
    return { release: ({ isThawed }) => void (isThawed ? socket.end('\n', () => socket.destroy()) : socket.destroy()) };
  } finally {
    stopListening();
  }
};
