/**
 * Confirms VM records after a restore or a recovery. Such a record can be outdated, because the VM may have different
 * disks or a different node by now. No task starts on a VM until its record has been compared with what the nodes
 * report.
 */

import { hasProcess, type VmSpec, type VmStatus } from '@quorate/core/compute/vm';
import { vmCalls } from '@quorate/core/compute/vm-calls';
import { AppError } from '@quorate/core/errors/app-error';
import { toVmSubject } from '@quorate/core/events/event';
import { getLocalName, isFullNameIn, toFullName } from '@quorate/core/resources/names';
import { withTimeout } from '@quorate/kit/abort';
import { commit } from '../../../../platform/store/txn';
import { createFenceOffsetStore } from '../../../jobs/fencing/store';
import { isLarger } from '../../admission/vm-quota';
import type { StoredVm, VmRecord } from '../../definitions/vm';
import { failRestoredChange } from './change-state';
import type { VmsDeps } from './deps';
import { LOCATE_TIMEOUT_MS } from './locator';
import { wasMovedAfter } from './move-signature';

/** Returns the desired state that matches a VM's actual status. */
export const toDesiredState = ({ state }: VmStatus): VmRecord['desired'] => (hasProcess(state) ? 'running' : 'stopped');

/** Returns true if the record was written or confirmed in the current generation. */
export const isConfirmed = ({ generation }: Pick<VmsDeps, 'generation'>, record: VmRecord): boolean =>
  record.generation === generation;

/** Returns the highest fencing token that the cluster can have issued before an unconfirmed record was written. */
export const getLastFenceBefore = async (
  { etcd }: Pick<VmsDeps, 'etcd'>,
  { value, modRevision }: StoredVm,
  signal: AbortSignal,
): Promise<bigint> => {
  if (value.validUpToFence !== undefined) return BigInt(value.validUpToFence);
  const { byGeneration } = await createFenceOffsetStore(etcd).read(signal);
  return modRevision + (byGeneration.get(value.generation ?? 1) ?? 0n);
};

/**
 * Returns the record for a write that does not confirm it. The revision of a restored record shows which copies of the
 * VM are newer than the record. A write changes that revision, so it must store the bound.
 */
export const withLastFence = async (deps: VmsDeps, vm: StoredVm, signal: AbortSignal): Promise<VmRecord> =>
  isConfirmed(deps, vm.value)
    ? vm.value
    : { ...vm.value, validUpToFence: String(await getLastFenceBefore(deps, vm, signal)) };

/**
 * Returns true if a node's copy of the VM may be newer than the record. A stopped copy on another node is a leftover if
 * its fencing token is not above `lastFence`, which comes from `getLastFenceBefore`.
 */
export const mayBeNewerThanRecord = (
  record: VmRecord,
  { node, status, fence }: { node: string; status: VmStatus; fence: string },
  lastFence: bigint,
): boolean => node === record.node || hasProcess(status.state) || BigInt(fence) > lastFence;

/** Returns the nodes that have a copy of the VM, and the nodes that do not respond. */
export const locateOnAllNodes = async (deps: VmsDeps, { node, spec }: VmRecord, signal: AbortSignal) => {
  const knownNodes = (await deps.nodes(signal)).map(({ name }) => name);
  return deps.locateVm(spec.id, [...new Set([node, ...deps.links.connectedNodes(), ...knownNodes])]);
};

/** Builds the error for a restored record whose VM may be on one of the `unreachable` nodes. */
export const notLocatedError = (name: string, unreachable: readonly string[]): AppError =>
  new AppError('NODE_UNREACHABLE', {
    message: `cannot locate VM ${name} after the cluster was restored or recovered, because these nodes have not reported their VMs yet: ${unreachable.join(', ')}`,
  });

/** Returns the name for a VM that a node has reported under a name that is taken. */
export const getFallbackName = ({ id, name, project }: VmSpec): string =>
  toFullName(`${getLocalName(name).slice(0, 30)}-${id.slice(0, 8)}`, project);

/**
 * Returns the spec for a restored record. It follows a rename or a move that is newer than the record, because a moved
 * VM may hold data that the members of its old project must not get. An older copy has missed the rename or the move.
 * A move also needs the cluster's signature.
 */
const mergeSpecs = async (
  deps: VmsDeps,
  { recorded, reported, fence, lastFence }: { recorded: VmSpec; reported: VmSpec; fence: bigint; lastFence: bigint },
  signal: AbortSignal,
): Promise<VmSpec> => {
  const { createdAt, createdBy } = recorded;
  const isMoved = reported.project !== recorded.project;
  const isNewer = isMoved ? wasMovedAfter(deps, reported, lastFence) : fence > lastFence;
  if (isNewer && reported.name !== recorded.name && isFullNameIn(reported.name, reported.project)) {
    const cache = await deps.store.read(signal);
    const name = [reported.name, ...(isMoved ? [getFallbackName(reported)] : [])].find(
      (candidate) => cache.get(candidate) === undefined && !cache.unreadable().includes(candidate),
    );
    if (name !== undefined) return { ...reported, name, createdAt, createdBy };
  }
  return isMoved ? recorded : { ...reported, name: recorded.name, createdAt, createdBy };
};

/** The failure of an earlier job can name the old project, and a manifest set would prune a VM with a new name. */
const withoutOldName = ({ metadata, ...record }: VmRecord): VmRecord => ({
  ...record,
  metadata: { ...metadata, createdBySet: undefined },
  change: undefined,
  task: null,
});

/**
 * Updates the record with the node and the spec of the copy that has the highest fencing token. Tokens keep increasing
 * across restores. The caller must read the record again, because another replica may have written it first, and
 * because the VM may have another name now.
 *
 * @throws AppError `NODE_UNREACHABLE` if no node has the VM and a node does not respond, or `VM_BUSY` if the VM is
 *   being migrated or is still claimed on its recorded node.
 */
export const confirmRecord = async (
  deps: VmsDeps,
  { value: record, modRevision }: StoredVm,
  signal: AbortSignal,
): Promise<void> => {
  const { generation, links } = deps;
  const { id, name } = record.spec;
  const queryNode = async (node: string) => {
    const response = await links
      .call({ node, call: vmCalls.specs }, { id }, { signal: withTimeout(signal, LOCATE_TIMEOUT_MS) })
      .catch(() => null);
    return { node, isUnreachable: response === null, copy: response?.vms.find(({ spec }) => spec.id === id) };
  };
  const located = await locateOnAllNodes(deps, record, signal);
  const responses = await Promise.all(located.holders.map(queryNode));
  signal.throwIfAborted();
  const lastFence = await getLastFenceBefore(deps, { value: record, modRevision }, signal);
  const holders = responses.flatMap(({ node, copy }) =>
    copy !== undefined && mayBeNewerThanRecord(record, { node, ...copy }, lastFence) ? [{ node, ...copy }] : [],
  );
  if (holders.some(({ status }) => status.state === 'migrating'))
    throw new AppError('VM_BUSY', {
      message: `VM ${name} is being migrated`,
      hint: 'Retry when the migration has finished.',
    });
  const [newest] = holders.sort((a, b) => Number(BigInt(b.fence) - BigInt(a.fence)));
  const unreachable = [
    ...located.unreachable,
    ...responses.flatMap(({ node, isUnreachable }) => (isUnreachable ? [node] : [])),
  ];
  // An HA VM must not wait for a lost node, and its claim prevents it from running twice.
  if (newest === undefined && unreachable.length > 0 && !record.spec.ha) throw notLocatedError(name, unreachable);

  const isStoppedHaVm = newest?.spec.ha && !hasProcess(newest.status.state);
  const update = newest && {
    node: newest.node,
    spec: await mergeSpecs(
      deps,
      { recorded: record.spec, reported: newest.spec, fence: BigInt(newest.fence), lastFence },
      signal,
    ),
    desired: isStoppedHaVm ? record.desired : toDesiredState(newest.status),
  };
  const adopted = newest !== undefined && isLarger(newest.spec, record.spec) ? { isAdopted: true } : {};
  const change = failRestoredChange(record);
  const confirmed = { ...record, ...update, ...adopted, change, generation, validUpToFence: undefined };
  await writeConfirmedRecord(deps, { stored: { value: record, modRevision }, confirmed }, signal);
};

const writeConfirmedRecord = async (
  deps: VmsDeps,
  { stored: { value: record, modRevision }, confirmed }: { readonly stored: StoredVm; readonly confirmed: VmRecord },
  signal: AbortSignal,
): Promise<void> => {
  const { claims, events, store } = deps;
  const { id, name } = record.spec;
  const newName = confirmed.spec.name;
  const hasChangedNode = confirmed.node !== record.node;
  const isRenamed = newName !== name;
  const difference = hasChangedNode ? `instead of ${record.node}` : 'with another name or project';
  const detail = `VM ${newName} was found on node ${confirmed.node} ${difference}, and its record was updated`;
  const event = { type: 'vm.adopted', ...toVmSubject(confirmed.spec), detail } as const;
  const compares = [
    store.unchanged(name, modRevision),
    ...(isRenamed ? [store.unchanged(newName, 0n)] : []),
    ...(hasChangedNode ? [claims.unclaimed(id)] : []),
  ];
  const then = [
    ...(isRenamed ? [store.put(withoutOldName(confirmed)), ...store.remove(name)] : [store.put(confirmed)]),
    // The operations are outdated too. For example, the VM may use the volumes of an in-place restore by now.
    store.operations.removeForVm(id),
    ...(hasChangedNode || isRenamed ? [await events.toPut(event, signal)] : []),
  ];
  const { ok } = await commit(deps, { compares, then }, { signal });
  if (!ok && hasChangedNode && (await store.get(name, signal))?.modRevision === modRevision)
    throw new AppError('VM_BUSY', {
      message: `VM ${name} is still running under an HA lease held by node ${record.node}`,
    });
};
