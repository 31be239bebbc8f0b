/** Stores one file for each VM that has a process, which lists what the VM's NICs are connected to. */
import { readdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { NetworkConfigSchema } from '@quorate/core/compute/vm';
import { readFileIfExists } from '@quorate/kit/atomic-file';
import { z } from 'zod';
import { writeForSwitch } from './switch-dir';
import { TapSchema } from './taps';

const PlugSchema = z.looseObject({ vm: z.string(), sockets: z.object({ guest: z.string(), translator: z.string() }) });
const VmNicsSchema = z.object({
  /** The switch ports for NAT networks. */
  plugs: z.array(PlugSchema),
  /** The TAP devices on bridges. */
  taps: z.array(TapSchema),
  /** The types of network that the sandbox of the VM's process allows. Absent if the process has no such sandbox. */
  networkTypes: z.array(NetworkConfigSchema.shape.type).optional(),
});
export type VmNics = z.infer<typeof VmNicsSchema>;
export type NicFiles = Awaited<ReturnType<typeof openNicFiles>>;

/** Opens the files. They are not flushed, because neither processes nor TAP devices survive a power failure. */
export const openNicFiles = async (dir: string) => {
  const filePath = (id: string) => join(dir, `${id}.json`);
  const nicsByVm = new Map<string, VmNics>();
  const read = async (id: string): Promise<void> => {
    nicsByVm.set(id, VmNicsSchema.parse(JSON.parse((await readFileIfExists(filePath(id))) ?? '')));
  };
  const ids = (await readdir(dir)).flatMap((name) => /^(.+)\.json$/.exec(name)?.[1] ?? []);
  await Promise.all(ids.map((id) => read(id).catch(() => rm(filePath(id), { force: true }))));
  return {
    get: (id: string) => nicsByVm.get(id),
    hasPlugs: () => [...nicsByVm.values()].some(({ plugs }) => plugs.length > 0),
    plugs: () => [...nicsByVm.values()].flatMap(({ plugs }) => plugs),
    taps: () => [...nicsByVm.values()].flatMap(({ taps }) => taps),
    put: (id: string, nics: VmNics): void => {
      writeForSwitch(filePath(id), JSON.stringify(nics));
      nicsByVm.set(id, nics);
    },
    forget: (id: string) => nicsByVm.delete(id),
    remove: (id: string) => rm(filePath(id), { force: true }),
  };
};
