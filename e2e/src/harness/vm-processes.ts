/**
 * Finds and controls the QEMU and helper processes that nodes start. These processes outlive their agent by design.
 * Test nodes have no real host, so a host shutdown has to be simulated by killing them.
 */
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import {
  closeSync,
  existsSync,
  openSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  realpathSync,
  writeFileSync,
} from 'node:fs';
import { connect } from 'node:net';
import path from 'node:path';
import { createInterface } from 'node:readline';
import * as z from 'zod';
import { isAlive, sendSignal } from './processes';
import { waitFor } from './wait-for';

export type NodeProcess = { readonly pid: number; readonly dir: string; readonly isVm: boolean };

/** Checks whether this is a Linux host with qemu-system-x86_64 and qemu-img on PATH. */
export const hasQemu = (): boolean =>
  process.platform === 'linux' &&
  ['qemu-system-x86_64', 'qemu-img'].every((name) =>
    (process.env['PATH'] ?? '').split(path.delimiter).some((dir) => existsSync(path.join(dir, name))),
  );

/**
 * Lists the QEMU and Node.js processes whose working directory is in a node's data directory under `root`. Other
 * processes there, such as a user's shell, are ignored.
 */
export const findNodeProcesses = (root: string): readonly NodeProcess[] => {
  if (process.platform !== 'linux' || !existsSync(root)) return [];
  const rootPrefix = `${realpathSync(root)}/`;
  return readdirSync('/proc').flatMap((pid) => {
    try {
      const dir = /^\d+$/.test(pid) ? readlinkSync(`/proc/${pid}/cwd`) : '';
      if (!dir.startsWith(rootPrefix) || !/\/node\/(vms|networks|claims|boot-tests)\b/.test(dir)) return [];
      const binary = readlinkSync(`/proc/${pid}/exe`);
      // The unpacked QEMU 10 is an argument of its own dynamic loader. See scripts/lib/qemu-10.mjs.
      const isLoader = path.basename(binary).startsWith('ld-linux');
      const command = isLoader ? readFileSync(`/proc/${pid}/cmdline`, 'utf8') : binary;
      // An instant restore copies the disks of a stopped VM with a QEMU that has no guest.
      const isCopy = readFileSync(`/proc/${pid}/cmdline`, 'utf8').includes('qmp-restore.sock');
      const isVm = command.includes('/qemu-system-') && !isCopy;
      return isVm || binary === process.execPath ? [{ pid: Number(pid), dir, isVm }] : [];
    } catch {
      // The process has exited or belongs to another user.
      return [];
    }
  });
};

/**
 * Simulates a power failure by killing all node processes under `root`. The agents must already have exited. The stored
 * boot ID of each node that ran a VM is changed, so its agent treats the next start as a host reboot.
 */
export const cutPower = async (root: string): Promise<void> => {
  const processes = findNodeProcesses(root);
  for (const { dir, isVm } of processes) if (isVm) changeBootId(dir);
  for (const { pid } of processes) sendSignal(pid, 'SIGKILL');
  await waitFor(() => !processes.some(({ pid }) => isAlive(pid)), {
    timeoutMs: 30_000,
    everyMs: 10,
    description: `the VMs under ${root} to exit`,
  });
};

const changeBootId = (vmDir: string): void => {
  if (existsSync(vmDir)) writeFileSync(path.join(vmDir, '../../boot'), randomUUID());
};

/** Runs one QMP command and returns its result. Rejects if QEMU rejects the command or does not respond. */
export type RunQmp = (execute: string, args?: object) => Promise<unknown>;

/**
 * Sends a QMP command to the spare monitor socket of the QEMU in `dir` and returns the guest's run state afterwards.
 * Rejects if QEMU is not listening.
 */
export const sendQmpCommand = (dir: string, execute = 'query-status'): Promise<string> =>
  withSpareMonitor(dir, async (run) => {
    // The run state shows whether QEMU has accepted the command.
    if (execute !== 'query-status') await run(execute).catch(() => undefined);
    return ((await run('query-status')) as { readonly status: string }).status;
  });

/** Connects to the spare monitor socket of the QEMU in `dir` while `use` runs commands one at a time. */
export const withSpareMonitor = async <T>(dir: string, use: (run: RunQmp) => Promise<T>): Promise<T> => {
  // Connect through a directory file descriptor, because a Unix socket path is limited to 107 bytes.
  const fd = openSync(dir, 'r');
  const socket = connect(`/proc/self/fd/${fd}/qmp-spare.sock`);
  try {
    await once(socket, 'connect');
    socket.setTimeout(5_000, () => socket.destroy(new Error(`the QEMU in ${dir} did not respond`)));
    const lines = createInterface({ input: socket })[Symbol.asyncIterator]();
    const readUntil = async (field: 'QMP' | 'return'): Promise<unknown> => {
      for (let line = await lines.next(); !line.done; line = await lines.next()) {
        const message = JSON.parse(line.value) as Readonly<Record<string, unknown>>;
        if ('error' in message) throw new Error(`the QEMU in ${dir} rejected a command: ${line.value}`);
        if (field in message) return message[field];
      }
      throw new Error(`the QEMU in ${dir} has exited`);
    };
    const run: RunQmp = (execute, args = {}) => {
      socket.write(`${JSON.stringify({ execute, arguments: args })}\n`);
      return readUntil('return');
    };
    socket.on('error', () => undefined);
    await readUntil('QMP');
    await run('qmp_capabilities');
    return await use(run);
  } finally {
    socket.on('error', () => undefined).destroy();
    closeSync(fd);
  }
};

const BlocksSchema = z.array(
  z.object({ qdev: z.string().optional(), inserted: z.object({ 'node-name': z.string() }).optional() }),
);

/** Returns the path of the guest's device whose block node has a name with this suffix, or undefined. */
export const findBlockDevice = async (run: RunQmp, nodeSuffix: string): Promise<string | undefined> =>
  BlocksSchema.parse(await run('query-block')).find(({ inserted }) => inserted?.['node-name'].endsWith(nodeSuffix))
    ?.qdev;

/** Sends a qemu-io command through the guest's device, so that it takes the same path as the guest's own requests. */
export const runDiskCommand = async (run: RunQmp, slot: number, command: string): Promise<void> => {
  const line = `qemu-io -d ${await findBlockDevice(run, `disk${slot}`)} "${command}"`;
  const output = await run('human-monitor-command', { 'command-line': line });
  if (output !== '') throw new Error(`"${command}" failed on disk ${slot}: ${String(output)}`);
};
