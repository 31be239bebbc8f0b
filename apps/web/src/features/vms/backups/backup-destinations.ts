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
  /** The nodes that have the destination's directory and are not trusted. If there are any, the daemon rejects it. */
  readonly exposedTo?: readonly string[];
};

type Storage = {
  readonly hasObjectStore: boolean;
  readonly untrustedNodes?: readonly string[] | undefined;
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
 * "Automatic" leaves the choice to the daemon. It is offered only without an object store, and only if another trusted
 * node has its local pool ready.
 */
export const listBackupDestinations = (
  vmNode: string,
  { hasObjectStore, pools, untrustedNodes = [] }: Storage,
): readonly BackupDestination[] => {
  const isUntrusted = (node: string): boolean => untrustedNodes.includes(node);
  const poolDestinations = pools.flatMap(({ metadata: { name: pool }, spec, status }): BackupDestination[] => {
    const ready = status.nodes.filter(({ state }) => state === 'ready');
    if (spec.shared && ready.length > 0) {
      const exposedTo = status.nodes.map(({ node }) => node).filter(isUntrusted);
      return [
        { value: pool, label: `Pool ${pool} (shared)`, input: { to: 'node', pool }, isOnSameNode: false, exposedTo },
      ];
    }
    return ready.map(
      ({ node }): BackupDestination => ({
        value: `${node}/${pool}`,
        label: `Pool ${pool} on ${node}`,
        input: { to: 'node', node, pool },
        isOnSameNode: node === vmNode,
        exposedTo: [node].filter(isUntrusted),
      }),
    );
  });
  const hasOtherNode = pools.some(
    ({ metadata, status }) =>
      metadata.name === 'local' &&
      status.nodes.some(({ node, state }) => node !== vmNode && state === 'ready' && !isUntrusted(node)),
  );
  const objectStore: BackupDestination = {
    value: 'object-store',
    label: 'Object store (S3)',
    input: { to: 'object-store' },
    isOnSameNode: false,
  };
  const automatic: BackupDestination = {
    value: 'automatic',
    label: 'Automatic (another host)',
    input: {},
    isOnSameNode: false,
  };
  const preferred = hasObjectStore ? [objectStore] : hasOtherNode ? [automatic] : [];
  const getRisk = ({ exposedTo = [], isOnSameNode }: BackupDestination): number =>
    2 * Number(exposedTo.length > 0) + Number(isOnSameNode);
  return [...preferred, ...poolDestinations.toSorted((a, b) => getRisk(a) - getRisk(b))];
};
