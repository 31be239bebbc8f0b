/** Starts the NBD server of a QEMU process, through which the agent accesses the block nodes of that process. */
import { join } from 'node:path';
import { chmod, mkdir, rm } from '@quorate/kit/isolated-fs';
import type { Qmp } from '../qmp';
import { connectNbd, openNbdClient } from './nbd-client';

/** A running QEMU process. `dir` is the VM's directory. */
export type Process = { readonly qmp: Qmp; readonly dir: string };

/** QEMU creates its socket after it has changed its user, so this directory is world-writable. */
const SOCKET_DIR = 'backup-export';
const SOCKET = `${SOCKET_DIR}/nbd.sock`;

/** Removes the server's socket. Call this after `nbd-server-stop`. */
export const removeExportSocket = (dir: string) => rm(join(dir, SOCKET_DIR), { recursive: true, force: true });

/** Starts the server without exports. Throws `QEMU_FAILED` if the process already runs an NBD server. */
export const startExportServer = async ({ qmp, dir }: Process, signal?: AbortSignal): Promise<void> => {
  await removeExportSocket(dir);
  await mkdir(join(dir, SOCKET_DIR));
  await chmod(join(dir, SOCKET_DIR), 0o777);
  const addr = { type: 'unix', data: { path: SOCKET } };
  await qmp.run('nbd-server-start', { addr }, { ...(signal && { signal }), timeoutMs: null });
};

/** Connects to a block node that was exported with `block-export-add`. */
export const openExport = async (dir: string, target: Parameters<typeof openNbdClient>[1], signal: AbortSignal) =>
  openNbdClient(await connectNbd(join(dir, SOCKET)), target, signal);
