/** Stores one file for each VM that has a process, which lists what the VM's NICs are connected to. */

import { renameSync, writeFileSync } from 'node:fs';
import { mkdir, readdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { type LocalPort, LocalPortSchema } from '@quorate/core/networks/network-state';
import { VhostProblemSchema } from '@quorate/core/vms/nic-queues';
import { readFileIfExists } from '@quorate/kit/atomic-file';
import * as z from 'zod';
import { TapSchema } from './taps';

// @stored node/networks/nics
export const VmNicsSchema = z.object({
  v: z.literal(1),
  taps: z.array(TapSchema),
  /** The NICs that the network service connects or filters. */
  ports: z.array(LocalPortSchema),
  /** Why the backend in each slot was created without vhost-net, or null if it has vhost-net. */
  vhostProblems: z.record(z.string(), VhostProblemSchema.nullable()).optional(),
});
type VmNics = Omit<z.infer<typeof VmNicsSchema>, 'v'>;
export type NicFiles = Awaited<ReturnType<typeof openNicFiles>>;

/** Opens the files. They are not flushed, because neither processes nor TAP devices survive a power failure. */
export const openNicFiles = async (dir: string) => {
  const filePath = (id: string) => join(dir, `${id}.json`);
  const nicsByVm = new Map<string, VmNics>();
  const read = async (id: string): Promise<void> => {
    // An I/O error must not discard the file, because the VM would lose its NICs.
    const text = await readFileIfExists(filePath(id));
    try {
      nicsByVm.set(id, VmNicsSchema.parse(JSON.parse(text ?? '')));
    } catch {
      await rm(filePath(id), { force: true });
    }
  };
  await mkdir(dir, { recursive: true });
  const ids = (await readdir(dir)).flatMap((name) => /^(.+)\.json$/.exec(name)?.[1] ?? []);
  for (const id of ids) await read(id);
  const get = (id: string): VmNics => nicsByVm.get(id) ?? { taps: [], ports: [] };
  return {
    get,
    taps: () => [...nicsByVm.values()].flatMap(({ taps }) => taps),
    ports: (): LocalPort[] => [...nicsByVm.values()].flatMap(({ ports }) => ports),
    /** Atomically replaces some of the lists in a VM's file. */
    update: (id: string, changes: Partial<VmNics>): void => {
      const nics = { ...get(id), ...changes };
      writeFileSync(`${filePath(id)}.new`, JSON.stringify({ v: 1, ...nics }));
      renameSync(`${filePath(id)}.new`, filePath(id));
      nicsByVm.set(id, nics);
    },
    forget: (id: string) => nicsByVm.delete(id),
    remove: (id: string) => rm(filePath(id), { force: true }),
  };
};
