/**
 * Brings records in line with what nodes have, never the other way round: a machine without a record gets one, a record follows the machine to the node that
 * runs it. Nothing here stops a process or removes a disk that a node knows. It runs when a node links, and when a job has failed.
 */
import type { VmTask } from '@quorate/core/api/vms';
import { hasTaskTrait } from '@quorate/core/compute/task-kinds';
import { hasProcess, type VmSpec, type VmStatus } from '@quorate/core/compute/vm';
import { vmCalls } from '@quorate/core/compute/vm-calls';
import { AppError, errorChain, isAppError } from '@quorate/core/errors/app-error';
import { highest } from '@quorate/core/restore/revision-bump';
import { withTimeout } from '@quorate/kit/abort';
import { commit } from '../../../platform/store/txn';
import { confirm, isConfirmed, lastFenceBefore, mayKnowBetter, wantedBy } from './confirm';
import type { VmsDeps } from './deps';
import type { VmRecord, VmRow, VmsLook } from './store';
import { beginTask, isAlive, openJobOf } from './tasks';
import { askNodes } from './view';

const AGAIN_MS = 2_000;
const TRIES = 30;
const CALL_MS = 15_000;
/** However many a node tells of, it gets no more records. */
const NODE_VMS_MAX = 1_000;
const QUORATE = { name: 'quorate' };

type Kept = { readonly node: string; readonly spec: VmSpec; readonly status: VmStatus; readonly fence: string };
/** `forget`: what the node keeps is left over from before the machine went elsewhere. */
type Step =
  | { readonly row: VmRow; readonly modRevision: bigint; readonly told?: string }
  | 'forget'
  | 'confirmed'
  | null;

export const createReconciling = (deps: VmsDeps) => {
  const { clock, links, logger, signal } = deps;
  /** Nodes that are being looked at, each by itself; true: once more after that. */
  const busy = new Map<string, boolean>();

  const untilDone = async (node: string): Promise<void> => {
    await deps.untilServing(signal);
    for (let tries = 1; busy.get(node) && links.linked().includes(node); ) {
      busy.set(node, false);
      try {
        await reconcile(deps, node);
      } catch (error) {
        signal.throwIfAborted();
        // Somebody else got further.
        if (!isAppError(error, 'CONFLICT')) tries += 1;
        if (tries > TRIES)
          return logger.warn(
            { node, chain: errorChain(error) },
            'failed to reconcile the VMs on a node with their records',
          );
        busy.set(node, true);
        await clock.sleep(AGAIN_MS * (0.5 + Math.random()), signal);
      }
    }
  };
  const soon = (node: string): void => {
    const isLookedAt = busy.has(node);
    busy.set(node, true);
    const over = () => void busy.delete(node);
    if (!isLookedAt) void untilDone(node).then(over, over);
  };
  /** Looks at its node when the job is over without having done its work. */
  const watch = ({ jobId, node }: VmTask): void => {
    const follow = async (): Promise<void> => {
      // Most are done by then, and the reads of a watch have not held them up.
      await deps.clock.sleep(1_000, signal);
      for await (const { phase } of deps.queue.jobs.watch(jobId, signal))
        if (phase === 'failed' || phase === 'cancelled') return soon(node);
    };
    void follow().catch(() => undefined);
  };
  return { soon, watch };
};

/** One step for each machine at most. Throws CONFLICT when a record changed under it: it is to be repeated then. */
export const reconcile = async (deps: VmsDeps, node: string): Promise<void> => {
  const { links, signal, store } = deps;
  const calling = () => ({ signal: withTimeout(signal, CALL_MS) });
  // Read before the records, so that the token below is lower than that of any job that is claimed later.
  const offset = await deps.fencing.raiseAbove(0n);
  // Records first: a machine that is made or deleted meanwhile changes the turn.
  let look = await store.look(signal);
  const { vms } = await links.call({ node, call: vmCalls.specs }, {}, calling());
  // A node keeps its tokens when the cluster is restored from data that never knew them.
  await deps.fencing.raiseAbove(highest(vms.map(({ fence }) => BigInt(fence))));
  let isAnyConfirmed = false;
  for (const kept of vms.slice(0, NODE_VMS_MAX)) {
    const step = await decide(deps, look, { ...kept, node });
    if (step === 'confirmed') isAnyConfirmed = true;
    else if (step === 'forget')
      await links.call(
        { node, call: vmCalls.undefine },
        { id: kept.spec.id, fence: String(look.revision + offset) },
        calling(),
      );
    else if (step !== null) look = await write(deps, look, step);
  }
  // Those are compared as they are now.
  if (isAnyConfirmed) return reconcile(deps, node);
  const known = new Set(vms.map(({ spec }) => spec.id));
  for (const record of look.vms)
    if (record.value.node === node && !known.has(record.value.spec.id)) await takeOutUnmade(deps, record);
};

const decide = async (deps: VmsDeps, look: VmsLook, kept: Kept): Promise<Step> => {
  const { generation, signal, store } = deps;
  const { node, spec, status } = kept;
  // Its node asks by itself what came of the move.
  if (status.state === 'migrating') return null;
  const isRunning = hasProcess(status.state);
  const found = look.vms.find(({ value }) => value.spec.id === spec.id);
  if (found === undefined) {
    if (look.unreadable.includes(spec.name)) return null;
    return !isRunning && (await store.wasDeleted(spec.id, signal)) ? 'forget' : adoption(look, kept, generation);
  }
  const { value: row, modRevision } = found;
  if (!isConfirmed(deps, row))
    return mayKnowBetter(row, kept, await lastFenceBefore(deps, found, signal))
      ? confirm(deps, found, signal).then(() => 'confirmed')
      : null;
  if (isRunning || isAlive(await openJobOf(deps, row, signal))) return null;
  // One that could not be started takes no memory.
  if (row.node === node)
    return row.wanted === 'running' && row.task?.isDone === false && !row.spec.ha
      ? { row: { ...row, wanted: 'stopped' }, modRevision }
      : null;
  return row.spec.ha || (await askNodes(deps, [row.node], signal)).get(row.node)?.has(spec.id) ? 'forget' : null;
};

const adoption = ({ vms, unreadable }: VmsLook, { node, spec, status }: Kept, generation: number): Step => {
  const isTaken = vms.some(({ value }) => value.spec.name === spec.name);
  const name = isTaken ? `${spec.name.slice(0, 30)}-${spec.id.slice(0, 8)}` : spec.name;
  if (vms.filter(({ value }) => value.node === node).length >= NODE_VMS_MAX) return null;
  if (unreadable.includes(name) || vms.some(({ value }) => value.spec.name === name)) return null;
  // The cluster cannot verify who created the VM, so the record names the node that reported it.
  const row: VmRow = {
    v: 1,
    spec: { ...spec, name, createdBy: `node:${node}` },
    node,
    wanted: wantedBy(status),
    task: null,
    generation,
    isAdopted: true,
  };
  return {
    row,
    modRevision: 0n,
    told: `Adopted VM ${spec.name}, which was found on node ${node} but was unknown to the cluster${isTaken ? `. The VM was renamed to ${name} because its name is in use` : ''}`,
  };
};

/** Resolves to the look as it is after that write, and before any other. */
const write = async (
  deps: VmsDeps,
  look: VmsLook,
  { row, modRevision, told }: Exclude<Step, string | null>,
): Promise<VmsLook> => {
  const { events, signal, store } = deps;
  const { name } = row.spec;
  const { turn } = look;
  const event =
    told === undefined ? [] : [await events.toPut({ type: 'vm.adopted', subject: name, detail: told }, signal)];
  const written = await commit(
    deps,
    {
      compares: [...turn.compares, store.unchanged(name, modRevision)],
      then: [...turn.then, store.put(row), ...event],
    },
    { signal },
  );
  if (!written.ok) throw new AppError('CONFLICT', { message: `VM ${name} was modified concurrently` });
  const vms = [
    ...look.vms.filter(({ value }) => value.spec.name !== name),
    { value: row, modRevision: written.revision },
  ];
  return { ...look, vms, turn: store.turnAfter(written.revision) };
};

/** A machine whose making failed before any node knew it goes again, with what was made of its disks. */
const takeOutUnmade = async (deps: VmsDeps, record: VmRecord): Promise<void> => {
  const { generation, signal } = deps;
  const { task, spec } = record.value;
  if (task === null || task.isDone || task.generation !== generation || !hasTaskTrait(task.kind, 'createsVm')) return;
  const job = await openJobOf(deps, record.value, signal);
  // The original of a clone names that job as well.
  if (job?.payload['name'] !== spec.name || isAlive(job)) return;
  const plan = async (found: VmRecord | null) => {
    if (found?.modRevision !== record.modRevision)
      throw new AppError('CONFLICT', { message: `VM ${spec.name} was modified concurrently` });
    return { records: [{ ...found, value: { ...found.value, wanted: 'stopped' } }] } as const;
  };
  await beginTask(deps, { name: spec.name, kind: 'vm.delete', plan }, { actor: QUORATE, signal });
};

const HAPPENINGS: Partial<
  Record<VmStatus['state'], readonly [type: 'vm.started' | 'vm.stopped' | 'vm.failed', words: string]>
> = {
  running: ['vm.started', 'is running again'],
  'powered-off': ['vm.stopped', 'was shut down by the guest'],
  crashed: ['vm.failed', 'crashed'],
  panicked: ['vm.failed', 'had a guest kernel panic'],
  'out-of-space': ['vm.failed', 'was paused automatically'],
  'io-error': ['vm.failed', 'was paused automatically'],
};

type Told = { readonly status: VmStatus; readonly node: string; readonly signal: AbortSignal };

/** A node tells of its own machines only. */
export const hear = async (deps: VmsDeps, { status, node, signal }: Told): Promise<Record<string, never>> => {
  const { events, store } = deps;
  const [type, words] = HAPPENINGS[status.state] ?? [];
  while (type !== undefined) {
    const found = (await store.look(signal)).vms.find(
      ({ value }) => value.spec.id === status.id && value.node === node,
    );
    if (found === undefined || found.value.heardSince === status.since) break;
    const { value: row, modRevision } = found;
    const { name, ha } = row.spec;
    const isBusy = isAlive(await openJobOf(deps, row, signal));
    const wanted = isBusy || (ha && status.state === 'crashed') ? row.wanted : wantedBy(status);
    const detail = `VM ${name} on node ${node} ${words}${status.detail === null ? '' : `: ${status.detail.slice(0, 300)}`}`;
    const then = [
      store.put({ ...row, wanted, heardSince: status.since }),
      await events.toPut({ type, subject: name, detail }, signal),
    ];
    if ((await commit(deps, { compares: [store.unchanged(name, modRevision)], then }, { signal })).ok) break;
  }
  return {};
};
