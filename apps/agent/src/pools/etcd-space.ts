import { join } from 'node:path';
import { statfs } from '@quorate/kit/isolated-fs';

/** `root` is the directory to check, and `dir` is the agent's directory. */
type Directories = { readonly root: string; readonly dir: string };

/**
 * Returns true if the directory may be on the file system of etcd's data, which is stored next to the agent's
 * directory. Btrfs subvolumes share their space but not their device number, so the sizes are compared too.
 */
export const sharesSpaceWithEtcd = async ({ root, dir }: Directories): Promise<boolean> => {
  const { type, blocks } = await statfs(root);
  const others = await Promise.all([dir, join(dir, '..', 'etcd')].map((path) => statfs(path).catch(() => null)));
  return others.some((other) => other?.type === type && other.blocks === blocks);
};
