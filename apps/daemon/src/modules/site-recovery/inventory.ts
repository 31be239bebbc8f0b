/** Compares the VM records with the VMs that the nodes have and with the backups in the object store. */

import type { SiteItem, SiteStatus } from '@quorate/core/api/site';
import { pastOrZero } from '@quorate/core/cluster-backups/snapshots/order';
import { hasTaskTrait } from '@quorate/core/vms/task-kinds';
import { vmCalls } from '@quorate/core/vms/vm-calls';
import { withTimeout } from '@quorate/kit/abort';
import { keys } from '../../platform/store/keys';
import { createVmsStore, type VmRecord } from '../resources/definitions/vm';
import { sortVmBackups } from '../resources/definitions/vm-backup';
import { getVmBackupIndex, type VmBackupIndex } from '../resources/definitions/vm-backup-index';
import { isAvailable, listContent, withContentBucket } from './content';
import type { SiteDeps } from './deps';

type Backup = Awaited<ReturnType<VmBackupIndex['list']>>[number];
/** `record` is null for a VM of which only backups exist. `backup` is the backup to restore. */
export type SiteVm = Pick<SiteItem, 'name' | 'state' | 'warning'> & {
  readonly record: VmRecord | null;
  readonly backup: Backup | null;
};

const NODE_TIMEOUT_MS = 5_000;

/** Lists all VMs, and divides the nodes by whether they responded. */
export const readVmInventory = async (deps: SiteDeps, signal: AbortSignal) => {
  // The records are read first, so that a VM that is created during this call does not appear to be missing.
  const records = (await createVmsStore(deps.resources).read(signal)).all().map(({ value }) => value);
  const nodes = (await deps.nodes(signal)).map(({ name }) => name);
  const options = { signal: withTimeout(signal, NODE_TIMEOUT_MS) };
  const responses = await Promise.all(
    nodes.map((node) => deps.links.call({ node, call: vmCalls.list }, {}, options).catch(() => null)),
  );
  const presentIds = new Set(responses.flatMap((response) => response?.vms ?? []).map(({ id }) => id));
  const backupsByVm = await readOffSiteBackups(deps, signal);
  const getOwner = await getVmBackupIndex(deps.resources).readOwners(signal);
  const takeoverRevision = (await deps.etcd.get(keys.suspensionState, { signal }))?.modRevision;
  const wasUnknown = ({ createRevision, takenAtMs }: Backup) =>
    takeoverRevision !== undefined &&
    createRevision > takeoverRevision &&
    pastOrZero(takenAtMs, deps.clock.now()) < (deps.generationSinceMs ?? 0);
  const recorded = records.map((record): SiteVm => {
    const { spec, task } = record;
    const isNew = task?.isDone === false && task.generation === deps.generation && hasTaskTrait(task.kind, 'createsVm');
    const state = isNew || presentIds.has(spec.id) ? 'available' : 'missing';
    const backups = backupsByVm.get(spec.id) ?? [];
    const backup = chooseBackup(backups.filter(({ project }) => project === spec.project));
    const newer = backup === null ? backups : backups.slice(0, backups.indexOf(backup));
    const skipped = newer.find(({ project }) => project !== spec.project);
    const vm = { name: spec.name, state, record, backup } as const;
    return skipped === undefined ? vm : { ...vm, warning: describeSkippedBackup(vm, skipped) };
  });
  for (const id of [...presentIds, ...records.map(({ spec }) => spec.id)]) backupsByVm.delete(id);
  const unrecorded = [...backupsByVm.values()].flatMap((backups): SiteVm[] => {
    const backup = chooseBackup(backups.filter((candidate) => !getOwner(candidate).hasMoved));
    // If the restored data contains neither the VM nor a backup of it, the VM is newer than the cluster backup.
    const state = backups.every(wasUnknown) ? 'missing' : 'deleted';
    return backup === null ? [] : [{ name: getOwner(backup).name, state, record: null, backup }];
  });
  return {
    vms: [...recorded, ...unrecorded],
    reachableNodes: nodes.filter((_, index) => responses[index] !== null),
    unreachableNodes: nodes.filter((_, index) => responses[index] === null),
  };
};

/** Lists every file, image and VM with its state and its backup. Throws the errors of `withContentBucket`. */
export const readSiteStatus = (deps: SiteDeps, signal: AbortSignal): Promise<SiteStatus> =>
  withContentBucket(deps, signal, async (bucket) => {
    const toTime = (ms: number | undefined) => (ms === undefined ? null : new Date(ms).toISOString());
    const [contents, { vms, unreachableNodes }] = await Promise.all([
      listContent(deps, signal),
      readVmInventory(deps, signal),
    ]);
    const contentItems = contents.map(
      async (content): Promise<SiteItem> => ({
        kind: content.kind,
        name: content.name,
        state: (await isAvailable(deps, content, signal)) ? 'available' : 'missing',
        backedUpAt: toTime(bucket.findCopies(content)[0]?.modifiedAtMs),
      }),
    );
    const vmItems = vms.map(
      ({ record: _, backup, ...vm }): SiteItem => ({
        kind: 'vm',
        ...vm,
        backedUpAt: toTime(backup?.isCorrupt ? undefined : backup?.takenAtMs),
      }),
    );
    const items = [...(await Promise.all(contentItems)), ...vmItems];
    return { location: bucket.settings.current.place, unreachableNodes, items };
  });

/** Returns the complete backups in the object store by VM ID, with the latest first. */
const readOffSiteBackups = async ({ resources }: SiteDeps, signal: AbortSignal): Promise<Map<string, Backup[]>> => {
  const backups = sortVmBackups(await getVmBackupIndex(resources).list(signal)).filter(
    ({ phase, isOffSite }) => phase === 'kept' && isOffSite,
  );
  const byVm = new Map<string, Backup[]>();
  for (const backup of backups) byVm.set(backup.vmId, [...(byVm.get(backup.vmId) ?? []), backup]);
  return byVm;
};

const describeSkippedBackup = ({ name, state }: SiteVm, { name: id, project }: Backup): string => {
  const remedy =
    state === 'available' ? 'Back up the VM again.' : 'You can restore that backup as a copy in its project.';
  return `VM ${name} was moved between projects. A site restore does not use its backup ${id}, which belongs to project ${project}. ${remedy}`;
};

const chooseBackup = (backups: readonly Backup[]): Backup | null =>
  backups.find(({ isUsable }) => isUsable) ?? backups.find(({ isCorrupt }) => !isCorrupt) ?? backups[0] ?? null;
