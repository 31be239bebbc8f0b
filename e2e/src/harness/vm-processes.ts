/**
 * Finds and controls the QEMU and helper processes that nodes start. These processes outlive their agent by design.
 * Test nodes have no real host, so a host shutdown has to be simulated by killing them.
 */
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { closeSync, existsSync, openSync, readdirSync, readlinkSync, realpathSync, writeFileSync } from 'node:fs';
import { connect } from 'node:net';
import path from 'node:path';
import { createInterface } from 'node:readline';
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
      if (!dir.startsWith(rootPrefix) || !/\/node\/(machines|networks|claims|proofs)\b/.test(dir)) return [];
      const binary = readlinkSync(`/proc/${pid}/exe`);
      const isQemu = path.basename(binary).startsWith('qemu-system');
      // A VM's backup server is a QEMU without a guest.
      const isVm = isQemu && path.basename(dir) !== 'backup';
      return isQemu || binary === process.execPath ? [{ pid: Number(pid), dir, isVm }] : [];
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

/**
 * Sends a QMP command to the spare monitor socket of the QEMU in `dir` and returns the guest's run state afterwards.
 * Rejects if QEMU is not listening.
 */
export const sendQmpCommand = async (dir: string, execute = 'query-status'): Promise<string> => {
  // Connect through a directory file descriptor, because a Unix socket path is limited to 107 bytes.
  const fd = openSync(dir, 'r');
  const socket = connect(`/proc/self/fd/${fd}/qmp-spare.sock`);
  try {
    await once(socket, 'connect');
    socket.setTimeout(5_000, () => socket.destroy(new Error(`the QEMU in ${dir} did not respond`)));
    for await (const line of createInterface({ input: socket })) {
      const message = JSON.parse(line) as { readonly QMP?: object; readonly return?: { readonly status?: string } };
      if (message.QMP)
        socket.write(
          [...new Set(['qmp_capabilities', execute, 'query-status'])]
            .map((command) => `{"execute":"${command}"}\n`)
            .join(''),
        );
      if (message.return?.status !== undefined) return message.return.status;
    }
    throw new Error(`the QEMU in ${dir} has exited`);
  } finally {
    socket.on('error', () => undefined).destroy();
    closeSync(fd);
  }
};
