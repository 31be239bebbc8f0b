/**
 * What a machine is known by, so that a clone of it is noticed: a virtual machine that was copied with its data gets another id, or at least other network
 * cards. Nothing is told of containers: they are made anew with every start.
 */
import { createHash } from 'node:crypto';
import { access, readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { z } from 'zod';

/** Digests: the id of a machine is nobody else's business (machine-id(5)). */
export const MachineSchema = z.object({ id: z.string().nullable(), cards: z.array(z.string()) });
export type Machine = z.output<typeof MachineSchema>;

/** As Docker, Podman and Kubernetes leave them. */
const CONTAINER_SIGNS = [
  '.dockerenv',
  'run/.containerenv',
  'run/secrets/kubernetes.io',
  'var/run/secrets/kubernetes.io',
];

/** Null where that tells nothing. `root`: of the file system. */
export const readMachine = async (root = '/'): Promise<Machine | null> => {
  if (await isContainer(root)) return null;
  const id = await read(join(root, 'etc/machine-id'));
  const net = join(root, 'sys/class/net');
  const cards: string[] = [];
  for (const name of await readdir(net).catch(() => [])) {
    // Bridges, tunnels and the like have no device; an address that was made up is another one tomorrow.
    const isCard = await access(join(net, name, 'device')).then(
      () => true,
      () => false,
    );
    const address = await read(join(net, name, 'address'));
    if (isCard && address !== null && (await read(join(net, name, 'addr_assign_type'))) === '0')
      cards.push(digest(address));
  }
  // "uninitialized" until systemd has made one.
  return { id: id !== null && /^[0-9a-f]{32}$/.test(id) ? digest(id) : null, cards: cards.sort() };
};

/** True when there can be no doubt: another id, or none of the cards of before. */
export const isOtherMachine = (before: Machine, now: Machine): boolean => {
  if (before.id !== null && now.id !== null && before.id !== now.id) return true;
  return before.cards.length > 0 && now.cards.length > 0 && !before.cards.some((card) => now.cards.includes(card));
};

const isContainer = async (root: string): Promise<boolean> => {
  for (const sign of CONTAINER_SIGNS)
    if (
      await access(join(root, sign)).then(
        () => true,
        () => false,
      )
    )
      return true;
  // "… / / rw,relatime … - overlay overlay …"
  const mounts = (await read(join(root, 'proc/self/mountinfo'))) ?? '';
  return mounts.split('\n').some((line) => line.split(' ')[4] === '/' && / - overlay /.test(line));
};

const read = (file: string): Promise<string | null> =>
  readFile(file, 'utf8').then(
    (text) => text.trim() || null,
    () => null,
  );

// terminology-ignore: this label is an input of stored host fingerprints.
const digest = (text: string): string =>
  createHash('sha256').update(`quorate machine ${text}`).digest('hex').slice(0, 16);
