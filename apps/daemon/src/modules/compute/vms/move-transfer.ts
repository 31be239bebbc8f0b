/** The part of a migration before its decision: transfers a VM's disks and memory to the target. See DESIGN.md. */
import type { Duplex } from 'node:stream';
import { finished } from 'node:stream/promises';
import type { NodeLinks } from '@quorate/agent/client/links';
import { mustPauseToMigrate } from '@quorate/core/compute/guest-memory';
import {
  MIGRATION_PROTOCOL,
  type MoveHost,
  type MoveMark,
  moveCalls,
  moveStreams,
} from '@quorate/core/compute/move-calls';
import { type MovePlan, planMove, whyMemoryCannotMigrate, whyNotLive } from '@quorate/core/compute/move-plan';
import { volumeCalls } from '@quorate/core/compute/pool-calls';
import { hasProcess, isPausedByDisk, type VmSpec, type VmStatus, type Volume } from '@quorate/core/compute/vm';
import { vmCalls } from '@quorate/core/compute/vm-calls';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { joinStreams } from '@quorate/kit/wire-stream';
import type { VmsDeps } from './deps';
import { survey } from './survey';
import { saveUnder, type Working } from './tasks';

/** `from` and `to` are node names. `pool` is the target pool, or null if the disks stay in their pools. */
export type Attempt = {
  readonly from: string;
  readonly to: string;
  readonly pool: string | null;
  readonly attempt: string;
};
/** `spec` is the VM's spec on the target. `how` ends the sentence of the event `vm.migrated`. */
export type Brought = { readonly spec: VmSpec; readonly how: string };

/** The VM's process on the source node. `memoryBytes` is its actual memory size. `hosts` are the source and the target. */
type SourceProcess = {
  readonly status: VmStatus;
  readonly memoryBytes: number;
  readonly hosts: readonly [MoveHost, MoveHost];
};
/** `recordPause` stores in the VM's record that this job pauses the VM. */
type MarkingDeps = Pick<VmsDeps, 'generation' | 'links'> & { readonly recordPause: () => Promise<void> };

const BUTTON_MS = 120_000;
const WHY_PAUSED =
  'QEMU versions before 9.0 can lose memory writes during a live migration; stop and start the VM to avoid this pause next time';

/** Everything up to the decision: afterwards the target has all of the machine, and nothing of it runs. */
export const bring = async (deps: VmsDeps, way: Attempt, at: Working): Promise<Brought> => {
  const { links, pools } = deps;
  const { from, to, pool: poolName, attempt } = way;
  const { row, run, fenced } = at;
  const { signal } = run;
  const source = callsOn(links, from, run);
  const target = callsOn(links, to, run);
  const isSameNode = from === to;
  const { pool } = await survey(deps, signal);
  const plan = planMove(row.spec, {
    attempt,
    isSameNode,
    pool: poolName === null ? null : pool(poolName).place,
    isShared: (name) => pool(name).isShared,
  });
  const { spec, bases } = await provideImages(deps, { spec: plan.spec, node: to }, run);
  const recordPause = () => saveUnder(deps, { name: spec.name, run }, (now) => ({ ...now, pausedByJobId: run.id }));
  const { luggage, memoryBytes, savedMemory, how } = await markNodes(
    { links, generation: deps.generation, recordPause },
    { ...way, plan: { ...plan, spec } },
    at,
  );
  deps.failpoint('move.marked');

  const ends = { from, to, id: spec.id, attempt, signal };
  const isLive = luggage.board !== null && savedMemory === undefined;
  const disks = isLive ? plan.copies.flatMap(({ disk }) => disk ?? []) : [];
  const step = { ...fenced, attempt, disks };
  // QEMU flushes and unlocks the disks when it has sent the memory, so they can then be copied like those of a stopped VM.
  if (luggage.board !== null && savedMemory !== undefined)
    await saveMemory(links, ends, () => source(moveCalls.send, step));
  for (const copy of plan.copies) {
    const { disk, to: volume } = copy;
    if (!isLive || disk === null)
      await pools.carryVolume({ from: { node: from, volume: copy.from }, to: { node: to, volume } }, run);
    else
      await target(volumeCalls.create, {
        volume,
        sizeBytes: spec.disks[disk]?.sizeBytes ?? 0,
        base: bases[disk] ?? null,
      });
  }
  if (!isSameNode) await target(moveCalls.prepare, { ...step, luggage, memoryBytes });
  deps.failpoint('move.prepared');
  if (!isLive) return { spec, how };

  await overChannels(links, ends, async (open) => {
    const connect = async (disk: number | null) => joinStreams(...(await open(disk)));
    for (const disk of disks) await connect(disk);
    if (disks.length > 0) await source(moveCalls.mirror, step);
    deps.failpoint('move.mirrored');
    await connect(null);
    await source(moveCalls.send, step);
    await target(moveCalls.receive, step);
  });
  return { spec, how };
};

const callsOn =
  (links: NodeLinks, node: string, { signal, progress }: Working['run']): Working['call'] =>
  (call, input) =>
    links.call({ node, call }, input, { signal, onProgress: progress });

/** Chooses how the VM is migrated, marks it on both nodes, and shuts the guest down if its memory cannot be migrated. */
export const markNodes = async (
  deps: MarkingDeps,
  { from, to, attempt, plan }: Attempt & { readonly plan: MovePlan },
  at: Working,
) => {
  const { run, fenced } = at;
  const { spec, copies } = plan;
  const source = callsOn(deps.links, from, run);
  const target = callsOn(deps.links, to, run);
  const isSameNode = from === to;
  const process = await observeProcess(spec.id, source, target);
  const savedMemory =
    process !== null && isPausedByDisk(process.status.state) ? planSavedMemory(plan, process, attempt) : undefined;
  const why =
    process === null || savedMemory !== undefined
      ? null
      : whyNotLive({ ...plan, ...process.status, hosts: process.hosts, isSameNode });
  const live = why === null ? process : null;
  const memoryBytes = live?.memoryBytes;

  const old = copies.map((copy) => copy.from);
  const fresh = [...copies.map((copy) => copy.to), ...(savedMemory === undefined ? [] : [savedMemory])];
  const mark = { attempt, generation: deps.generation };
  // A 0.3.2 target starts its process with the memory size in the spec that it is given here.
  const targetSpec =
    live !== null && live.hosts[1].protocol < MIGRATION_PROTOCOL ? { ...spec, memoryBytes: live.memoryBytes } : spec;
  if (!isSameNode)
    await target(moveCalls.expect, {
      ...fenced,
      spec: targetSpec,
      mark: { ...mark, role: 'target', peer: from, volumes: fresh, savedMemory },
    });
  if (why !== null) {
    run.log(`VM ${spec.name} will be shut down and restarted after the migration: ${why}`, 'note');
    run.progress({ percent: null, words: `shutting down the VM because ${why}` });
  }
  const isPausedByJob = live !== null && (await pauseOnOldNode(deps, live, at));
  const own: MoveMark = isSameNode
    ? { ...mark, role: 'both', peer: to, volumes: [...old, ...fresh], savedMemory }
    : { ...mark, role: 'source', peer: to, volumes: old };
  const left = await source(moveCalls.leave, {
    ...fenced,
    mark: own,
    isLive: live !== null,
    waitMs: BUTTON_MS,
    memoryBytes,
  });

  const marked = { luggage: { ...left, isPaused: left.isPaused && !isPausedByJob }, memoryBytes, savedMemory };
  if (!left.isRunning) return { ...marked, how: '' };
  if (left.board === null)
    return { ...marked, how: ` (offline migration with a restart: ${why ?? 'the VM had only just started'})` };
  if (savedMemory !== undefined) return { ...marked, how: ' (including its memory and pending disk writes)' };
  if (!isPausedByJob && !left.pausesGuest) return { ...marked, how: ' (live migration)' };
  run.log(`VM ${spec.name} is paused while its memory is copied: ${WHY_PAUSED}`, 'note');
  run.progress({ percent: null, words: `pausing the VM while its memory is copied: ${WHY_PAUSED}` });
  return { ...marked, how: ` (paused while its memory was copied: ${WHY_PAUSED})` };
};

/** Resolves to null if the VM has no process. */
const observeProcess = async (
  id: string,
  source: Working['call'],
  target: Working['call'],
): Promise<SourceProcess | null> => {
  const found = (await source(vmCalls.specs, { id })).vms.find(({ spec }) => spec.id === id);
  if (found === undefined || !hasProcess(found.status.state)) return null;
  const hosts = await Promise.all([source(moveCalls.host, {}), target(moveCalls.host, {})]);
  // On a 0.3.2 node the process has the size in that node's spec, unless `isRestartNeeded` rules out a live migration anyway.
  return { status: found.status, memoryBytes: found.processMemoryBytes ?? found.spec.memoryBytes, hosts };
};

/**
 * Chooses the temporary volume for the memory of a VM that a failed disk write has paused. Such a guest cannot shut
 * down, so its memory must be migrated.
 *
 * @throws AppError `VM_STATE` if that is impossible, or if the disks would stay where they are.
 */
const planSavedMemory = ({ spec, copies }: MovePlan, { status, hosts }: SourceProcess, attempt: string): Volume => {
  const refuse = (reason: string, hint: string): never => {
    throw new AppError('VM_STATE', {
      message: `VM ${spec.name} is paused (${status.detail}) and cannot be migrated: ${reason}`,
      hint,
    });
  };
  const resume = `free up space or repair the pool, and run "quorate vm resume ${spec.name}"`;
  const pool = copies.find(({ disk }) => disk !== null)?.to.pool;
  if (pool === undefined)
    return refuse('its disks would stay in the same shared pool', `Choose another pool with --pool, or ${resume}.`);
  if (hosts.some(({ protocol }) => protocol < MIGRATION_PROTOCOL))
    return refuse('both nodes must run Quorate 0.4.0 or later', `Upgrade the nodes, or ${resume}.`);
  const why = whyMemoryCannotMigrate({ hosts, isRestartNeeded: status.isRestartNeeded });
  const remedy = status.isRestartNeeded
    ? 'Revert the pending changes with "quorate vm set"'
    : "Specify the VM's current node with --node and another pool with --pool";
  if (why !== null) return refuse(why, `${remedy}, or ${resume}.`);
  return { pool, name: `${spec.name}-${spec.id.slice(0, 8)}-memory-${attempt}.raw`, format: 'raw' };
};

/**
 * Pauses the guest if a live migration could lose memory writes and the source runs 0.3.2, which does not pause by itself.
 * Resolves to true if this job has paused the guest, in this attempt or an earlier one.
 */
const pauseOnOldNode = async (
  deps: MarkingDeps,
  { status, memoryBytes, hosts: [host] }: SourceProcess,
  { row, run, fenced, call }: Working,
): Promise<boolean> => {
  if (status.state !== 'running') return row.pausedByJobId === run.id;
  if (host.protocol >= MIGRATION_PROTOCOL || !mustPauseToMigrate(host, memoryBytes)) return false;
  await deps.recordPause();
  await call(vmCalls.pause, fenced);
  return true;
};

/** After a failed attempt, resumes a guest that this job paused on its 0.3.2 source node. */
export const resumeIfPausedByJob = async (
  deps: VmsDeps,
  { row, run, fenced }: Working,
  signal: AbortSignal,
): Promise<void> => {
  const { name } = row.spec;
  const now = (await deps.store.get(name, signal))?.value;
  if (now?.pausedByJobId !== run.id) return;
  await deps.links.call({ node: now.node, call: vmCalls.resume }, fenced, { signal });
  await saveUnder(deps, { name, run: { ...run, signal } }, (latest) => ({ ...latest, pausedByJobId: undefined }));
};

/** Brings what the disks read from, and the ISO. `bases`: by the place of the disk. */
const provideImages = async (
  { pools }: VmsDeps,
  { spec, node }: { readonly spec: VmSpec; readonly node: string },
  run: Working['run'],
) => {
  const bases = [];
  for (const { image, volume } of spec.disks)
    bases.push(image === null ? null : await pools.provideImage({ image, node, pool: volume.pool }, run));
  const iso = spec.iso;
  const pool = spec.disks[0]?.volume.pool;
  if (iso === null || pool === undefined) return { spec, bases };
  return {
    spec: { ...spec, iso: { ...iso, volume: await pools.provideImage({ image: iso.image, node, pool }, run) } },
    bases,
  };
};

type Ends = {
  readonly from: string;
  readonly to: string;
  readonly id: string;
  readonly attempt: string;
  readonly signal: AbortSignal;
};
/** Opens the source's and the target's end of the channel for a disk, or for the memory if `disk` is null. */
type OpenChannel = (disk: number | null) => Promise<readonly [fromSource: Duplex, toTarget: Duplex]>;

/** Resolves when the memory that `send` makes the source send is on disk in the target's `savedMemory` volume. */
const saveMemory = (links: NodeLinks, ends: Ends, send: () => Promise<unknown>): Promise<void> =>
  overChannels(links, ends, async (open) => {
    const [fromSource, toTarget] = await open(null);
    // The streams are not joined, because the target's end must stay open until it has flushed the volume.
    fromSource.pipe(toTarget).resume();
    await Promise.all([finished(toTarget), finished(fromSource, { writable: false }), send()]);
  });

/** Keeps channels between the two nodes open through this replica, for as long as `use` runs. */
const overChannels = async (
  links: NodeLinks,
  { from, to, signal, ...which }: Ends,
  use: (open: OpenChannel) => Promise<void>,
): Promise<void> => {
  const streams: Duplex[] = [];
  const open = async (node: string, stream: typeof moveStreams.in, disk: number | null): Promise<Duplex> => {
    const opened = await links.open({ node, stream }, { ...which, disk }, signal);
    streams.push(opened.on('error', () => undefined));
    return opened;
  };
  try {
    await use(async (disk) => [await open(from, moveStreams.out, disk), await open(to, moveStreams.in, disk)]);
  } catch (error) {
    // QEMU only knows that its socket broke.
    throw streams.find(({ errored }) => isAppError(errored, 'NODE_UNREACHABLE'))?.errored ?? error;
  } finally {
    for (const stream of streams) stream.destroy();
  }
};
