/** What nodes start, and what by design outlives them: QEMUs and their helpers. Here the host of each node is only played, so its end must be played too. */
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { closeSync, existsSync, openSync, readdirSync, readlinkSync, realpathSync, writeFileSync } from 'node:fs';
import { connect } from 'node:net';
import path from 'node:path';
import { createInterface } from 'node:readline';
import { isAlive, sendSignal } from './processes';
import { waitFor } from './wait-for';

export type NodeProcess = { readonly pid: number; readonly dir: string; readonly isMachine: boolean };

/** Whether both programs that a node needs are installed. */
export const hasQemu = (): boolean =>
  process.platform === 'linux' &&
  ['qemu-system-x86_64', 'qemu-img'].every((name) =>
    (process.env['PATH'] ?? '').split(path.delimiter).some((dir) => existsSync(path.join(dir, name))),
  );

/** Those that work in the directory of a node below `root`; a shell that somebody has there is not one. */
export const nodeProcessesBelow = (root: string): readonly NodeProcess[] => {
  if (process.platform !== 'linux' || !existsSync(root)) return [];
  const below = `${realpathSync(root)}/`;
  return readdirSync('/proc').flatMap((pid) => {
    try {
      const dir = /^\d+$/.test(pid) ? readlinkSync(`/proc/${pid}/cwd`) : '';
      if (!dir.startsWith(below) || !/\/node\/(machines|networks|claims|proofs)\b/.test(dir)) return [];
      const program = readlinkSync(`/proc/${pid}/exe`);
      const isQemu = path.basename(program).startsWith('qemu-system');
      // A VM's backup server is a QEMU without a guest.
      const isMachine = isQemu && path.basename(dir) !== 'backup';
      return isQemu || program === process.execPath ? [{ pid: Number(pid), dir, isMachine }] : [];
    } catch {
      // It has ended, or is another user's.
      return [];
    }
  });
};

/** Kills them all. Their agents, which must have ended, take their next start for one after a boot. */
export const cutPower = async (root: string): Promise<void> => {
  const found = nodeProcessesBelow(root);
  for (const { dir, isMachine } of found) if (isMachine) markBoot(dir);
  for (const { pid } of found) sendSignal(pid, 'SIGKILL');
  await waitFor(() => !found.some(({ pid }) => isAlive(pid)), {
    timeoutMs: 30_000,
    everyMs: 10,
    what: `the machines below ${root} to end`,
  });
};

const markBoot = (machineDir: string): void => {
  if (existsSync(machineDir)) writeFileSync(path.join(machineDir, '../../boot'), randomUUID());
};

/** Gives one command to the spare monitor of the QEMU in `dir`, and tells the state of its guest after it. Rejects while none listens. */
export const askMachine = async (dir: string, execute = 'query-status'): Promise<string> => {
  // The path of a socket has 107 bytes at most.
  const fd = openSync(dir, 'r');
  const socket = connect(`/proc/self/fd/${fd}/qmp-spare.sock`);
  try {
    await once(socket, 'connect');
    socket.setTimeout(5_000, () => socket.destroy(new Error(`the QEMU in ${dir} is silent`)));
    for await (const line of createInterface({ input: socket })) {
      const said = JSON.parse(line) as { readonly QMP?: object; readonly return?: { readonly status?: string } };
      if (said.QMP)
        socket.write(
          [...new Set(['qmp_capabilities', execute, 'query-status'])].map((one) => `{"execute":"${one}"}\n`).join(''),
        );
      if (said.return?.status !== undefined) return said.return.status;
    }
    throw new Error(`the QEMU in ${dir} has ended`);
  } finally {
    socket.on('error', () => undefined).destroy();
    closeSync(fd);
  }
};
