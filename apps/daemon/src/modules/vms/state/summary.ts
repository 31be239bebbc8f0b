/** Summarizes all VMs for the dashboard's overview: their states, their resources and the tasks without a job. */
import type { Pool } from '@quorate/core/api/pools';
import type { VmSummary } from '@quorate/core/api/vm-summary';
import { getUsableMemoryBytes } from '@quorate/core/nodes/node';
import { getAllocatedDiskBytes } from '@quorate/core/vms/vm-disks';
import { raceAbort, withTimeout } from '@quorate/kit/abort';
import { ALL_PROJECTS } from '../../../platform/rpc/project-scope';
import type { VmResource } from '../../resources/definitions/vm';
import { getOpenChange, toConvergedCondition } from './change-state';
import type { VmsDeps } from './deps';
import { toRestoreStatus } from './describe';
import { filterByProject, getReport, getSilence, getUsage, getVmState, readCaches, USAGE_WAIT_MS } from './queries';

const STORAGE_INTERVAL_MS = 30_000;
/** How long the first summary waits for the sizes of the pools. */
const STORAGE_WAIT_MS = 500;
const MAX_LISTED_TASKS = 100;
const POWER_KINDS = { running: 'vm.start', stopped: 'vm.stop' } as const;

/** Creates the API method that returns the summary. A caller with only project roles gets no cluster totals. */
export const createVmSummary = (deps: VmsDeps) => {
  const getStorage = createStorageCache(deps);
  return async (signal: AbortSignal, projects = ALL_PROJECTS): Promise<VmSummary> => {
    const vms = filterByProject((await readCaches(deps, signal)).all(), projects);
    const nodes = deps.nodeRecords.cache.all().flatMap(({ value }) => (value.isAlive ? [value] : []));
    const nodeNames = nodes.map(({ name }) => name);
    const [storage] = await Promise.all([
      projects.isRestricted ? { used: null, total: null } : getStorage(),
      deps.usage.update(nodeNames, { waitMs: USAGE_WAIT_MS }),
    ]);
    const tasks = vms
      .flatMap((vm) => [...toChangeTask(deps, vm), ...toRestoreTask(deps, vm)])
      .sort((a, b) => Number(a.isFailed) - Number(b.isFailed) || (a.name < b.name ? -1 : 1));
    const capacities = projects.isRestricted ? [] : nodes.map(({ facts }) => facts);
    const summary: VmSummary = {
      total: vms.length,
      byState: {},
      stale: 0,
      cpus: { allocated: 0, used: 0, total: sum(capacities.map(({ cpus }) => cpus)) },
      memoryBytes: { allocated: 0, used: 0, total: sum(capacities.map(getUsableMemoryBytes)) },
      storageBytes: { allocated: 0, ...storage },
      taskCount: tasks.length,
      tasks: tasks.slice(0, MAX_LISTED_TASKS),
    };
    for (const vm of vms) {
      const { spec, node, desired } = vm.value;
      const state = getVmState(deps, vm);
      if (getSilence(deps, node) === null) summary.byState[state] = (summary.byState[state] ?? 0) + 1;
      else summary.stale += 1;
      summary.storageBytes.allocated += getAllocatedDiskBytes(spec);
      const usage = getUsage(deps, vm);
      summary.cpus.used += ((usage?.cpuPercent ?? 0) / 100) * spec.cpus;
      summary.memoryBytes.used += usage?.memoryBytes ?? 0;
      if (desired !== 'running') continue;
      summary.cpus.allocated += spec.cpus;
      summary.memoryBytes.allocated += spec.memoryBytes;
    }
    return summary;
  };
};

const sum = (values: readonly number[]): number => values.reduce((total, value) => total + value, 0);

/** Returns a start, a stop or an edit that the node has not applied yet, or that has failed. */
const toChangeTask = (deps: VmsDeps, { name, value }: VmResource): VmSummary['tasks'] => {
  const { change } = value;
  // The task log already has the job that waits for a change, and that job's failure.
  const hasJob = change?.request?.jobId !== undefined && change.state !== 'retrying';
  if (change === undefined || change.state === 'applied' || hasJob) return [];
  const converged = toConvergedCondition(value, getSilence(deps, value.node) === null);
  if (converged === null || converged.status === 'true') return [];
  const isFailed = getOpenChange(value) === null;
  const kind = change.power ? POWER_KINDS[change.power.state] : 'vm.edit';
  const detail = change.state === 'retrying' ? `Waiting to retry: ${converged.message}` : converged.message;
  const { by: startedBy, at: startedAt } = change.request ?? {};
  return [{ id: `${value.spec.id}/${change.id}`, name, kind, isFailed, percent: null, detail, startedBy, startedAt }];
};

/** Returns the background copy of an instant restore, which continues after the job of the restore has finished. */
export const toRestoreTask = (deps: VmsDeps, vm: VmResource): VmSummary['tasks'] => {
  const { spec, node } = vm.value;
  const restore = spec.restore && toRestoreStatus(spec, getReport(deps, vm));
  if (!restore) return [];
  const isFailed = restore.state === 'failed';
  const detail = isFailed || getSilence(deps, node) === null ? restore.detail : `Host ${node} is not responding.`;
  const id = `${spec.id}/${spec.restore?.id}`;
  return [{ id, name: vm.name, kind: 'vm.restore-copy', isFailed, percent: restore.percent, detail }];
};

/** Returns a function that returns the last known size of all pools, and updates that size in the background. */
const createStorageCache = ({ clock, pools, signal }: VmsDeps) => {
  let storage: Omit<VmSummary['storageBytes'], 'allocated'> = { used: null, total: null };
  let requestedAtMs = Number.NEGATIVE_INFINITY;
  return async () => {
    if (clock.monotonic() - requestedAtMs < STORAGE_INTERVAL_MS) return storage;
    requestedAtMs = clock.monotonic();
    const update = pools.pools.list(signal).then(
      (listed) => {
        storage = sumPoolSizes(listed.items);
      },
      () => undefined,
    );
    if (storage.total === null) await raceAbort(update, withTimeout(signal, STORAGE_WAIT_MS)).catch(() => undefined);
    return storage;
  };
};

/** Adds up the pools' file systems. A shared pool counts once, and any other pool counts once for each node. */
const sumPoolSizes = (pools: readonly Pool[]) => {
  const fileSystems = pools.flatMap(({ spec, status }) => {
    const measured = status.nodes.filter(({ totalBytes }) => totalBytes !== null);
    return spec.shared ? measured.slice(0, 1) : measured;
  });
  const total = sum(fileSystems.map(({ totalBytes }) => totalBytes ?? 0));
  return { used: total - sum(fileSystems.map(({ freeBytes }) => freeBytes ?? 0)), total };
};
