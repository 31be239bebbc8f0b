/**
 * The node side of the replacement of a dead host. The node's record passes to a host that has none of its data. See
 * `../replacement/DESIGN.md`.
 */

import type { NodeLinks } from '@quorate/agent/client/links';
import type { ReplacedVm } from '@quorate/core/api/host-replacements';
import { VmBackupScanResultSchema } from '@quorate/core/api/vm-backups';
import { AppError, isAppError, toAppError } from '@quorate/core/errors/app-error';
import { POOL_TYPES } from '@quorate/core/storage/pool-types';
import { pluralize } from '@quorate/core/text/format';
import { REVOKE_EXPORT_NOTICE } from '@quorate/core/text/pool-access';
import { getOwnedVolumes } from '@quorate/core/vms/vm';
import { vmCalls } from '@quorate/core/vms/vm-calls';
import type { ServiceContext } from '../../../platform/context';
import type { PlanWrite } from '../../../platform/resources/resource-store';
import { commit, type Txn } from '../../../platform/store/txn';
import { buildRevokeOps } from '../../certificates/revocations-store';
import type { JobQueue } from '../../jobs/service';
import { serialForKey } from '../../nodes/admission';
import type { NodeRecord, NodesStore } from '../../resources/definitions/node';
import { createPoolsStore, toScanId } from '../../resources/definitions/pool';
import { createVmsStore, type VmRecord } from '../../resources/definitions/vm';
import { createRepositoriesStore, createVmBackupsStore, sortVmBackups } from '../../resources/definitions/vm-backup';
import { getVmBackupIndex, toSeries } from '../../resources/definitions/vm-backup-index';
import { buildVmJob, waitForJob } from '../../resources/vm-job';
import { formatNames } from '../../storage/pools/deps';
import type { PoolsService } from '../../storage/pools/service';
import { restoreInTurns } from '../../vms/restore/restore-in-turns';
import type { VmsService } from '../../vms/service';
import { isMissing } from '../../vms/state/status';

type Deps = Pick<ServiceContext, 'clock' | 'etcd' | 'generation' | 'resources'> & {
  readonly store: NodesStore;
  readonly links: NodeLinks;
  readonly pools: Pick<PoolsService, 'known' | 'imagesOnlyOn' | 'reattach'>;
  readonly isVmBusy: VmsService['drains']['isBusy'];
  readonly lostVms: VmsService['lostVms'];
  readonly queue: Pick<JobQueue, 'jobFactory' | 'jobs'>;
};
/** `by` is the administrator who requested the restore. `warn` receives whole sentences. */
type Restore = {
  readonly name: string;
  readonly fallbackPool?: string | undefined;
  readonly by: string;
  readonly warn: (message: string) => void;
};

/** `report` stores the progress. It is never called concurrently. */
type RestoreRun = { readonly signal: AbortSignal; readonly report: (detail: string) => Promise<void> };

const DELETE_BATCH_SIZE = 50;

/** Creates the steps of a replacement. Each step can be repeated, and throws the errors of etcd. */
export const createNodeReplacement = (deps: Deps) => ({
  /** Returns true if the node has no host, because the old one was removed and no new one has connected. */
  isVacant: async (name: string, signal: AbortSignal): Promise<boolean> =>
    (await deps.store.get(name, signal))?.value.isVacant === true,
  /** Describes the VMs of a dead node. With `onlyLost`, only those that still wait for their restore. */
  listVms: async (name: string, { onlyLost }: { readonly onlyLost: boolean }, signal: AbortSignal) => {
    const records = (await listRecords(deps, name, signal)).filter((record) => !onlyLost || needsRestore(deps, record));
    const shared = await listSharedPools(deps, signal);
    return Promise.all(records.map((record) => describeVm(deps, { record, shared }, signal)));
  },
  hasLocalBackups: async (name: string, signal: AbortSignal): Promise<boolean> => {
    const shared = await listSharedPools(deps, signal);
    return (await getVmBackupIndex(deps.resources).list(signal)).some(({ pool }) => isOnlyOn(name, shared, pool));
  },
  /** Returns a sentence for each other kind of data or access that the dead node has. */
  listWarnings: (name: string, signal: AbortSignal) => listWarnings(deps, name, signal),
  /**
   * Locks the old host out, and removes every record that says that the node has local data, except those of its VMs.
   *
   * @throws AppError `HOST_ONLINE`.
   */
  vacate: async (name: string, signal: AbortSignal): Promise<void> => {
    await markVacant(deps, name, signal);
    for (const record of await listRecords(deps, name, signal))
      if (!record.spec.ha) await deps.lostVms.markLost(record, signal, { isHostReplaced: true });
    await unlistLocalData(deps, name, signal);
  },
  /** Connects the new host to the node's pools. Returns a sentence for each pool that it cannot use. */
  reattachPools: async (name: string, signal: AbortSignal): Promise<string[]> => {
    const warnings: string[] = [];
    for (const { place } of (await deps.pools.known(signal)).filter(({ nodes }) => nodes.includes(name)))
      await deps.pools.reattach({ name: place.name, node: name }, signal).catch((error: unknown) => {
        signal.throwIfAborted();
        warnings.push(`Storage pool ${place.name} is not available on ${name}: ${toAppError(error).message}`);
      });
    return warnings;
  },
  /** Restores the VMs that the node lacks on that node. `failures` names each VM that has failed, with the reason. */
  restoreVms: (restore: Restore, run: RestoreRun) => restoreVms(deps, restore, run),
  /** Returns true while a job is restoring one of the node's VMs. */
  isRestoring: async (name: string, signal: AbortSignal): Promise<boolean> => {
    const recovering = (await listRecords(deps, name, signal)).filter(({ task }) => task?.kind === 'vm.recover');
    return (await Promise.all(recovering.map((record) => deps.isVmBusy(record, signal)))).includes(true);
  },
  /**
   * Lists the backups again that the new host has in its pools, for example on a disk from the old host. Returns a
   * sentence for each location that could not be scanned.
   */
  scanBackups: async (
    { by, key }: { readonly by: string; readonly key: string },
    signal: AbortSignal,
  ): Promise<string[]> => {
    const options = { by, idempotencyKey: `${key}-scan`, signal };
    const { job } = await deps.queue.jobFactory.enqueue(buildVmJob('vm.backup-scan', {}), options);
    const { errors } = VmBackupScanResultSchema.parse(await waitForJob(deps.queue, job.id, signal));
    return errors.map((error) => `The scan for VM backups is incomplete: ${error}`);
  },
});

const listRecords = async ({ resources }: Deps, name: string, signal: AbortSignal): Promise<VmRecord[]> =>
  (await createVmsStore(resources).read(signal))
    .find('node', name)
    .flatMap(({ value }) => (value.node === name ? [value] : []));

const listSharedPools = async ({ pools }: Deps, signal: AbortSignal): Promise<ReadonlySet<string>> =>
  new Set((await pools.known(signal)).flatMap(({ place, isShared }) => (isShared ? [place.name] : [])));

const isOnlyOn = (name: string, shared: ReadonlySet<string>, pool: { name: string; node: string } | null): boolean =>
  pool?.node === name && !shared.has(pool.name);

const isLeftToFailover = ({ spec, desired }: VmRecord): boolean => spec.ha && desired === 'running';

/**
 * HA VMs and VMs with a job are not marked as lost, and become missing when the new host connects. A restored record can
 * also be missing because its VM was deleted.
 */
const needsRestore = ({ resources }: Deps, record: VmRecord): boolean => {
  if (record.lost?.isHostReplaced) return true;
  const status = createVmsStore(resources).cache.status(record.spec.name);
  return record.unconfirmedAbove === undefined && isMissing(status) && !isLeftToFailover(record);
};

/** Returns the usable backups of a VM in its current project, with the latest first. */
const listBackups = async ({ resources }: Deps, { spec }: VmRecord, signal: AbortSignal) =>
  sortVmBackups(await getVmBackupIndex(resources).listSeries(toSeries(spec), signal)).filter(
    ({ isUsable }) => isUsable,
  );

const describeVm = async (
  deps: Deps,
  { record, shared }: { readonly record: VmRecord; readonly shared: ReadonlySet<string> },
  signal: AbortSignal,
): Promise<ReplacedVm> => {
  const { node, spec, lost } = record;
  // Once a VM is marked, the listed backups on its node are those that the new host really has.
  const backup = (await listBackups(deps, record, signal)).find(
    ({ pool }) => lost?.isHostReplaced || !isOnlyOn(node, shared, pool),
  );
  const vm = { name: spec.name, backedUpAt: backup === undefined ? null : new Date(backup.takenAtMs).toISOString() };
  if (isLeftToFailover(record)) return { ...vm, recovery: 'failover' };
  if (getOwnedVolumes({ ...spec, snapshots: [] }).every(({ pool }) => shared.has(pool.name)))
    return { ...vm, recovery: 'shared-disks' };
  return { ...vm, recovery: backup === undefined ? 'none' : 'backup' };
};

const listWarnings = async (deps: Deps, name: string, signal: AbortSignal): Promise<string[]> => {
  const [shared, pools, images, entries] = await Promise.all([
    listSharedPools(deps, signal),
    deps.pools.known(signal),
    deps.pools.imagesOnlyOn(name, signal),
    getVmBackupIndex(deps.resources).list(signal),
  ]);
  const backups = entries.filter(({ pool, phase }) => phase === 'kept' && isOnlyOn(name, shared, pool));
  const backedUp = formatNames([...new Set(backups.map(({ vmName }) => vmName))]);
  const own = pools.filter(({ place, nodes }) => place.path !== null && nodes.includes(name));
  const warnings: string[] = [];
  if (backups.length > 0)
    warnings.push(`The host stores ${pluralize(backups.length, 'VM backup')} of ${backedUp}, which will be unlisted.`);
  if (images.length > 0) warnings.push(`The host may have the only copy of these images: ${formatNames(images)}.`);
  const mounted = own.flatMap(({ place }) => (POOL_TYPES[place.type].capabilities.storesFiles ? place.name : []));
  if (mounted.length > 0) warnings.push(`The new host needs the storage of these pools: ${formatNames(mounted)}.`);
  if (own.some(({ isShared }) => isShared)) warnings.push(REVOKE_EXPORT_NOTICE);
  return warnings;
};

const markVacant = async (deps: Deps, name: string, signal: AbortSignal): Promise<void> => {
  const { clock, etcd, resources, store } = deps;
  const plan: PlanWrite<NodeRecord> = async (found) => {
    if (found === null || found.value.isVacant) return null;
    const { isAlive, overlay, publicKeyPem } = found.value;
    if (isAlive) throw new AppError('HOST_ONLINE', { message: `host ${name} still sends heartbeats` });
    const serials = publicKeyPem === null ? [] : [serialForKey(publicKeyPem)];
    // Without its identity, the old host also loses its tunnels to the other nodes.
    const changes = { isVacant: true, isCordoned: true, overlay: overlay && { ...overlay, identity: null } };
    const revocations = await buildRevokeOps(etcd, { serials, atMs: clock.now() }, { signal });
    const then = [...revocations, ...createVmsStore(resources).allocationGuardAt(0n).then];
    return { record: { ...found.value, ...changes }, then };
  };
  await store.modify(name, plan, { signal });
};

/** Deletes only records. A scan recreates them from a disk that has survived. */
const unlistLocalData = async (deps: Deps, name: string, signal: AbortSignal): Promise<void> => {
  const { etcd, resources } = deps;
  const shared = await listSharedPools(deps, signal);
  const backups = createVmBackupsStore(etcd);
  const repositories = createRepositoriesStore(etcd);
  const { scans } = createPoolsStore(resources);
  const remove = (store: Pick<typeof scans, 'remove' | 'unchanged'>, id: string, revision: bigint): Txn => ({
    compares: [store.unchanged(id, revision)],
    then: [store.remove(id)],
  });
  const listRemovals = async (): Promise<Txn[]> => [
    ...(await getVmBackupIndex(resources).list(signal))
      .filter(({ pool }) => isOnlyOn(name, shared, pool))
      .map((backup) => remove(backups, backup.name, backup.modRevision)),
    ...(await repositories.all(signal))
      .filter(({ value: { place } }) => place.kind === 'node' && isOnlyOn(name, shared, { ...place, ...place.pool }))
      .map(({ value, modRevision }) => remove(repositories, value.id, modRevision)),
    ...(await scans.all(signal))
      .filter(({ value }) => value.node === name && !shared.has(value.pool))
      .map(({ value, modRevision }) => remove(scans, toScanId(value), modRevision)),
  ];
  for (let removals = await listRemovals(); removals.length > 0; removals = await listRemovals()) {
    const batch = removals.slice(0, DELETE_BATCH_SIZE);
    const txn = { compares: batch.flatMap(({ compares }) => compares), then: batch.flatMap(({ then }) => then) };
    await commit({ etcd }, txn, { signal });
  }
};

const restoreVms = async (deps: Deps, restore: Restore, run: RestoreRun) => {
  const { name: node } = restore;
  const { signal } = run;
  // The records are read first, so that a VM that is created during this call does not appear to be missing.
  const records = await listRecords(deps, node, signal);
  const present = new Set(
    (await deps.links.call({ node, call: vmCalls.list }, {}, { signal })).vms.map(({ id }) => id),
  );
  const missing = records.filter((record) => !present.has(record.spec.id) && needsRestore(deps, record));
  const result = { restoredVms: 0, failures: [] as string[] };
  let reported = Promise.resolve();
  const work = async (record: VmRecord): Promise<void> => {
    const { name } = record.spec;
    const message = `restoring VM ${name} (${result.restoredVms} of ${missing.length} restored)`;
    reported = reported.then(() => run.report(message));
    await reported;
    try {
      if (await restoreVm(deps, { ...restore, record }, signal)) result.restoredVms += 1;
    } catch (error) {
      signal.throwIfAborted();
      result.failures.push(`${name} (${toAppError(error).message})`);
    }
  };
  await restoreInTurns(missing, { getSpec: ({ spec }) => spec, restore: work, signal });
  return result;
};

/** Returns false if the VM has neither its disks nor a backup. */
const restoreVm = async (deps: Deps, restore: Restore & { readonly record: VmRecord }, signal: AbortSignal) => {
  const { record, fallbackPool, by, warn } = restore;
  const { name } = record.spec;
  await deps.lostVms.markLost(record, signal, { isHostReplaced: true });
  const backup = (await listBackups(deps, record, signal))[0]?.name ?? null;
  const others = (await deps.store.list(signal)).filter((other) => other.name !== record.node);
  const request = {
    name,
    backup,
    fallbackPool,
    lostNodes: others.map((other) => other.name),
    vacantNodes: others.flatMap((other) => (other.isVacant ? other.name : [])),
    start: true,
    copyFirst: false,
    isSameNode: true,
  };
  try {
    const { jobId, changes } = await deps.lostVms.recover(request, { actor: { name: by }, signal });
    await waitForJob(deps.queue, jobId, signal);
    for (const change of changes) warn(change);
    return true;
  } catch (error) {
    if (backup !== null || !isAppError(error, 'NOT_FOUND')) throw error;
    warn(`VM ${name} was not restored, because the new host does not have its disks and it has no backup.`);
    return false;
  }
};
