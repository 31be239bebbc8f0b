/**
 * The read-only VM API, which combines each VM's record with the status that its node currently reports. Other files of
 * the VM service also use the status queries here.
 */
import { filterBySearch } from '@quorate/core/api/search';
import type { ListVmsInput, ListVmsOutput, Vm } from '@quorate/core/api/vms';
import { hasProcess, type VmStatus } from '@quorate/core/compute/vm';
import { vmCalls } from '@quorate/core/compute/vm-calls';
import { AppError } from '@quorate/core/errors/app-error';
import { withTimeout } from '@quorate/kit/abort';
import type { VmsDeps } from './deps';
import { getQuota, getUsedAmounts } from './quota';
import type { VmRecord } from './store';
import { findVm, getPendingJob, isJobActive } from './tasks';

/**
 * The timeout for callers that retry if a node does not respond. A node responds from memory, so the timeout is short.
 */
const QUERY_TIMEOUT_MS = 1_500;
const LOG_BYTES = 64 * 1024;

/** VM statuses by node name and VM ID. Nodes that did not respond are left out. */
export type StatusesByNode = ReadonlyMap<string, ReadonlyMap<string, VmStatus>>;

/** Queries nodes for the status of their VMs, with a short timeout. */
export const fetchVmStatuses = (
  { links }: Pick<VmsDeps, 'links'>,
  nodes: Iterable<string>,
  signal: AbortSignal,
): Promise<StatusesByNode> => listVms({ links, timeoutMs: () => QUERY_TIMEOUT_MS }, nodes, signal);

/**
 * Like `fetchVmStatuses`, for states that are shown to users. It waits longer, so that the VMs of a slow node are not
 * shown as unknown.
 */
export const fetchVmStatusesForDisplay = (
  { links }: Pick<VmsDeps, 'links'>,
  nodes: Iterable<string>,
  signal: AbortSignal,
): Promise<StatusesByNode> => listVms({ links, timeoutMs: links.statusTimeoutMs }, nodes, signal);

type Listing = Pick<VmsDeps, 'links'> & { readonly timeoutMs: (node: string) => number };

const listVms = async (
  { links, timeoutMs }: Listing,
  nodes: Iterable<string>,
  signal: AbortSignal,
): Promise<StatusesByNode> => {
  const queryNode = async (node: string) => {
    const response = await links
      .call({ node, call: vmCalls.list }, {}, { signal: withTimeout(signal, timeoutMs(node)) })
      .catch(() => null);
    return response === null ? [] : [[node, new Map(response.vms.map((status) => [status.id, status]))] as const];
  };
  const statuses = new Map((await Promise.all([...new Set(nodes)].map(queryNode))).flat());
  signal.throwIfAborted();
  return statuses;
};

/**
 * Checks that a VM has no process. `to` names the action for the error message, such as "clone it".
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
  if (hasProcess(state))
    throw new AppError('VM_STATE', {
      message: `VM ${name} must be stopped before you can ${to} (current state: ${state})`,
      hint: `Stop the VM with "quorate vm stop ${name}".`,
    });
};

const toVm = async (
  deps: VmsDeps,
  { record, statuses }: { readonly record: VmRecord; readonly statuses: StatusesByNode },
  signal: AbortSignal,
): Promise<Vm> => {
  const { spec, node } = record;
  const job = await getPendingJob(deps, record, signal);
  const task = isJobActive(job) ? { jobId: job.id, kind: job.kind } : null;
  const failed = task === null && job?.phase !== 'cancelled' ? job : null;
  const status = statuses.get(node)?.get(spec.id);
  const unknownDetail = statuses.has(node)
    ? `node ${node} has not reported this VM${task === null ? '' : ' yet'}`
    : `node ${node} is not responding`;
  return {
    ...spec,
    node,
    ...(status ?? { state: 'unknown', since: null, detail: unknownDetail, pid: null, isRestartNeeded: false }),
    disks: spec.disks.map(({ volume, sizeBytes, image }) => ({
      pool: volume.pool.name,
      volume: volume.name,
      sizeBytes,
      image,
    })),
    iso: spec.iso?.image ?? null,
    nics: spec.nics.map((nic) => ({ ...nic, network: nic.network.name })),
    task,
    failure: failed?.error ? { jobId: failed.id, kind: failed.kind, ...failed.error } : null,
  };
};

const getSearchTerms = ({ spec, node }: VmRecord) => [
  spec.name,
  node,
  ...spec.disks.flatMap(({ image, volume }) => [image, volume.pool.name]),
  ...spec.nics.flatMap(({ network, mac, address }) => [network.name, mac, address]),
];

/** Creates the API methods that read VMs. */
export const createVmQueries = (deps: VmsDeps) => {
  const locateVm = async (name: string, signal: AbortSignal) => {
    const { node, spec } = (await findVm(deps, name, signal)).value;
    return { node, id: spec.id };
  };
  return {
    list: async ({ node, search, limit, cursor = '' }: ListVmsInput, signal: AbortSignal): Promise<ListVmsOutput> => {
      const all = (await deps.store.inventory(signal)).vms.map(({ value }) => value);
      const matching = filterBySearch(all, search, getSearchTerms).filter(
        (record) => node === undefined || record.node === node,
      );
      const remaining = matching.filter(({ spec }) => spec.name > cursor);
      const records = remaining.slice(0, limit);
      const statuses = await fetchVmStatusesForDisplay(
        deps,
        records.map((record) => record.node),
        signal,
      );
      return {
        vms: await Promise.all(records.map((record) => toVm(deps, { record, statuses }, signal))),
        total: matching.length,
        nextCursor: remaining.length > limit ? (records.at(-1)?.spec.name ?? null) : null,
        used: getUsedAmounts(all),
        quota: getQuota(deps.config),
      };
    },
    /** Returns one VM. Throws `NOT_FOUND`. */
    get: async (name: string, signal: AbortSignal): Promise<Vm> => {
      const { value: record } = await findVm(deps, name, signal);
      return toVm(deps, { record, statuses: await fetchVmStatusesForDisplay(deps, [record.node], signal) }, signal);
    },
    /** Returns the VM's metric samples. Throws `NOT_FOUND` or `NODE_UNREACHABLE`. */
    metrics: async (name: string, signal: AbortSignal) => {
      const { node, id } = await locateVm(name, signal);
      return deps.links.call({ node, call: vmCalls.samples }, { id }, { signal });
    },
    /** Returns the end of the VM's serial console log. Throws `NOT_FOUND` or `NODE_UNREACHABLE`. */
    consoleLog: async (name: string, signal: AbortSignal) => {
      const { node, id } = await locateVm(name, signal);
      return deps.links.call({ node, call: vmCalls.consoleLog }, { id, maxBytes: LOG_BYTES }, { signal });
    },
  };
};
