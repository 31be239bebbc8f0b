/** What is typed into the forms of a machine, and what is asked for with it. Pure but for the password. */

import type { Image } from '@quorate/core/api/images';
import type { CreateVmInput, NicWish, Vm } from '@quorate/core/api/vms';
import type { Forward } from '@quorate/core/compute/vm';
import { formatForward } from '../../components/compute-parts';
import { toNumber } from '../../components/form/form-rules';
import { formatBytes, formatPlural } from '../../lib/format';

export const MIB = 2 ** 20;
export const GIB = 2 ** 30;
/** To try things with: the second has nobody to sign in as. */
const TINY_LINUX = 'tiny-linux';
const TINY = 'tiny';

export type NicDraft = { readonly network: string; readonly forwards: string };
export type MachineDraft = {
  readonly name: string;
  /** Empty: an empty disk. */
  readonly image: string;
  readonly cpus: string;
  readonly memoryMib: string;
  /** Empty: as large as the image. */
  readonly diskGib: string;
  readonly user: string;
  readonly password: string;
  readonly sshKeys: string;
  /** Empty: the cluster chooses. */
  readonly node: string;
  readonly pool: string;
  readonly nics: NicDraft[];
  readonly ha: boolean;
  readonly start: boolean;
};
type Source = Pick<Image, 'name' | 'format'>;

/** What suits an image. */
export const sizesFor = (image: Source | undefined): Pick<MachineDraft, 'image' | 'memoryMib' | 'diskGib'> => ({
  image: image?.name ?? '',
  memoryMib: image?.name === TINY ? '32' : image?.name === TINY_LINUX ? '256' : '1024',
  diskGib: image === undefined || image.format === 'iso' ? '16' : '',
});

/** Whether cloud-init may be there to make a user. */
export const takesUser = (image: Source | undefined): boolean =>
  image !== undefined && image.format !== 'iso' && image.name !== TINY;

/** Everything filled in, so that one press makes a machine that runs. */
export const firstDraft = (images: readonly Source[], taken: readonly string[]): MachineDraft => ({
  ...sizesFor(
    images.find(({ name }) => name === TINY_LINUX) ??
      images.find(takesUser) ??
      images.find(({ name }) => name === TINY),
  ),
  name: freeName('vm', taken),
  cpus: '1',
  user: 'admin',
  password: makePassword(),
  sshKeys: '',
  node: '',
  pool: '',
  nics: [{ network: 'default', forwards: '' }],
  ha: false,
  start: true,
});

/** "machine-1", or the first after it that nobody has. */
export const freeName = (stem: string, taken: readonly string[]): string => {
  for (let number = 1; ; number += 1) if (!taken.includes(`${stem}-${number}`)) return `${stem}-${number}`;
};

/** 60 bits, of keys that no two look alike and that most keyboards have in the same place. */
const makePassword = (): string =>
  [...crypto.getRandomValues(new Uint8Array(15))].map((byte) => 'bcdefghjknprstux'[byte % 16]).join('');

/** Null: that is no list of them. */
export const parseForwards = (text: string): Forward[] | null => {
  const forwards = text
    .split(/[\s,]+/)
    .filter((word) => word !== '')
    .map((word): Forward => {
      const [, host, guest, protocol] = /^(\d{1,5}):(\d{1,5})(?:\/(tcp|udp))?$/.exec(word) ?? [];
      return { protocol: protocol === 'udp' ? 'udp' : 'tcp', hostPort: Number(host), guestPort: Number(guest) };
    });
  return forwards.every(({ hostPort, guestPort }) => [hostPort, guestPort].every((port) => port >= 1 && port <= 65_535))
    ? forwards
    : null;
};

export const nicsLack = (nics: readonly NicDraft[]): string | null =>
  nics.some(({ forwards }) => parseForwards(forwards) === null) ? 'Correct the port forwarding rules.' : null;

/** The API's messages about sizes are in bytes, but the form's fields are in MiB and GiB. */
export const MEMORY_MESSAGE = 'Enter a whole number from 16 to 4194304.';
export const DISK_MESSAGE = 'Enter a size from 0.001 to 65536 GiB.';

export const nicDrafts = ({ nics }: Pick<Vm, 'nics'>): NicDraft[] =>
  nics.map(({ network, forwards }) => ({ network, forwards: forwards.map(formatForward).join(', ') }));

export const nicWishes = (nics: readonly NicDraft[]): NicWish[] =>
  nics.map(({ network, forwards }) => ({ network, forwards: parseForwards(forwards) ?? [] }));

/** In whole MiB. */
export const bytesOfGib = (text: string): number => Math.ceil((Number(text) * GIB) / MIB) * MIB;

export const toCreateInput = (
  draft: MachineDraft,
  image: Source | undefined,
): Omit<CreateVmInput, 'spread' | 'startOrder'> => {
  const { name, user, password, node, pool, ha, start } = draft;
  const sshKeys = draft.sshKeys.split('\n').flatMap((line) => line.trim() || []);
  return {
    name,
    cpus: toNumber(draft.cpus),
    memoryBytes: toNumber(draft.memoryMib) * MIB,
    nics: nicWishes(draft.nics),
    ha,
    start,
    ...(image === undefined ? {} : image.format === 'iso' ? { iso: image.name } : { image: image.name }),
    ...(draft.diskGib === '' ? {} : { diskBytes: bytesOfGib(draft.diskGib) }),
    ...(takesUser(image) && user !== ''
      ? { cloudInit: { user, sshKeys, ...(password === '' ? {} : { password }) } }
      : {}),
    ...(node === '' ? {} : { node }),
    ...(pool === '' ? {} : { pool }),
  };
};

type Room = {
  readonly nodes: readonly { readonly cpus: number }[];
  readonly pools: readonly { readonly nodes: readonly { readonly freeBytes: number | null }[] }[];
};

/** Processors and thin disks may be promised beyond what there is; what comes of that, in a sentence each. */
export const overcommitWords = (
  { cpus, diskGib }: Pick<MachineDraft, 'cpus' | 'diskGib'>,
  { nodes, pools }: Room,
): string[] => {
  const mostCpus = Math.max(0, ...nodes.map((node) => node.cpus));
  const mostBytes = Math.max(0, ...pools.flatMap((pool) => pool.nodes.map(({ freeBytes }) => freeBytes ?? 0)));
  return [
    mostCpus > 0 &&
      Number(cpus) > mostCpus &&
      `No node has more than ${formatPlural(mostCpus, 'CPU')}. A VM runs more slowly if its vCPU count exceeds the CPU count of its node.`,
    mostBytes > 0 &&
      Number(diskGib) * 2 ** 30 > mostBytes &&
      `No storage pool has more than ${formatBytes(mostBytes)} free. Disks are thin-provisioned, and the VM is paused if its pool becomes full.`,
  ].filter((words) => words !== false);
};
