/**
 * A record that was restored or recovered may be older than its machine, which may have other disks by now, and another node. Nothing is done to a machine
 * until the nodes have been asked about that.
 */

import { hasProcess, type VmStatus } from '@quorate/core/compute/vm';
import { vmCalls } from '@quorate/core/compute/vm-calls';
import { AppError } from '@quorate/core/errors/app-error';
import { withTimeout } from '@quorate/kit/abort';
import { commit } from '../../../platform/store/txn';
import { createFenceOffsetStore } from '../../jobs/fencing/store';
import type { VmsDeps } from './deps';
import { isLarger } from './quota';
import type { VmRecord, VmRow } from './store';

const ASK_MS = 3_000;

export const wantedBy = ({ state }: VmStatus): VmRow['wanted'] => (hasProcess(state) ? 'running' : 'stopped');

export const isConfirmed = ({ generation }: Pick<VmsDeps, 'generation'>, row: VmRow): boolean =>
  row.generation === generation;

/** The highest fencing token that the cluster can have issued before an unconfirmed record was written. */
export const lastFenceBefore = async (
  { etcd }: Pick<VmsDeps, 'etcd'>,
  { value, modRevision }: VmRecord,
  signal: AbortSignal,
): Promise<bigint> => {
  if (value.trueUpToFence !== undefined) return BigInt(value.trueUpToFence);
  const { byGeneration } = await createFenceOffsetStore(etcd).read(signal);
  return modRevision + (byGeneration.get(value.generation ?? 1) ?? 0n);
};

/** What another node keeps from before the record was written is left over. `lastFence` comes from `lastFenceBefore`. */
export const mayKnowBetter = (
  row: VmRow,
  { node, status, fence }: { node: string; status: VmStatus; fence: string },
  lastFence: bigint,
): boolean => node === row.node || hasProcess(status.state) || BigInt(fence) > lastFence;

/**
 * Gives the record the node and the spec of whoever worked on the machine last: fences rise over restores. Read it again afterwards;
 * somebody else may have been faster.
 *
 * @throws AppError NODE_UNREACHABLE when no node has it and one does not answer; VM_BUSY while it is between two nodes.
 */
export const confirm = async (
  deps: VmsDeps,
  { value: row, modRevision }: VmRecord,
  signal: AbortSignal,
): Promise<void> => {
  const { claims, events, generation, links, store } = deps;
  const { id, name, createdAt, createdBy } = row.spec;
  const ask = async (node: string) => {
    const answer = await links
      .call({ node, call: vmCalls.specs }, { id }, { signal: withTimeout(signal, ASK_MS) })
      .catch(() => null);
    return { node, isSilent: answer === null, kept: answer?.vms.find(({ spec }) => spec.id === id) };
  };
  const answers = await Promise.all(
    [...new Set([row.node, ...links.linked(), ...(await deps.nodes(signal)).map((node) => node.name)])].map(ask),
  );
  signal.throwIfAborted();
  const lastFence = await lastFenceBefore(deps, { value: row, modRevision }, signal);
  const holders = answers.flatMap(({ node, kept }) =>
    kept !== undefined && mayKnowBetter(row, { node, ...kept }, lastFence) ? [{ node, ...kept }] : [],
  );
  if (holders.some(({ status }) => status.state === 'migrating'))
    throw new AppError('VM_BUSY', {
      message: `VM ${name} is being migrated`,
      hint: 'Retry when the migration has finished.',
    });
  const [last] = holders.sort((one, other) => Number(BigInt(other.fence) - BigInt(one.fence)));
  const silent = answers.flatMap(({ node, isSilent }) => (isSilent ? [node] : []));
  // With ha its claim keeps it from running twice, and it must not wait for a node that is lost.
  if (last === undefined && silent.length > 0 && !row.spec.ha)
    throw new AppError('NODE_UNREACHABLE', {
      message: `cannot locate VM ${name} after the cluster was restored or recovered, because these nodes have not reported their VMs yet: ${silent.join(', ')}`,
    });

  const isToRunAgain = last?.spec.ha && !hasProcess(last.status.state);
  const told = last && {
    node: last.node,
    spec: { ...last.spec, name, createdAt, createdBy },
    wanted: isToRunAgain ? row.wanted : wantedBy(last.status),
  };
  const adopted = last !== undefined && isLarger(last.spec, row.spec) ? { isAdopted: true } : {};
  const isMoved = told !== undefined && told.node !== row.node;
  const event = isMoved
    ? [
        await events.toPut(
          {
            type: 'vm.adopted',
            subject: name,
            detail: `VM ${name} was found on node ${told.node} instead of ${row.node}, and its record was updated`,
          },
          signal,
        ),
      ]
    : [];
  const compares = [store.unchanged(name, modRevision), ...(isMoved ? [claims.unclaimed(id)] : [])];
  const { ok } = await commit(
    deps,
    { compares, then: [store.put({ ...row, ...told, ...adopted, generation, trueUpToFence: undefined }), ...event] },
    { signal },
  );
  if (!ok && (await store.get(name, signal))?.modRevision === modRevision)
    throw new AppError('VM_BUSY', {
      message: `VM ${name} is still running under an HA lease held by node ${row.node}`,
    });
};
