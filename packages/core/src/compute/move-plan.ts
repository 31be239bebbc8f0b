/** What a move copies, and whether the guest can run meanwhile. Pure. */
import { inNaturalOrder } from '../cluster/natural-order';
import type { MoveHost } from './move-calls';
import type { PoolPlace, VmSpec, Volume } from './vm';

/** `disk`: its place in the spec; null: the seed. */
type Copy = { readonly disk: number | null; readonly from: Volume; readonly to: Volume };
export type MovePlan = { readonly spec: VmSpec; readonly copies: readonly Copy[] };

type Wish = {
  /** Part of the name of each copy: what an earlier attempt left half written is never taken for one. */
  readonly attempt: string;
  readonly isSameNode: boolean;
  /** Null: each volume stays in its own. */
  readonly pool: PoolPlace | null;
  readonly isShared: (pool: string) => boolean;
};

/** The machine as it is to be afterwards, but for its ISO. */
export const planMove = (spec: VmSpec, { attempt, isSameNode, pool, isShared }: Wish): MovePlan => {
  const copies: Copy[] = [];
  const moved = (from: Volume, disk: number | null): Volume => {
    const place = pool ?? from.pool;
    if (place.name === from.pool.name && (isSameNode || isShared(place.name))) return from;
    const to = {
      ...from,
      pool: place,
      name: `${spec.name}-${spec.id.slice(0, 8)}-${disk === null ? 'seed' : `disk${disk}`}-${attempt}.${from.format}`,
    };
    copies.push({ disk, from, to });
    return to;
  };
  const disks = spec.disks.map((disk, index) => ({ ...disk, volume: moved(disk.volume, index) }));
  return { spec: { ...spec, disks, seed: spec.seed && moved(spec.seed, null) }, copies };
};

type Host = Omit<MoveHost, 'protocol'>;
type Circumstances = MovePlan & {
  readonly hosts: readonly [Host, Host];
  readonly isSameNode: boolean;
  readonly isRestartNeeded: boolean;
};

/** In words; null: it can be moved while it runs. */
export const whyNotLive = ({ spec, copies, hosts, isSameNode, isRestartNeeded }: Circumstances): string | null => {
  if (isSameNode) return 'live migration between storage pools on the same node is not supported';
  if (spec.snapshots.length > 0 && copies.length > 0) return 'live migration cannot copy disks that have snapshots';
  return whyMemoryCannotMigrate({ hosts, isRestartNeeded });
};

/** Why a new process on the target cannot load the memory of the source's process, or null if it can. */
export const whyMemoryCannotMigrate = ({
  hosts: [from, to],
  isRestartNeeded,
}: Pick<Circumstances, 'hosts' | 'isRestartNeeded'>): string | null => {
  if (isRestartNeeded) return 'the VM has configuration changes that require a restart';
  if (from.accel !== to.accel) return 'only one of the two nodes has KVM';
  if (from.accel === 'kvm' && from.processor !== to.processor) return 'the two nodes have different CPU models';
  // What an emulated processor can do changes with the version.
  const order = inNaturalOrder(...([from, to].map(({ version }) => version.replace(/\.\d+$/, '')) as [string, string]));
  return order > 0 || (order < 0 && from.accel === 'tcg')
    ? `live migration from QEMU ${from.version} to QEMU ${to.version} is not supported`
    : null;
};
