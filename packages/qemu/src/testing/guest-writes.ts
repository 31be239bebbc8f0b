/** Writes to the disks of a running test VM through its devices, so that the requests take the same path as a guest's. */
import { join } from 'node:path';
import * as z from 'zod';
import { diskNode, FILES, withoutBackupPrefix } from '../arguments';
import { openQmp, type Qmp } from '../qmp';
import { connectSocket } from '../sockets';

const BlocksSchema = z.array(
  z.object({ qdev: z.string().optional(), inserted: z.object({ 'node-name': z.string() }).optional() }),
);

/** Connects to the spare monitor in a VM's directory while `use` runs. */
export const withSpareMonitor = async <T>(dir: string, use: (qmp: Qmp) => Promise<T>): Promise<T> => {
  const qmp = openQmp(await connectSocket(join(dir, FILES.spareMonitor)));
  return use(qmp).finally(qmp.close);
};

/** Runs a qemu-io command, such as `write -P 7 0 64k`, on the disk in a slot. QEMU reports I/O errors only in its log. */
export const runDiskCommand = async (qmp: Qmp, slot: number, command: string): Promise<void> => {
  const blocks = BlocksSchema.parse(await qmp.run('query-block'));
  const block = blocks.find(({ inserted }) => withoutBackupPrefix(inserted?.['node-name'] ?? '') === diskNode(slot));
  const output = await qmp.run('human-monitor-command', { 'command-line': `qemu-io -d ${block?.qdev} "${command}"` });
  if (output !== '') throw new Error(`qemu-io failed: ${output}`);
};
