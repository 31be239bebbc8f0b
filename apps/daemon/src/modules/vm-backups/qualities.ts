/** Finds out what each backup can do for its VM now. The coverage and the retention both use the result. */
import { pastOrZero } from '@quorate/core/cluster-backups/snapshots/order';
import type { BackupQualities } from '@quorate/core/safety/backup-gap';
import { getAllDisks, getBackedUpDisks } from '@quorate/core/vms/vm-disks';
import type { VmRecord } from '../resources/definitions/vm';
import type { VmBackupRecord } from '../resources/definitions/vm-backup';
import { containsDisk } from '../resources/definitions/vm-backup-devices';
import { type BackupFacts, toSeries } from '../resources/definitions/vm-backup-index';
import { createPoliciesStore } from '../resources/definitions/vm-backup-policy';
import type { KnownPool } from '../storage/pools/deps';
import type { BackupsDeps } from './deps';

/** The places that can store backups. */
export type Destinations = {
  /** The pools by name, each with only those of its nodes that are up. */
  readonly pools: ReadonlyMap<string, Pick<KnownPool, 'isShared' | 'nodes'>>;
  /** The locations of all lineages in the configured object store. */
  readonly buckets: readonly string[];
};
export type Assess = (backup: BackupFacts) => BackupQualities;

export const readDestinations = async (
  deps: Pick<BackupsDeps, 'nodes' | 'policy' | 'pools'>,
  signal: AbortSignal,
): Promise<Destinations> => {
  const [pools, nodes, bucket] = await Promise.all([
    deps.pools.known(signal),
    deps.nodes(signal),
    deps.policy.bucket(signal),
  ]);
  const up = new Set(nodes.filter(({ isAlive }) => isAlive).map(({ name }) => name));
  return {
    pools: new Map(pools.map((pool) => [pool.place.name, { ...pool, nodes: pool.nodes.filter((it) => up.has(it)) }])),
    buckets: bucket === null ? [] : [bucket.current, ...bucket.former].map(({ place }) => place),
  };
};

/** Returns false if one failure can destroy both a VM's disks and a backup in `pool`, which is null for S3. */
export const isSeparateFromVm = (
  pool: BackupFacts['pool'],
  { node, spec }: Pick<VmRecord, 'node' | 'spec'>,
  { pools }: Destinations,
): boolean => {
  if (pool === null) return true;
  const isShared = (name: string): boolean => pools.get(name)?.isShared === true;
  const diskPools = spec.disks.map(({ volume }) => volume.pool.name);
  return isShared(pool.name) ? !diskPools.includes(pool.name) : pool.node !== node || diskPools.every(isShared);
};

/** Returns the function that assesses the backups of one VM. */
export const createAssessor = ({ node, spec }: Pick<VmRecord, 'node' | 'spec'>, destinations: Destinations): Assess => {
  const isShared = (pool: string): boolean => destinations.pools.get(pool)?.isShared === true;
  const allDisks = getAllDisks(spec);
  const neededDisks = getBackedUpDisks(spec);
  const isAvailable = ({ pool, bucket }: BackupFacts): boolean => {
    if (pool === null) return destinations.buckets.some((location) => location === bucket);
    const nodes = destinations.pools.get(pool.name)?.nodes ?? [];
    return isShared(pool.name) ? nodes.length > 0 : nodes.includes(pool.node);
  };
  return (backup) => ({
    isUsable: backup.isUsable,
    isAvailable: isAvailable(backup),
    isSeparate: isSeparateFromVm(backup.pool, { node, spec }, destinations),
    isComplete: neededDisks.every((disk) => containsDisk(backup.disks, disk)),
    isVerified: backup.isVerified,
    isOffSite: backup.isOffSite,
    slots: allDisks.filter((disk) => containsDisk(backup.disks, disk)).map(({ slot }) => slot),
  });
};

/**
 * Returns the backups that may expire because of `latest`, and their assessor. The backups of a deleted policy stay,
 * even if a new policy has its name.
 *
 * @returns Null if nothing may expire, because the VM was deleted or moved, or its policy was deleted.
 */
export const readRetentionCandidates = async (deps: BackupsDeps, latest: VmBackupRecord, signal: AbortSignal) => {
  const vm = (await deps.vms.read(signal)).find('id', latest.vm.id)[0]?.value;
  if (vm?.spec.project !== latest.vm.project) return null;
  const { policy: name } = latest;
  const policy = name === undefined ? undefined : await createPoliciesStore(deps.resources).get(name, signal);
  if (policy === null) return null;
  const sinceMs = pastOrZero(Date.parse(policy?.value.createdAt ?? '') || 0, deps.clock.now());
  const series = await deps.index.readSeries(toSeries(latest.vm), signal);
  return {
    backups: series.filter(({ takenAtMs }) => takenAtMs >= sinceMs),
    assess: createAssessor(vm, await readDestinations(deps, signal)),
  };
};
