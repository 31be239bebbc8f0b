/**
 * Moving a machine to another node or pool. One write decides: before it the machine is the source's and the target lets nothing run, after it the reverse.
 * Nodes never hear the outcome from the job; they ask for it (`judge`), so it is the same whether the job lives, dies or is cancelled. See DESIGN.md.
 */
import type { MoveVmInput, VmTask } from '@quorate/core/api/vms';
import { moveCalls } from '@quorate/core/compute/move-calls';
import { hasTaskTrait } from '@quorate/core/compute/task-kinds';
import { ComputeNameSchema } from '@quorate/core/compute/vm';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { withTimeout } from '@quorate/kit/abort';
import { randomHex } from '@quorate/kit/ids';
import { z } from 'zod';
import { commit } from '../../../platform/store/txn';
import type { VmsDeps } from './deps';
import { type Attempt, type Brought, bring, resumeIfPausedByJob } from './move-transfer';
import { abandon } from './move-verdict';
import type { VmRecord, VmRow } from './store';
import { needsOf, survey } from './survey';
import {
  type Asking,
  beginTask,
  isAlive,
  openJobOf,
  requireIdle,
  saveUnder,
  type TaskPlan,
  taskKind,
  throwVmNotFound,
  type Working,
} from './tasks';

/** For taking a move back, when its job has no time left. Nodes that miss it ask by themselves. */
const TAKE_BACK_MS = 15_000;
/** For a node that is to let go of a guest which stands still. */
const LET_GO_MS = 5_000;
const UNFIT = ['NODE_UNSCHEDULABLE', 'NODE_UNREACHABLE', 'QEMU_MISSING', 'POOL_FULL'];

const Payload = { from: z.string(), to: z.string(), pool: ComputeNameSchema.nullable() };
type Way = z.output<z.ZodObject<typeof Payload>>;

/** Throws INVALID_INPUT, and as `placeVm` does. */
const planTask = async (
  deps: VmsDeps,
  { value: row, modRevision }: VmRecord,
  { node, pool: name, signal }: Omit<MoveVmInput, 'name'> & Pick<Asking, 'signal'>,
) => {
  const { spec, node: from, wanted } = row;
  const { look, place, pool } = await survey(deps, signal);
  const isNewPool = name !== undefined && spec.disks.some(({ volume }) => volume.pool.name !== name);
  if (node === from && !isNewPool)
    throw new AppError('INVALID_INPUT', {
      message: `VM ${spec.name} is already on node ${from}`,
      hint: 'Specify a different node, or omit the node to have one selected automatically.',
    });
  if (name !== undefined && spec.ha && !pool(name).isShared)
    throw new AppError('INVALID_INPUT', {
      message: `VM ${spec.name} has high availability enabled, which requires a shared storage pool, but pool ${name} is not shared`,
      hint: 'Choose a shared pool, or disable high availability for the VM.',
    });
  const pools = spec.disks.map(({ volume }) => ({
    name: name ?? volume.pool.name,
    bytes: isNewPool || !pool(volume.pool.name).isShared ? 0 : null,
  }));
  const wish = { ...needsOf(spec), pools, memoryBytes: wanted === 'running' ? spec.memoryBytes : 0 };
  const here = () => place({ ...wish, node: from });
  const away = () => place({ ...wish, node, notOn: [from] });
  // Into another pool: only on another node can it go on running meanwhile.
  const to = await (node !== undefined || !isNewPool
    ? away()
    : wanted === 'running'
      ? away().catch(here)
      : here().catch(away));
  const payload: Way = { from, to, pool: isNewPool ? name : null };
  return {
    records: [{ value: { ...row, move: { to, attempt: null } }, modRevision }],
    payload,
    turn: look.turn,
  } satisfies TaskPlan;
};

export const createMoves = (
  deps: VmsDeps,
  stop: (input: { name: string; force: false }, asking: Asking) => Promise<VmTask>,
) => {
  /** Throws NOT_FOUND, VM_BUSY, INVALID_INPUT, and as `placeVm` does. */
  const move = async (input: MoveVmInput, asking: Asking): Promise<VmTask> => {
    const { signal } = asking;
    const plan = async (found: VmRecord | null) => {
      const record = found ?? throwVmNotFound(input.name);
      await requireIdle(deps, record.value, signal);
      return planTask(deps, record, { ...input, signal });
    };
    const task = await beginTask(deps, { name: input.name, kind: 'vm.move', plan }, asking);
    // The answer names the node that it goes to.
    return { ...task, node: String((await deps.queue.jobs.show(task.jobId, signal)).payload.to) };
  };
  const clear = async (row: VmRow, asking: Asking): Promise<VmTask | null> => {
    const { name } = row.spec;
    const job = await openJobOf(deps, row, asking.signal);
    if (isAlive(job) && hasTaskTrait(job.kind, 'vacatesNode')) return { name, node: row.node, jobId: job.id };
    return move({ name }, asking).catch((error: unknown) => {
      if (!isAppError(error) || !UNFIT.includes(error.code)) throw error;
      return row.wanted === 'running' ? stop({ name, force: false }, asking) : null;
    });
  };
  /** Moves the machines of a node; one that runs and that no other node can take is stopped. Throws VM_BUSY, after it has seen to all others. */
  const drain = async (node: string, asking: Asking): Promise<VmTask[]> => {
    // Nothing can be fetched from it.
    if (!deps.links.linked().includes(node)) return [];
    const rows = (await deps.store.look(asking.signal)).vms.flatMap(({ value }) =>
      value.node === node ? [value] : [],
    );
    const tasks: VmTask[] = [];
    const busy: unknown[] = [];
    // The largest first: the small ones fit into what is left.
    for (const row of rows.sort((one, other) => other.spec.memoryBytes - one.spec.memoryBytes)) {
      const task = await clear(row, asking).catch((error: unknown) =>
        isAppError(error, 'VM_BUSY') ? void busy.push(error) : Promise.reject(error),
      );
      if (task) tasks.push(task);
    }
    if (busy.length > 0) throw busy[0];
    return tasks;
  };
  return { move, drain };
};

export const moveKind = (deps: VmsDeps) =>
  taskKind(deps, {
    kind: 'vm.move',
    shape: Payload,
    work: async (way, at) => {
      const { row, run } = at;
      const { id, name, disks } = row.spec;
      const settle = (node: string, signal: AbortSignal) =>
        deps.links.call({ node, call: moveCalls.settle }, { id }, { signal });
      const isThere =
        row.node === way.to && disks.every(({ volume }) => volume.pool.name === (way.pool ?? volume.pool.name));
      if (!isThere) {
        const attempt = randomHex(4);
        try {
          // From here on no earlier attempt can decide anything.
          await saveUnder(deps, { name, run }, (now) => ({ ...now, move: { to: way.to, attempt } }));
          for (const node of [way.to, way.from]) await settle(node, run.signal);
          await decide(deps, { ...way, attempt, run }, await bring(deps, { ...way, attempt }, at));
        } catch (error) {
          const signal = withTimeout(deps.signal, TAKE_BACK_MS);
          await abandon(deps, { id, attempt }, signal).catch(() => undefined);
          await Promise.allSettled([settle(way.to, signal), settle(way.from, signal)]);
          await resumeIfPausedByJob(deps, at, signal).catch(() => undefined);
          throw error;
        }
      }
      deps.failpoint('move.decided');
      const letGo = () =>
        way.from === way.to ? null : settle(way.from, withTimeout(run.signal, LET_GO_MS)).catch(() => null);
      // A source that is not reached never goes on by itself.
      await letGo();
      deps.failpoint('move.let-go');
      await settle(way.to, run.signal).catch((error: unknown) => {
        // The claim of a machine with ha may be the source's still.
        const isPassing = row.spec.ha && isAppError(error) && error.code !== 'QEMU_FAILED';
        throw isPassing
          ? new AppError('NODE_UNREACHABLE', {
              message: `VM ${name} cannot resume on node ${way.to} yet: ${error.message}`,
            })
          : error;
      });
      await letGo();
      return undefined;
    },
  });

/** The one write. */
const decide = async (
  deps: VmsDeps,
  { from, to, pool, attempt, run }: Attempt & Pick<Working, 'run'>,
  { spec, how }: Brought,
): Promise<void> => {
  const { events, store } = deps;
  const { name } = spec;
  const detail = `VM ${name} was migrated ${from === to ? `on node ${to}` : `from ${from} to ${to}`}${pool === null ? '' : ` and now uses storage pool ${pool}`}${how}`;
  const told = await events.toPut({ type: 'vm.migrated', subject: name, detail }, run.signal);
  deps.failpoint('move.brought');
  for (;;) {
    const found = await store.get(name, run.signal);
    if (found?.value.task?.jobId !== run.id || found.value.move?.attempt !== attempt)
      throw new AppError('JOB_LEASE_LOST', { message: `this attempt to migrate VM ${name} is no longer active` });
    const then = [
      store.put({
        ...found.value,
        node: to,
        spec,
        move: undefined,
        pausedByJobId: undefined,
        movedBy: { jobId: run.id, attempt },
      }),
      told,
    ];
    if ((await commit(deps, { compares: [store.unchanged(name, found.modRevision)], then }, { signal: run.signal })).ok)
      return;
  }
};
