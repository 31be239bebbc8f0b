/** Lists and names the places where a VM backup can be stored. The server decides whether it accepts a place. */
import type { Pool } from '@quorate/core/api/pools';
import type { VmBackupDestination as Destination, VmBackup } from '@quorate/core/api/vm-backups';
import { describeDestination } from '@quorate/core/descriptions/vm-backup-policy';
import { getPoolCapabilities } from '@quorate/core/storage/pool-types';
import { capitalizeSentence } from '../../../lib/format';

export const describeLocation = (place: VmBackup['place']): string =>
  place.kind === 'node' ? `Pool ${place.pool} on ${place.node}` : 'Object store (S3)';

/** Returns the value of a destination in a select field. A node or a pool implies `to: 'node'`. */
export const encodeDestination = ({ to, node, pool }: Destination): string =>
  JSON.stringify((node ?? pool) === undefined ? { to } : { node, pool: pool ?? 'local' });

export const decodeDestination = (value: string): Destination => JSON.parse(value);

/** Lists the options of a select field. The current destination is always included, even if it is unavailable. */
export const listDestinations = (pools: readonly Pool[], current: Destination = {}) => {
  const inPools = pools
    .filter(({ spec }) => getPoolCapabilities(spec).storesFiles)
    .flatMap(({ metadata: { name: pool }, spec, status }): Destination[] =>
      spec.shared ? [{ pool }] : status.nodes.map(({ node }) => ({ node, pool })),
    );
  const destinations: Destination[] = [{}, { to: 'object-store' }, { to: 'node' }, ...inPools, current];
  const byValue = new Map(destinations.map((destination) => [encodeDestination(destination), destination]));
  return [...byValue].map(([value, destination]) => ({
    value,
    label: capitalizeSentence(describeDestination(destination)),
  }));
};
