/** Lists the places where a VM backup can be stored. */
import type { Pool } from '@quorate/core/api/pools';
import type { VmBackup } from '@quorate/core/api/vm-backups';

export type BackupDestination = {
  /** Identifies the destination in a select field. */
  readonly value: string;
  readonly label: string;
  /** The fields to add to the request that creates the backup. */
  readonly input: { readonly to?: 'object-store' | 'node'; readonly node?: string; readonly pool?: string };
  /** Whether a disk failure on the VM's node would destroy the backup too. */
  readonly isOnSameNode: boolean;
};

type Storage = {
  readonly hasObjectStore: boolean;
  readonly pools: readonly {
    readonly metadata: Pick<Pool['metadata'], 'name'>;
    readonly spec: Pick<Pool['spec'], 'shared'>;
    readonly status: { readonly nodes: readonly Pick<Pool['status']['nodes'][number], 'node' | 'state'>[] };
  }[];
};

export const describeLocation = (place: VmBackup['place']): string =>
  place.kind === 'node' ? `Pool ${place.pool} on ${place.node}` : 'Object store (S3)';

/**
 * Lists the destinations for a backup of a VM that runs on `vmNode`, safest first. The first destination is the
 * default.
 *
 * "Automatic" leaves the choice to the daemon. It is offered only without an object store, and only if another node has
 * its local pool ready.
 */
export const listBackupDestinations = (
  vmNode: string,
  { hasObjectStore, pools }: Storage,
): readonly BackupDestination[] => {
  const poolDestinations = pools.flatMap(({ metadata: { name: pool }, spec, status }): BackupDestination[] => {
    const ready = status.nodes.filter(({ state }) => state === 'ready');
    if (spec.shared && ready.length > 0)
      return [{ value: pool, label: `Pool ${pool} (shared)`, input: { to: 'node', pool }, isOnSameNode: false }];
    return ready.map(
      ({ node }): BackupDestination => ({
        value: `${node}/${pool}`,
        label: `Pool ${pool} on ${node}`,
        input: { to: 'node', node, pool },
        isOnSameNode: node === vmNode,
      }),
    );
  });
  const hasOtherNode = pools.some(
    ({ metadata, status }) =>
      metadata.name === 'local' && status.nodes.some(({ node, state }) => node !== vmNode && state === 'ready'),
  );
  const objectStore: BackupDestination = {
    value: 'object-store',
    label: 'Object store (S3)',
    input: { to: 'object-store' },
    isOnSameNode: false,
  };
  const automatic: BackupDestination = {
    value: 'automatic',
    label: 'Automatic (another node)',
    input: {},
    isOnSameNode: false,
  };
  const preferred = hasObjectStore ? [objectStore] : hasOtherNode ? [automatic] : [];
  return [...preferred, ...poolDestinations.toSorted((a, b) => Number(a.isOnSameNode) - Number(b.isOnSameNode))];
};
