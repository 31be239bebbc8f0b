/**
 * Moving a machine to another node or pool. One write decides: before it the machine is the source's and the target lets nothing run, after it the reverse.
 * Nodes never hear the outcome from the job; they ask for it (`judge`), so it is the same whether the job lives, dies or is cancelled. See DESIGN.md.
 */
import type { Duplex } from 'node:stream';
import type { MoveVmInput, VmTask } from '@quorate/core/api/vms';
import { type MoveMark, moveCalls, moveStreams } from '@quorate/core/compute/move-calls';
import { planMove, whyNotLive } from '@quorate/core/compute/move-plan';
import { volumeCalls } from '@quorate/core/compute/pool-calls';
import { ComputeNameSchema, hasProcess, type VmSpec } from '@quorate/core/compute/vm';
import { vmCalls } from '@quorate/core/compute/vm-calls';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { z } from 'zod';
import type { NodeLinks } from '../../here';
import { withTimeout } from '../../kit/abort';
import { randomHex } from '../../kit/ids';
import { joinStreams } from '../../kit/wire-stream';
import { commit } from '../../store/txn';
import type { VmRecord, VmRow } from '../../store/vms-store';
import type { VmsDeps } from './deps';
import { abandon } from './move-verdict';
import { needsOf, survey } from './survey';
import { type Asking, beginTask, isAlive, openJobOf, requireIdle, saveUnder, type TaskPlan, taskKind, unknownVm, type Working } from './tasks';

const BUTTON_MS = 120_000;
/** For taking a move back, when its job has no time left. Nodes that miss it ask by themselves. */
const TAKE_BACK_MS = 15_000;
/** For a node that is to let go of a guest which stands still. */
const LET_GO_MS = 5_000;
const UNFIT = ['NODE_UNFIT', 'NODE_UNREACHABLE', 'QEMU_MISSING', 'POOL_FULL'];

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
  if (node === from && !isNewPool) throw new AppError('INVALID_INPUT', { message: `${spec.name} is on ${from} already`, hint: 'Name another node, or none.' });
  if (name !== undefined && spec.ha && !pool(name).isShared)
    throw new AppError('INVALID_INPUT', {
      message: `${spec.name} has ha, which takes a shared pool, and ${name} is none`,
      hint: 'Choose another, or turn ha off.',
    });
  const pools = spec.disks.map(({ volume }) => ({ name: name ?? volume.pool.name, bytes: isNewPool || !pool(volume.pool.name).isShared ? 0 : null }));
  const wish = { ...needsOf(spec), pools, memoryBytes: wanted === 'running' ? spec.memoryBytes : 0 };
  const [here, away] = [() => place({ ...wish, node: from }), () => place({ ...wish, node, notOn: [from] })];
  // Into another pool: only on another node can it go on running meanwhile.
  const to = await (node !== undefined || !isNewPool ? away() : wanted === 'running' ? away().catch(here) : here().catch(away));
  const payload: Way = { from, to, pool: isNewPool ? name : null };
  return { records: [{ value: { ...row, move: { to, attempt: null } }, modRevision }], payload, turn: look.turn } satisfies TaskPlan;
};

export const createMoves = (deps: VmsDeps, stop: (input: { name: string; force: false }, asking: Asking) => Promise<VmTask>) => {
  /** Throws NOT_FOUND, VM_BUSY, INVALID_INPUT, and as `placeVm` does. */
  const move = async (input: MoveVmInput, asking: Asking): Promise<VmTask> => {
    const { signal } = asking;
    const plan = async (found: VmRecord | null) => {
      const record = found ?? unknownVm(input.name);
      await requireIdle(deps, record.value, signal);
      return planTask(deps, record, { ...input, signal });
    };
    const task = await beginTask(deps, { name: input.name, kind: 'vm.move', plan }, asking);
    // The answer names the node that it goes to.
    return { ...task, node: String((await deps.queue().jobs.show(task.jobId, signal)).payload.to) };
  };
  const clear = async (row: VmRow, asking: Asking): Promise<VmTask | null> => {
    const { name } = row.spec;
    const job = await openJobOf(deps, row, asking.signal);
    if (isAlive(job) && ['vm.move', 'vm.stop', 'vm.delete'].includes(job.kind)) return { name, node: row.node, jobId: job.id };
    return move({ name }, asking).catch((error: unknown) => {
      if (!isAppError(error) || !UNFIT.includes(error.code)) throw error;
      return row.wanted === 'running' ? stop({ name, force: false }, asking) : null;
    });
  };
  /** Moves the machines of a node; one that runs and that no other node can take is stopped. Throws VM_BUSY, after it has seen to all others. */
  const drain = async (node: string, asking: Asking): Promise<VmTask[]> => {
    // Nothing can be fetched from it.
    if (!deps.links.linked().includes(node)) return [];
    const rows = (await deps.store.look(asking.signal)).vms.flatMap(({ value }) => (value.node === node ? [value] : []));
    const [tasks, busy]: [VmTask[], unknown[]] = [[], []];
    // The largest first: the small ones fit into what is left.
    for (const row of rows.sort((one, other) => other.spec.memoryBytes - one.spec.memoryBytes)) {
      const task = await clear(row, asking).catch((error: unknown) => (isAppError(error, 'VM_BUSY') ? void busy.push(error) : Promise.reject(error)));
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
      const settle = (node: string, signal: AbortSignal) => deps.links.call({ node, call: moveCalls.settle }, { id }, { signal });
      const isThere = row.node === way.to && disks.every(({ volume }) => volume.pool.name === (way.pool ?? volume.pool.name));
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
          throw error;
        }
      }
      deps.failpoint('move.decided');
      const letGo = () => (way.from === way.to ? null : settle(way.from, withTimeout(run.signal, LET_GO_MS)).catch(() => null));
      // A source that is not reached never goes on by itself.
      await letGo();
      deps.failpoint('move.let-go');
      await settle(way.to, run.signal).catch((error: unknown) => {
        // The claim of a machine with ha may be the source's still.
        const isPassing = row.spec.ha && isAppError(error) && error.code !== 'QEMU_FAILED';
        throw isPassing ? new AppError('NODE_UNREACHABLE', { message: `${name} cannot go on on ${way.to} yet: ${error.message}` }) : error;
      });
      await letGo();
      return undefined;
    },
  });

type Attempt = Way & { readonly attempt: string };
type Brought = { readonly spec: VmSpec; readonly how: string };

/** The one write. */
const decide = async (deps: VmsDeps, { from, to, pool, attempt, run }: Attempt & Pick<Working, 'run'>, { spec, how }: Brought): Promise<void> => {
  const { events, store } = deps;
  const { name } = spec;
  const detail = `${name} has moved ${from === to ? `on ${to}` : `from ${from} to ${to}`}${pool === null ? '' : ` into the pool ${pool}`}${how}`;
  const told = await events.toPut({ type: 'vm.moved', subject: name, detail }, run.signal);
  deps.failpoint('move.brought');
  for (;;) {
    const found = await store.get(name, run.signal);
    if (found?.value.task?.jobId !== run.id || found.value.move?.attempt !== attempt)
      throw new AppError('CLAIM_LOST', { message: `this move of ${name} is over` });
    const then = [store.put({ ...found.value, node: to, spec, move: undefined, movedBy: { jobId: run.id, attempt } }), told];
    if ((await commit(deps, { compares: [store.unchanged(name, found.modRevision)], then }, { signal: run.signal })).ok) return;
  }
};

/** Everything up to the decision: afterwards the target has all of the machine, and nothing of it runs. */
const bring = async (deps: VmsDeps, { from, to, pool: poolName, attempt }: Attempt, { row, run, fenced }: Working): Promise<Brought> => {
  const { links, pools } = deps;
  const { signal } = run;
  const on =
    (node: string): Working['call'] =>
    (call, input) =>
      links.call({ node, call }, input, { signal, onProgress: run.progress });
  const [source, target] = [on(from), on(to)];
  const { pool } = await survey(deps, signal);
  const plan = planMove(row.spec, {
    attempt,
    isSameNode: from === to,
    pool: poolName === null ? null : pool(poolName).place,
    isShared: (name) => pool(name).isShared,
  });
  const { spec, bases } = await provideImages(deps, { spec: plan.spec, node: to }, run);

  const status = (await source(vmCalls.list, {})).vms.find(({ id }) => id === spec.id);
  const hosts = status !== undefined && hasProcess(status.state) ? await Promise.all([source(moveCalls.host, {}), target(moveCalls.host, {})]) : null;
  const why = hosts && whyNotLive({ ...plan, hosts, isSameNode: from === to, isRestartNeeded: status?.isRestartNeeded ?? false });
  const [old, fresh] = [plan.copies.map((copy) => copy.from), plan.copies.map((copy) => copy.to)];
  const mark = { attempt, generation: deps.generation };
  if (from !== to) await target(moveCalls.expect, { ...fenced, spec, mark: { ...mark, role: 'target', peer: from, volumes: fresh } });
  if (why !== null) {
    run.log(`${spec.name} is shut down, and started again afterwards: ${why}`, 'note');
    run.progress({ percent: null, words: `shutting it down, since ${why}` });
  }
  const own: MoveMark = from === to ? { ...mark, role: 'both', peer: to, volumes: [...old, ...fresh] } : { ...mark, role: 'source', peer: to, volumes: old };
  const luggage = await source(moveCalls.leave, { ...fenced, mark: own, isLive: hosts !== null && why === null, waitMs: BUTTON_MS });

  deps.failpoint('move.marked');
  const isLive = luggage.board !== null;
  const disks = isLive ? plan.copies.flatMap(({ disk }) => disk ?? []) : [];
  for (const copy of plan.copies) {
    const { disk, to: volume } = copy;
    if (!isLive || disk === null) await pools.carryVolume({ from: { node: from, volume: copy.from }, to: { node: to, volume } }, run);
    else await target(volumeCalls.create, { volume, sizeBytes: spec.disks[disk]?.sizeBytes ?? 0, base: bases[disk] ?? null });
  }
  const step = { ...fenced, attempt, disks };
  if (from !== to) await target(moveCalls.prepare, { ...step, luggage });
  deps.failpoint('move.prepared');
  if (!isLive) return { spec, how: luggage.isRunning ? `, with a restart: ${why ?? 'it had only just started'}` : '' };

  await overChannels(links, { from, to, id: spec.id, attempt, signal }, async (connect) => {
    for (const disk of disks) await connect(disk);
    if (disks.length > 0) await source(moveCalls.mirror, step);
    deps.failpoint('move.mirrored');
    await connect(null);
    await source(moveCalls.send, step);
    await target(moveCalls.receive, step);
  });
  return { spec, how: ', while it ran' };
};

/** Brings what the disks read from, and the ISO. `bases`: by the place of the disk. */
const provideImages = async ({ pools }: VmsDeps, { spec, node }: { readonly spec: VmSpec; readonly node: string }, run: Working['run']) => {
  const bases = [];
  for (const { image, volume } of spec.disks) bases.push(image === null ? null : await pools.provideImage({ image, node, pool: volume.pool }, run));
  const [iso, pool] = [spec.iso, spec.disks[0]?.volume.pool];
  if (iso === null || pool === undefined) return { spec, bases };
  return { spec: { ...spec, iso: { ...iso, volume: await pools.provideImage({ image: iso.image, node, pool }, run) } }, bases };
};

type Ends = { readonly from: string; readonly to: string; readonly id: string; readonly attempt: string; readonly signal: AbortSignal };

/** Joins sockets of the two QEMUs through this replica, for as long as `use` runs. */
const overChannels = async (
  links: NodeLinks,
  { from, to, signal, ...which }: Ends,
  use: (connect: (disk: number | null) => Promise<void>) => Promise<void>,
) => {
  const streams: Duplex[] = [];
  const open = async (node: string, stream: typeof moveStreams.in, disk: number | null): Promise<Duplex> => {
    const opened = await links.open({ node, stream }, { ...which, disk }, signal);
    streams.push(opened.on('error', () => undefined));
    return opened;
  };
  try {
    await use(async (disk) => joinStreams(await open(from, moveStreams.out, disk), await open(to, moveStreams.in, disk)));
  } catch (error) {
    // QEMU only knows that its socket broke.
    throw streams.find(({ errored }) => isAppError(errored, 'NODE_UNREACHABLE'))?.errored ?? error;
  } finally {
    for (const stream of streams) stream.destroy();
  }
};
