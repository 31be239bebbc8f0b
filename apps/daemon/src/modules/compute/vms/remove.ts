/** The end of a machine: one that is deleted, and one that could not be made. */
import { volumeCalls } from '@quorate/core/compute/pool-calls';
import { hasProcess, ownVolumesOf } from '@quorate/core/compute/vm';
import { vmCalls } from '@quorate/core/compute/vm-calls';
import { AppError, isAppError, toAppError } from '@quorate/core/errors/app-error';
import { commit } from '../../../platform/store/txn';
import { isRetryableVmJobError } from '../vm-job';
import type { VmsDeps } from './deps';
import type { Working } from './tasks';
import { askNodes } from './view';

/** A record that was restored may name the node that a machine has left since; on a shared pool it would run twice, or lose its disks while it runs. */
export const requireNowhereElse = async (deps: VmsDeps, { row, run }: Working): Promise<void> => {
  const { spec, node } = row;
  if (spec.disks.every(({ volume }) => volume.pool.path === null)) return;
  if (spec.ha) await deps.claims.requireUnclaimed(row, { but: node, signal: run.signal });
  // A lost node may still seem linked: it is not waited for where its claim is over.
  const lost = spec.ha ? (await deps.nodes(run.signal)).flatMap(({ name, isAlive }) => (isAlive ? [] : [name])) : [];
  const others = deps.links.linked().filter((one) => one !== node && !lost.includes(one));
  for (const [other, vms] of await askNodes(deps, others, run.signal))
    if (hasProcess(vms.get(spec.id)?.state ?? 'stopped'))
      throw new AppError('VM_STATE', { message: `VM ${spec.name} is running on node ${other} instead of ${node}` });
};

/** Process, then volumes, then what the node knows, then the record: cut off anywhere, it is listed until nothing of it is left. */
export const remove = async (deps: VmsDeps, at: Working): Promise<'removed'> => {
  const { store } = deps;
  const { row, run, fenced, call } = at;
  const { spec } = row;
  await requireNowhereElse(deps, at);
  const isKnown = await isKnownThere(at);
  if (isKnown) await call(vmCalls.stop, { ...fenced, waitMs: 0, isForced: true });
  // One that was never made must not wait for a pool that could not take it.
  const unlessUnmade = (error: unknown) =>
    !isKnown && isAppError(error, 'POOL_UNUSABLE') ? undefined : Promise.reject(error);
  for (const volume of ownVolumesOf(spec)) await call(volumeCalls.remove, { volume }).catch(unlessUnmade);
  if (isKnown) await call(vmCalls.undefine, fenced);
  for (;;) {
    const { vms, turn } = await store.look(run.signal);
    const found = vms.find(({ value }) => value.spec.id === spec.id);
    if (found === undefined) return 'removed';
    const isShared = spec.disks.some(({ volume }) => volume.pool.path !== null);
    const then = [
      ...turn.then,
      store.remove(spec.name),
      ...(isShared || found.value.movedBy !== undefined ? [store.putDeleted(spec.id)] : []),
    ];
    if (
      !(
        await commit(
          deps,
          { compares: [...turn.compares, store.unchanged(spec.name, found.modRevision)], then },
          { signal: run.signal },
        )
      ).ok
    )
      continue;
    if (isKnown)
      deps.events.record({
        type: 'vm.deleted',
        subject: spec.name,
        detail: `VM ${spec.name} was deleted from node ${row.node}`,
      });
    return 'removed';
  }
};

/** Makes a machine. When that is refused before its node knows it, nothing of it is left by the time that the job fails: its name is free for the next try. */
export const orNothing = async (deps: VmsDeps, at: Working, make: () => Promise<void>): Promise<undefined> => {
  try {
    return void (await make());
  } catch (error) {
    const undo = async () => !(await isKnownThere(at)) && remove(deps, at);
    // What cannot be undone now is when the job is over.
    if (!at.run.signal.aborted && !isRetryableVmJobError(toAppError(error))) await undo().catch(() => undefined);
    throw error;
  }
};

const isKnownThere = async ({ row, call }: Working): Promise<boolean> =>
  (await call(vmCalls.list, {})).vms.some(({ id }) => id === row.spec.id);
