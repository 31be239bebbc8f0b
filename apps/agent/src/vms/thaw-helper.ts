/**
 * Helper processes that let a guest continue if the agent exits while it holds the guest. On Linux, the QEMU guest
 * agent has no timeout for a freeze, and QEMU has none for the final pause of a memory snapshot. Without a helper, the
 * guest would wait until the next agent has started.
 */
import type { Socket } from 'node:net';
import { basename, dirname, join } from 'node:path';
import { raceAbort, withTimeout } from '@quorate/kit/abort';
import type { Launcher } from '@quorate/qemu/launcher';
import { listenSocket } from '@quorate/qemu/sockets';

const START_TIMEOUT_MS = 30_000;

/** A helper connects to the agent, and exits when the agent sends anything. Otherwise, it runs its action. */
const toScript = (action: string): string => `
const { connect } = require('node:net');
const [agentSocket, channel, timeoutMs] = process.argv.slice(1);
const exit = () => process.exit();
const agent = connect(agentSocket).on('data', exit).on('error', () => undefined);
agent.setTimeout(Number(timeoutMs), () => agent.destroy());
agent.on('close', () => {
  const guest = connect(channel).on('error', exit).on('close', exit);
  ${action}
});
`;

const ACTIONS = {
  /** Stays connected until the guest has responded, because the guest may still be busy with the freeze. */
  thaw: String.raw`
  setTimeout(exit, Number(timeoutMs));
  const id = Date.now();
  guest.on('data', (response) => response.includes(String(id)) && exit());
  guest.write('\xff{"execute":"guest-fsfreeze-thaw"}\n', 'latin1');
  guest.write(JSON.stringify({ execute: 'guest-sync-delimited', arguments: { id } }) + '\n');`,
  /** Cancels the save, and then sends `cont` until QEMU accepts it. */
  resume: String.raw`
  setTimeout(exit, 60000);
  const run = (execute) => guest.write(JSON.stringify({ execute }) + '\n');
  require('node:readline').createInterface({ input: guest }).on('line', (line) => {
    const status = JSON.parse(line).return?.status;
    if (status === undefined) return;
    if (!['paused', 'finish-migrate', 'postmigrate'].includes(status)) exit();
    run('cont');
    setTimeout(run, 20, 'query-status');
  });
  for (const command of ['qmp_capabilities', 'migrate_cancel', 'query-status']) run(command);`,
};

const logName = (action: string): string => `${action}.log`;

/** The log files that the helpers create in the VM's directory. */
export const HELPER_LOGS = Object.keys(ACTIONS).map(logName);

/** `release` lets the helper exit. Unless `isThawed`, the helper first runs its action. */
export type ThawHelper = { readonly release: (state: { readonly isThawed: boolean }) => void };

type HelperOptions = {
  /** `thaw` thaws the guest's file systems, and `resume` resumes the guest after a memory snapshot. Default: `thaw`. */
  readonly action?: keyof typeof ACTIONS;
  /** The guest agent's channel for `thaw`, or a QMP monitor for `resume`. */
  readonly socketPath: string;
  /** After this time, the helper acts in any case. 0 means never. */
  readonly timeoutMs: number;
};

/**
 * Starts a helper, and resolves when the helper is watching this process.
 *
 * @throws An error of the launcher, or a timeout.
 */
export const startThawHelper = async (
  launcher: Launcher,
  { action = 'thaw', socketPath, timeoutMs }: HelperOptions,
  signal: AbortSignal,
): Promise<ThawHelper> => {
  const cwd = dirname(socketPath);
  const agentSocket = `${action}.sock`;
  let accept = (_: Socket): void => undefined;
  const connected = new Promise<Socket>((resolve) => {
    accept = resolve;
  });
  const stopListening = await listenSocket(join(cwd, agentSocket), accept);
  try {
    const args = ['--eval', toScript(ACTIONS[action]), agentSocket, basename(socketPath), String(timeoutMs)];
    await launcher.helper({ name: action, file: process.execPath, args, cwd, logPath: join(cwd, logName(action)) });
    const socket = await raceAbort(connected, withTimeout(signal, START_TIMEOUT_MS));
    return { release: ({ isThawed }) => void (isThawed ? socket.end('\n', () => socket.destroy()) : socket.destroy()) };
  } finally {
    stopListening();
  }
};
