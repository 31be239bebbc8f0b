import { GIB } from '../units';
import { type CephState, DEFAULT_RATIOS, type Osd } from './ceph';

/** Builds a working disk of 1,000 GiB that is 10% full, for tests. */
export const exampleOsd = (id: number, host: string, changes: Partial<Osd> = {}): Osd => ({
  ...{ id, uuid: `00000000-0000-4000-8000-${String(id).padStart(12, '0')}`, host, diskId: `disk-${id}` },
  ...{ address: `10.0.0.${11 + id}`, hasStarted: true, isUp: true, isIn: true, isRemoving: false },
  ...{ sizeBytes: 1_000 * GIB, usedBytes: 100 * GIB, latencyMs: 1, version: '20.2.4' },
  ...changes,
});

type Options = Partial<Omit<CephState, 'data'>> & {
  /** Each host has one disk, and the first three have a monitor. */
  readonly hosts?: readonly string[];
  /** The hosts whose daemons are down. The statistics do not follow automatically. */
  readonly down?: readonly string[];
  readonly data?: Partial<CephState['data']>;
};

/** Builds the state of a healthy Ceph cluster on n1, n2 and n3 with the given differences, for tests. */
export const exampleCephState = ({
  hosts = ['n1', 'n2', 'n3'],
  down = [],
  data,
  ...rest
}: Options = {}): CephState => ({
  fsid: '11111111-1111-4111-8111-111111111111',
  monitors: hosts
    .slice(0, 3)
    .map((name, index) => ({ name, address: `10.0.0.${11 + index}`, isInQuorum: !down.includes(name) })),
  osds: hosts.map((host, id) => exampleOsd(id, host, down.includes(host) ? { isUp: false, usedBytes: null } : {})),
  maintenanceHosts: [],
  bypass: null,
  isTuned: true,
  pool: { copies: 3, minCopies: 2, isFull: false, storedBytes: 100 * GIB },
  data:
    data === null
      ? null
      : {
          ...{ placementGroups: 32, clean: 32, degraded: 0, inactive: 0, unknown: 0, recovering: 0 },
          ...{ objectCopies: 3_000, pendingCopies: 0, recoveredPerSecond: 0 },
          ...data,
        },
  ratios: DEFAULT_RATIOS,
  checks: [],
  ...rest,
});
