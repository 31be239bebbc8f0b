/** Summarizes all VMs for the dashboard's overview: their states, their resources and their running tasks. */
import type { Pool } from '@quorate/core/api/pools';
import type { VmSummary } from '@quorate/core/api/vm-summary';
import { getAllDisks } from '@quorate/core/compute/vm-disks';
import { raceAbort, withTimeout } from '@quorate/kit/abort';
import { ALL_PROJECTS } from '../../../../platform/rpc/project-scope';
import type { VmResource } from '../../definitions/vm';
import { getOpenChange } from './change-state';
import type { VmsDeps } from './deps';
import { filterByProject, getSilence, getUsage, getVmState, readCaches, USAGE_WAIT_MS } from './queries';
import { getPendingJob, isJobActive } from './tasks';

const STORAGE_INTERVAL_MS = 30_000;
/** How long the first summary waits for the sizes of the pools. */
const STORAGE_WAIT_MS = 500;
const MAX_LISTED_TASKS = 100;
const JOB_READS_PER_BATCH = 50;
const POWER_KINDS = { running: 'vm.start', stopped: 'vm.stop' } as const;

/** Creates the API method that returns the summary. A caller with only project roles gets no cluster totals. */
export const createVmSummary = (deps: VmsDeps) => {
  const getStorage = createStorageCache(deps);
  return async (signal: AbortSignal, projects = ALL_PROJECTS): Promise<VmSummary> => {
    const vms = filterByProject((await readCaches(deps, signal)).all(), projects);
    const nodes = deps.nodeRecords.cache.all().flatMap(({ value }) => (value.isAlive ? [value] : []));
    const nodeNames = nodes.map(({ name }) => name);
    const [storage, tasks] = await Promise.all([
      projects.isRestricted ? { used: null, total: null } : getStorage(),
      findRunningTasks(deps, vms, signal),
      deps.usage.update(nodeNames, { waitMs: USAGE_WAIT_MS }),
    ]);
    const capacities = projects.isRestricted ? [] : nodes.map(({ facts }) => facts);
    const summary: VmSummary = {
      total: vms.length,
      byState: {},
      stale: 0,
      cpus: { allocated: 0, used: 0, total: sum(capacities.map(({ cpus }) => cpus)) },
      memoryBytes: { allocated: 0, used: 0, total: sum(capacities.map(({ memoryBytes }) => memoryBytes)) },
      storageBytes: { allocated: 0, ...storage },
      taskCount: tasks.length,
      tasks: tasks.slice(0, MAX_LISTED_TASKS),
    };
    for (const vm of vms) {
      const { spec, node, desired } = vm.value;
      const state = getVmState(deps, vm);
      summary.byState[state] = (summary.byState[state] ?? 0) + 1;
      if (getSilence(deps, node) !== null) summary.stale += 1;
      summary.storageBytes.allocated += sum(getAllDisks(spec).map(({ sizeBytes }) => sizeBytes));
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

const findRunningTasks = async (deps: VmsDeps, vms: readonly VmResource[], signal: AbortSignal) => {
  const unfinished = vms.filter(({ value }) => value.task?.isDone === false);
  const tasks: VmSummary['tasks'] = vms.flatMap(toPendingChange);
  for (let offset = 0; offset < unfinished.length; offset += JOB_READS_PER_BATCH) {
    const batch = unfinished.slice(offset, offset + JOB_READS_PER_BATCH).map(async ({ name, value }) => {
      const job = await getPendingJob(deps, value, signal);
      return isJobActive(job) ? [{ name, node: value.node, jobId: job.id, kind: job.kind }] : [];
    });
    tasks.push(...(await Promise.all(batch)).flat());
  }
  return tasks.sort((a, b) => (a.name < b.name ? -1 : 1));
};

/** Returns a start, a stop or an edit that the node has not tried yet. A change that has failed is not running. */
const toPendingChange = ({ name, value }: VmResource): VmSummary['tasks'] => {
  const change = getOpenChange(value);
  if (change?.state !== 'pending' || value.task?.isDone === false) return [];
  return [{ name, node: value.node, jobId: null, kind: change.power ? POWER_KINDS[change.power.state] : 'vm.edit' }];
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
