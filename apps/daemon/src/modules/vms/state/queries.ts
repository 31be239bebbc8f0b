/**
 * The read-only VM API, which combines each VM's record with its stored status. Both come from the replica's cache.
 * This file also has the functions that query nodes directly, for decisions that must not rely on a stored status.
 */

import { API_VERSION } from '@quorate/core/api/resources';
import { filterBySearch } from '@quorate/core/api/search';
import { type ListVmsInput, type ListVmsOutput, type Vm, vmKind } from '@quorate/core/api/vms';
import { AppError } from '@quorate/core/errors/app-error';
import { findDefaultRouteNic } from '@quorate/core/networks/default-route';
import { getNicModel, getVlan } from '@quorate/core/networks/nic-options';
import { getOverlayNames } from '@quorate/core/networks/overlay';
import { findRuleViolations } from '@quorate/core/placement/placement';
import { compileSelector } from '@quorate/core/resources/label-selector';
import { DEFAULT_PROJECT, withCondition } from '@quorate/core/resources/metadata';
import { advice, step } from '@quorate/core/steps/advice';
import { hasTaskTrait } from '@quorate/core/vms/task-kinds';
import { getSlot, hasProcess, type VmState, type VmStatus } from '@quorate/core/vms/vm';
import { vmCalls } from '@quorate/core/vms/vm-calls';
import { withTimeout } from '@quorate/kit/abort';
import { ALL_PROJECTS, type ProjectFilter } from '../../../platform/rpc/project-scope';
import { findIsolationProblem } from '../../networks/security-groups/enforcement';
import { getQuota, getUsedAmounts } from '../../resources/admission/vm-quota';
import { imageResource } from '../../resources/definitions/pool';
import { listStalledPools } from '../../resources/definitions/stalled-vms';
import type { VmRecord, VmReport, VmResource } from '../../resources/definitions/vm';
import { getVmBackupIndex, readLatestBackups } from '../../resources/definitions/vm-backup-index';
import { findRebootJob, getOpenChange, toConvergedCondition } from './change-state';
import type { VmsDeps } from './deps';
import { describeVm, toDiskStatus } from './describe';
import { createNameSorter, getPageByName, getSortedPage } from './sort-vms';
import { describeSpread } from './spread';
import { describeSshAccess } from './ssh-forward';
import { CREATING_CONDITION, isMissing, MISSING_CONDITION, toReadyCondition, toReportedState } from './status';
import { findVm, getPendingJob, isJobActive, throwVmNotFound } from './tasks';

/** How long a request waits for new usage samples. A node that responds later is shown with its previous samples. */
export const USAGE_WAIT_MS = 100;
/**
 * The timeout for callers that retry if a node does not respond. A node responds from memory, so the timeout is short.
 */
export const QUERY_TIMEOUT_MS = 1_500;
const LOG_BYTES = 64 * 1024;

/** VM statuses by node name and VM ID. Nodes that did not respond are left out. */
export type StatusesByNode = ReadonlyMap<string, ReadonlyMap<string, VmStatus>>;

/** Queries nodes for the status of their VMs, with a short timeout. */
export const fetchVmStatuses = async (
  { links }: Pick<VmsDeps, 'links'>,
  nodes: Iterable<string>,
  signal: AbortSignal,
): Promise<StatusesByNode> => {
  const queryNode = async (node: string) => {
    const response = await links
      .call({ node, call: vmCalls.list }, {}, { signal: withTimeout(signal, QUERY_TIMEOUT_MS) })
      .catch(() => null);
    return response === null ? [] : [[node, new Map(response.vms.map((status) => [status.id, status]))] as const];
  };
  const statuses = new Map((await Promise.all([...new Set(nodes)].map(queryNode))).flat());
  signal.throwIfAborted();
  return statuses;
};

/**
 * Checks that a VM has no process and no open start or stop. `to` names the action for the error message, such as
 * "restore it in place".
 *
 * @throws AppError `VM_STATE` if the VM has a process, or `NODE_UNREACHABLE`.
 */
export const requireStopped = async (
  deps: VmsDeps,
  { record, to }: { readonly record: VmRecord; readonly to: string },
  signal: AbortSignal,
): Promise<void> => {
  const { name, id } = record.spec;
  const { vms } = await deps.links.call({ node: record.node, call: vmCalls.list }, {}, { signal });
  const state = vms.find((status) => status.id === id)?.state ?? 'stopped';
  const requested = getOpenChange(record)?.power?.state;
  const request = requested === undefined ? '' : `, with a pending ${requested === 'running' ? 'start' : 'stop'}`;
  if (hasProcess(state) || requested !== undefined)
    throw new AppError('VM_STATE', {
      message: `VM ${name} must be stopped before you can ${to} (current state: ${state}${request})`,
      hint: advice`Stop the VM with ${step('stop-vm', name)}.`,
    });
};

/** Returns the VM cache, once the caches of VMs, nodes, pools and images include every acknowledged write. */
export const readCaches = async ({ store, writers, resources }: VmsDeps, signal: AbortSignal) =>
  (await Promise.all([store.read(signal), writers.read(signal), resources.of(imageResource).read(signal)]))[0];

type StatusSources = Pick<VmsDeps, 'generation' | 'nodeRecords' | 'store'>;

/** Returns null if a node is alive. Otherwise `sinceMs` is when it was found silent, or null without a record. */
export const getSilence = (
  { nodeRecords }: StatusSources,
  node: string,
): { readonly sinceMs: number | null } | null => {
  const record = nodeRecords.cache.get(node)?.value;
  return record?.isAlive ? null : { sinceMs: record?.sinceMs ?? null };
};

/**
 * Returns the last report of the VM's current node, or null. After a failover, the report of the previous node no
 * longer describes the VM.
 */
export const getReport = ({ store }: StatusSources, { name, value }: VmResource): VmReport | null => {
  const { report } = store.cache.status(name);
  if (report === null || report.node === value.node) return report;
  const isMigrating = value.task?.kind === 'vm.migrate' && !value.task.isDone;
  return isMigrating ? { ...report, state: 'migrating', pid: null, detail: null } : null;
};

const getGuestAddresses = (deps: StatusSources, vm: VmResource, mac: string): string[] =>
  getReport(deps, vm)?.guestAgent?.nics.find((nic) => nic.mac === mac)?.addresses ?? [];

/** Returns the last reported state of a cached VM, or the state that explains why there is no report. */
export const getVmState = (deps: StatusSources, vm: VmResource): VmState => {
  const report = getReport(deps, vm);
  if (report !== null) return toReportedState(report);
  const status = deps.store.cache.status(vm.name);
  if (isMissing(status)) return 'missing';
  const { task, node, restartsMs } = vm.value;
  // The task of a restored record never finishes, and its VM may be running.
  const isCreating =
    task?.isDone === false && task.generation === deps.generation && hasTaskTrait(task.kind, 'createsVm');
  // The original of a clone has the clone's task, and a VM that has failed over may have run on another node.
  const isNew = status.observedGeneration === 0 && restartsMs === undefined;
  return isCreating && isNew && getSilence(deps, node) === null ? 'creating' : 'unknown';
};

/** Returns the latest usage of a cached VM, or null if the VM has no process or no recent sample. */
export const getUsage = (deps: VmsDeps, vm: VmResource): Vm['status']['usage'] => {
  const sample = deps.usage.get(vm.value);
  if (sample === undefined || !hasProcess(getReport(deps, vm)?.state ?? 'stopped')) return null;
  if (getSilence(deps, vm.value.node) !== null) return null;
  const { busyCpus, memoryBytes, guestMemoryBytes } = sample;
  const memory = { memoryBytes, ...(guestMemoryBytes !== undefined && { guestMemoryBytes }) };
  if (busyCpus === undefined) return { cpuPercent: null, ...memory };
  // QEMU's own threads also use CPU time, so the share can exceed the VM's vCPUs.
  const share = Math.min(1, Math.max(0, busyCpus / vm.value.spec.cpus));
  return { cpuPercent: Math.round(share * 1_000) / 10, ...memory };
};

/** Returns the conditions of a cached VM. `Ready` is unknown while the VM's node is not responding. */
const getConditions = (deps: StatusSources, vm: VmResource): Vm['status']['conditions'] => {
  const { node, spec } = vm.value;
  const { reportedAtMs, conditions } = deps.store.cache.status(vm.name);
  const silence = getSilence(deps, node);
  const silent = { status: 'unknown', reason: 'NodeNotReady', message: `Host ${node} is not responding.` } as const;
  const reported = isMissing({ conditions }) ? MISSING_CONDITION : toReadyCondition(getReport(deps, vm));
  const ready = {
    ...(getVmState(deps, vm) === 'creating' ? CREATING_CONDITION : reported),
    ...(silence === null ? {} : silent),
  };
  const sinceMs = silence?.sinceMs ?? reportedAtMs ?? (Date.parse(spec.createdAt) || 0);
  const withReady = withCondition(conditions, ready, sinceMs);
  const converged = toConvergedCondition(vm.value, silence === null);
  return converged === null ? withReady : withCondition(withReady, converged, sinceMs);
};

const toStatusFields = (deps: VmsDeps, vm: VmResource) => {
  const { node } = vm.value;
  const { reportedAtMs, observedGeneration } = deps.store.cache.status(vm.name);
  const report = getReport(deps, vm);
  const silence = getSilence(deps, node);
  const atMs = report === null ? null : (silence?.sinceMs ?? reportedAtMs);
  const state = getVmState(deps, vm);
  const details: Partial<Record<VmState, string>> = {
    stalled: `waiting for storage pool ${listStalledPools(vm.value.spec, report).join(', ')}`,
    unknown: silence === null ? `host ${node} has not reported this VM` : `host ${node} is not responding`,
    missing: 'no host has this VM',
  };
  return {
    state,
    since: (state === 'stalled' ? report?.stall : report)?.since ?? null,
    detail: report?.detail ?? details[state] ?? null,
    pid: report?.pid ?? null,
    isRestartNeeded: report?.isRestartNeeded ?? false,
    running: report?.running,
    isSelfFencing: report?.isSelfFencing,
    fencing: vm.value.spec.ha ? deps.writers.peek().getVmFencing(vm.value) : undefined,
    hasGuestAgent: report?.guestAgent !== undefined,
    isStale: silence !== null,
    reportedAt: atMs === null ? null : new Date(atMs).toISOString(),
    observedGeneration,
    conditions: getConditions(deps, vm),
    usage: getUsage(deps, vm),
  };
};

/** Returns the required rule that a VM violates on its node, which can happen after rules or labels have changed. */
const findPlacementProblem = (
  { allocations, nodeRecords }: VmsDeps,
  { name, value }: VmResource,
): string | undefined => {
  const load = allocations.load.on(value.node);
  const vm = load.vms.get(name);
  if (vm === undefined) return undefined;
  const labels = nodeRecords.cache.get(value.node)?.metadata.labels ?? {};
  return findRuleViolations(vm, { name: value.node, labels }, load).find(({ isRequired }) => isRequired)?.message;
};

/** Converts a cached VM for the API. It reads from etcd only if the VM has an unfinished task. */
export const toVm = async (deps: VmsDeps, vm: VmResource, signal: AbortSignal): Promise<Vm> => {
  const { value: record, metadata } = vm;
  const { spec, node } = record;
  const job = await getPendingJob(deps, record, signal);
  // A job stores its status before it ends, so the cache must be at least as new as the job that was just read.
  if (job !== null && !isJobActive(job)) {
    const current = (await deps.store.read(signal)).get(vm.name);
    if (current !== undefined && current.modRevision > vm.modRevision) return toVm(deps, current, signal);
  }
  const task = isJobActive(job) ? { jobId: job.id, kind: job.kind } : findRebootJob(record);
  // A restore cancels a job without an undo, so its operation may be half done.
  const isUndone = job?.phase === 'cancelled' && record.task?.generation === deps.generation;
  const failed = task === null && !isUndone ? job : null;
  const { project } = spec;
  // A manifest that named a hidden public image without its project would replace the VM.
  const toImageName = (image: string): string =>
    deps.resources.of(imageResource).cache.get(`${image}@${project}`) ? `${image}@${DEFAULT_PROJECT}` : image;
  return {
    apiVersion: API_VERSION,
    kind: vmKind.kind,
    metadata: { ...metadata, project },
    spec: { ...describeVm(record, toImageName), spread: describeSpread(spec, deps.store.cache) },
    status: {
      node,
      ...toStatusFields(deps, vm),
      ...toDiskStatus(spec, getReport(deps, vm)),
      cloudInit: spec.cloudInit,
      nics: spec.nics.map((nic, index) => ({
        ...nic,
        ...getOverlayNames(spec.name, nic),
        network: nic.network.name,
        slot: getSlot(nic, index),
        model: getNicModel(spec, nic),
        hasDefaultRoute: nic === findDefaultRouteNic(spec.nics),
        dataPath: getReport(deps, vm)?.nics?.find(({ mac }) => mac === nic.mac),
        vlan: getVlan(nic),
        guestAddresses: getGuestAddresses(deps, vm, nic.mac),
      })),
      ssh: describeSshAccess(deps, record),
      placementProblem: findPlacementProblem(deps, vm),
      isolationProblem: hasProcess(getReport(deps, vm)?.state ?? 'stopped')
        ? findIsolationProblem(record, deps.nodeRecords.cache.get(node)?.value.facts ?? {})
        : undefined,
      lastMigration: record.lastMigration?.report,
      snapshots: spec.snapshots,
      task,
      failure: failed?.error ? { jobId: failed.id, kind: failed.kind, ...failed.error } : null,
    },
  };
};

const getSearchTerms = (deps: StatusSources, vm: VmResource) => [
  vm.value.spec.name,
  vm.value.node,
  ...Object.entries(vm.metadata.labels).map(([key, value]) => `${key}=${value}`),
  ...vm.value.spec.disks.flatMap(({ image, volume }) => [image, volume.pool.name]),
  ...vm.value.spec.nics.flatMap(({ network, mac, address }) => [
    network.name,
    mac,
    address,
    ...getGuestAddresses(deps, vm, mac),
  ]),
];

/** Returns the VMs of the projects that a request covers. */
export const filterByProject = (vms: readonly VmResource[], projects: ProjectFilter): readonly VmResource[] =>
  projects.isAll ? vms : vms.filter(({ value }) => projects.includes(value.spec.project));

/** Returns the VMs that match a request's filters. Without filters, no VM is examined, and `all` is returned. */
const findMatching = (deps: VmsDeps, all: readonly VmResource[], input: ListVmsInput): readonly VmResource[] => {
  const { node, selector, state, search } = input;
  let vms = node === undefined ? all : all.filter(({ value }) => value.node === node);
  if (selector !== undefined) {
    const matches = compileSelector(selector);
    vms = vms.filter(({ metadata }) => matches(metadata.labels));
  }
  if (state === 'unreachable') vms = vms.filter(({ value }) => getSilence(deps, value.node) !== null);
  else if (state !== undefined) vms = vms.filter((vm) => getVmState(deps, vm) === state);
  return filterBySearch(vms, search, (vm) => getSearchTerms(deps, vm));
};

/** Converts VMs for a response. A live node is queried first if its VMs were not refreshed since it last connected. */
const describeVms = async (deps: VmsDeps, vms: readonly VmResource[], signal: AbortSignal): Promise<Vm[]> => {
  const { statuses, usage } = deps;
  const nodes = [...new Set(vms.map(({ value }) => value.node))].filter((node) => getSilence(deps, node) === null);
  const unsynchronized = nodes.filter((node) => !statuses.isSynchronized(node));
  await Promise.all([
    usage.update(nodes, { waitMs: USAGE_WAIT_MS }),
    // If a status cannot be stored, for example because the database is full, the last stored status is shown.
    ...unsynchronized.map((node) =>
      statuses.refreshIfReachable({ node }, withTimeout(signal, QUERY_TIMEOUT_MS)).catch(() => undefined),
    ),
  ]);
  const cache = unsynchronized.length > 0 ? await deps.store.read(signal) : deps.store.cache;
  return Promise.all(vms.map((vm) => toVm(deps, cache.get(vm.name) ?? vm, signal)));
};

/** Returns the page of `matching` that a request selects. Backups are read only if the request needs them. */
const readPage = async (
  deps: VmsDeps,
  { matching, input }: { readonly matching: readonly VmResource[]; readonly input: ListVmsInput },
  signal: AbortSignal,
) => {
  const { sort, withBackups } = input;
  const getBackups =
    withBackups || sort === 'lastBackup'
      ? await readLatestBackups(getVmBackupIndex(deps.resources), deps.clock.now(), signal)
      : null;
  const getBackupTime = ({ value }: VmResource): number | null => getBackups?.(value.spec)?.takenAtMs ?? null;
  const addBackups = (result: { readonly page: readonly VmResource[]; readonly nextCursor: string | null }) => {
    const times = result.page.map((vm) => [vm.name, getBackupTime(vm)] as const);
    const entries = times.map(([name, atMs]) => [name, atMs === null ? null : new Date(atMs).toISOString()] as const);
    return { ...result, ...(withBackups && { lastBackups: Object.fromEntries(entries) }) };
  };
  if (sort === undefined) return addBackups(getPageByName(matching, input));
  if (sort === 'cpuUsage')
    await deps.usage.update(new Set(matching.map(({ value }) => value.node)), { waitMs: USAGE_WAIT_MS });
  const describe = (vm: VmResource) => {
    const { name, cpus, memoryBytes, ha, disks } = vm.value.spec;
    const { node } = vm.value;
    const state = getVmState(deps, vm);
    const since = state === 'running' && getSilence(deps, node) === null ? getReport(deps, vm)?.since : undefined;
    return {
      name,
      state,
      node,
      cpus,
      memoryBytes,
      ha,
      cpuPercent: getUsage(deps, vm)?.cpuPercent ?? null,
      diskBytes: disks.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0),
      lastBackupAtMs: getBackupTime(vm),
      runningSinceMs: Date.parse(since ?? '') || null,
    };
  };
  return addBackups(getSortedPage(matching, input, describe));
};

export const createVmQueries = (deps: VmsDeps) => {
  const sortByName = createNameSorter<VmResource>();
  const locateVm = async (name: string, signal: AbortSignal) => {
    const { node, spec } = (await findVm(deps, name, signal)).value;
    return { node, id: spec.id };
  };
  return {
    list: async (input: ListVmsInput, signal: AbortSignal, projects = ALL_PROJECTS): Promise<ListVmsOutput> => {
      await readCaches(deps, signal);
      const all = sortByName(deps.store.cache.all());
      const matching = filterByProject(findMatching(deps, all, input), projects);
      const used = matching === all ? deps.allocations.getUsed() : getUsedAmounts(matching.map(({ value }) => value));
      const { page, ...paging } = await readPage(deps, { matching, input }, signal);
      return {
        items: await describeVms(deps, page, signal),
        total: matching.length,
        ...paging,
        unreadable: deps.store.cache
          .unreadableWithProjects()
          .flatMap(({ name, project }) => (projects.includes(project) ? [name] : [])),
        used,
        quota: projects.isRestricted ? { vms: 0, cpus: 0, memoryBytes: 0, diskBytes: 0 } : getQuota(deps.config),
      };
    },
    /** Returns one VM. Throws `NOT_FOUND`, or `RECORD_UNREADABLE`. */
    get: async (name: string, signal: AbortSignal): Promise<Vm> => {
      // The cache omits an unreadable record, for which the direct read throws.
      const found = (await readCaches(deps, signal)).get(name) ?? (await deps.store.get(name, signal));
      const [vm] = await describeVms(deps, found === null ? [] : [found], signal);
      return vm ?? throwVmNotFound(name);
    },
    /** Returns a function that finds the project of a VM by its full name, or undefined if it has no readable record. */
    readProjects: async (signal: AbortSignal) => {
      const cache = await deps.store.read(signal);
      return (name: string): string | undefined => cache.get(name)?.value.spec.project;
    },
    /** Returns the end of the VM's serial console log. Throws `NOT_FOUND` or `NODE_UNREACHABLE`. */
    consoleLog: async (name: string, signal: AbortSignal) => {
      const { node, id } = await locateVm(name, signal);
      return deps.links.call({ node, call: vmCalls.consoleLog }, { id, maxBytes: LOG_BYTES }, { signal });
    },
  };
};
