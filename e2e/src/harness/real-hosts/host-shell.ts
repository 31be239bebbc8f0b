/**
 * Runs commands in an emulated host through the QEMU guest agent. Unlike SSH, its virtio channel keeps working while
 * the host is partitioned. See https://www.qemu.org/docs/master/interop/qemu-ga-ref.html.
 */
import { EventEmitter, once } from 'node:events';
import { connect } from 'node:net';
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';

export type ShellOptions = {
  readonly stdin?: string;
  readonly env?: Readonly<Record<string, string>>;
  /** Defaults to `STEP_TIMEOUT_MS`. The script keeps running after a timeout. */
  readonly timeoutMs?: number;
};

/**
 * Runs a script as root with `sh -e`, and returns its trimmed standard output. A process that the script leaves in the
 * background must redirect its output.
 *
 * @throws Error with the script's output if the script fails, and with the reason if the host's emulator exits.
 */
export type HostShell = (script: string, options?: ShellOptions) => Promise<string>;

type Response = { readonly id: number; readonly return?: unknown; readonly error?: { readonly desc: string } };
type ExecStatus = { exited: boolean; exitcode?: number; 'out-data'?: string; 'err-data'?: string };

/** The timeout for one step on emulated hosts, such as a boot or a failover. */
export const STEP_TIMEOUT_MS = 360_000;
/** Every poll costs CPU time in the host, so a long command is polled less often. */
const POLL_MS = { first: 200, max: 2_000 };
const PATH = '/usr/local/sbin:/usr/sbin:/usr/bin';

/**
 * Connects to a host's guest agent socket. Commands wait until the host has started the guest agent.
 *
 * @param exited - Aborts when the host's emulator exits.
 */
export const connectHostShell = async (socketPath: string, exited: AbortSignal): Promise<HostShell> => {
  const socket = connect(socketPath);
  await once(socket, 'connect');
  const responses = new EventEmitter().setMaxListeners(0);
  // A connection error means that the emulator has exited, which `exited` reports.
  socket.on('error', () => undefined);
  createInterface({ input: socket })
    .on('error', () => undefined)
    .on('line', (line) => {
      const response = JSON.parse(line) as Response;
      responses.emit(String(response.id), response);
    });
  let nextId = 0;
  const call = async (execute: string, args: object, signal: AbortSignal): Promise<unknown> => {
    const id = nextId++;
    socket.write(`${JSON.stringify({ execute, arguments: args, id })}\n`);
    const [response] = (await once(responses, String(id), { signal }).catch(() => signal.throwIfAborted())) as [
      Response,
    ];
    if (response.error) throw new Error(response.error.desc);
    return response.return;
  };

  const run = async (script: string, { stdin, env }: ShellOptions, signal: AbortSignal): Promise<string> => {
    const request = {
      path: '/bin/sh',
      arg: ['-ec', script],
      env: Object.entries({ PATH, HOME: '/root', ...env }).map(([name, value]) => `${name}=${value}`),
      'input-data': stdin ? Buffer.from(stdin).toString('base64') : undefined,
      'capture-output': true,
    };
    const { pid } = (await call('guest-exec', request, signal)) as { pid: number };
    for (let delayMs = POLL_MS.first; ; delayMs = Math.min(delayMs * 1.5, POLL_MS.max)) {
      await sleep(delayMs);
      const status = (await call('guest-exec-status', { pid }, signal)) as ExecStatus;
      if (!status.exited) continue;
      if (status.exitcode === 0) return decode(status['out-data']);
      throw new Error(`exit status ${status.exitcode}\n${decode(status['out-data'])}\n${decode(status['err-data'])}`);
    }
  };
  return (script, options = {}) => {
    const timeout = AbortSignal.timeout(options.timeoutMs ?? STEP_TIMEOUT_MS);
    return run(script, options, AbortSignal.any([exited, timeout])).catch((error: Error) => {
      throw new Error(`"${script}" ${timeout.aborted ? 'timed out' : `failed: ${error.message}`}`);
    });
  };
};

const decode = (base64 = ''): string => Buffer.from(base64, 'base64').toString().trim();
