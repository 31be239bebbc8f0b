/** Machines as people see them: the record, and what its node says at this moment. */
import { searched } from '@quorate/core/api/search';
import type { ListVmsInput, ListVmsOutput, Vm } from '@quorate/core/api/vms';
import { hasProcess, type VmStatus } from '@quorate/core/compute/vm';
import { vmCalls } from '@quorate/core/compute/vm-calls';
import { AppError } from '@quorate/core/errors/app-error';
import { withTimeout } from '@quorate/kit/abort';
import type { VmsDeps } from './deps';
import { quotaOf, usedAmounts } from './quota';
import type { VmRow } from './store';
import { findVm, isAlive, openJobOf } from './tasks';

/** For decisions that wait and ask again when a node is silent. A node answers from memory. */
const ASK_MS = 1_500;
const LOG_BYTES = 64 * 1024;

/** By node, and there by id; a node that does not answer is left out. */
export type Heard = ReadonlyMap<string, ReadonlyMap<string, VmStatus>>;

export const askNodes = (
  { links }: Pick<VmsDeps, 'links'>,
  nodes: Iterable<string>,
  signal: AbortSignal,
): Promise<Heard> => listVms({ links, timeoutMs: () => ASK_MS }, nodes, signal);

/** Like `askNodes`, for states that are shown to people. It waits longer, so that the VMs of a slow node are not shown as unknown. */
export const askNodesPatiently = (
  { links }: Pick<VmsDeps, 'links'>,
  nodes: Iterable<string>,
  signal: AbortSignal,
): Promise<Heard> => listVms({ links, timeoutMs: links.statusTimeoutMs }, nodes, signal);

type Listing = Pick<VmsDeps, 'links'> & { readonly timeoutMs: (node: string) => number };

const listVms = async ({ links, timeoutMs }: Listing, nodes: Iterable<string>, signal: AbortSignal): Promise<Heard> => {
  const ask = async (node: string) => {
    const answer = await links
      .call({ node, call: vmCalls.list }, {}, { signal: withTimeout(signal, timeoutMs(node)) })
      .catch(() => null);
    return answer === null ? [] : [[node, new Map(answer.vms.map((status) => [status.id, status]))] as const];
  };
  const heard = new Map((await Promise.all([...new Set(nodes)].map(ask))).flat());
  signal.throwIfAborted();
  return heard;
};

/** Throws VM_STATE while it has a process, NODE_UNREACHABLE when nobody can tell. `to`: "clone it". */
export const requireStopped = async (
  deps: VmsDeps,
  { row, to }: { readonly row: VmRow; readonly to: string },
  signal: AbortSignal,
): Promise<void> => {
  const { name, id } = row.spec;
  const { vms } = await deps.links.call({ node: row.node, call: vmCalls.list }, {}, { signal });
  const state = vms.find((status) => status.id === id)?.state ?? 'stopped';
  if (hasProcess(state))
    throw new AppError('VM_STATE', {
      message: `VM ${name} must be stopped before you can ${to} (current state: ${state})`,
      hint: `Stop the VM with "quorate vm stop ${name}".`,
    });
};

const toVm = async (
  deps: VmsDeps,
  { row, heard }: { readonly row: VmRow; readonly heard: Heard },
  signal: AbortSignal,
): Promise<Vm> => {
  const { spec, node } = row;
  const job = await openJobOf(deps, row, signal);
  const task = isAlive(job) ? { jobId: job.id, kind: job.kind } : null;
  const failed = task === null && job?.phase !== 'cancelled' ? job : null;
  const status = heard.get(node)?.get(spec.id);
  const unknown = heard.has(node)
    ? `node ${node} has not reported this VM${task === null ? '' : ' yet'}`
    : `node ${node} is not responding`;
  return {
    ...spec,
    node,
    ...(status ?? { state: 'unknown', since: null, detail: unknown, pid: null, isRestartNeeded: false }),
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

const wordsOf = ({ spec, node }: VmRow) => [
  spec.name,
  node,
  ...spec.disks.flatMap(({ image, volume }) => [image, volume.pool.name]),
  ...spec.nics.flatMap(({ network, mac, address }) => [network.name, mac, address]),
];

export const createView = (deps: VmsDeps) => {
  const ofOne = async (name: string, signal: AbortSignal) => {
    const { node, spec } = (await findVm(deps, name, signal)).value;
    return { node, id: spec.id };
  };
  return {
    list: async ({ node, search, limit, cursor = '' }: ListVmsInput, signal: AbortSignal): Promise<ListVmsOutput> => {
      const all = (await deps.store.look(signal)).vms.map(({ value }) => value);
      const fitting = searched(all, search, wordsOf).filter((row) => node === undefined || row.node === node);
      const rest = fitting.filter(({ spec }) => spec.name > cursor);
      const rows = rest.slice(0, limit);
      const heard = await askNodesPatiently(
        deps,
        rows.map((row) => row.node),
        signal,
      );
      return {
        vms: await Promise.all(rows.map((row) => toVm(deps, { row, heard }, signal))),
        total: fitting.length,
        nextCursor: rest.length > limit ? (rows.at(-1)?.spec.name ?? null) : null,
        used: usedAmounts(all),
        quota: quotaOf(deps.config),
      };
    },
    /** Throws NOT_FOUND. */
    get: async (name: string, signal: AbortSignal): Promise<Vm> => {
      const { value: row } = await findVm(deps, name, signal);
      return toVm(deps, { row, heard: await askNodesPatiently(deps, [row.node], signal) }, signal);
    },
    /** Throws NOT_FOUND, NODE_UNREACHABLE. */
    figures: async (name: string, signal: AbortSignal) => {
      const { node, id } = await ofOne(name, signal);
      return deps.links.call({ node, call: vmCalls.samples }, { id }, { signal });
    },
    /** Throws NOT_FOUND, NODE_UNREACHABLE. */
    consoleLog: async (name: string, signal: AbortSignal) => {
      const { node, id } = await ofOne(name, signal);
      return deps.links.call({ node, call: vmCalls.consoleLog }, { id, maxBytes: LOG_BYTES }, { signal });
    },
  };
};
