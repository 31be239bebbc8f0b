/**
 * The first phase of the migration job: marks the VM on both nodes and transfers its disks and memory to the target.
 * `migrate.ts` then commits the migration. See DESIGN.md.
 */

import type { NodeLinks } from '@quorate/agent/client/links';
import { withNodeChannel } from '@quorate/agent/client/node-channel';
import { AppError } from '@quorate/core/errors/app-error';
import {
  chooseMigrationMethod,
  findMemoryMigrationBlocker,
  type MigrationPlan,
  planMigration,
  type SourceProcess,
} from '@quorate/core/placement/migration-plan';
import { advice, step, type Wording } from '@quorate/core/steps/advice';
import { volumeCalls } from '@quorate/core/storage/pool-calls';
import { type Downtime, downtimeError, isMethodAccepted } from '@quorate/core/vms/downtime';
import { FIRMWARE_VARS_SLOT } from '@quorate/core/vms/firmware';
import { MIGRATION_PAUSE_REASON } from '@quorate/core/vms/guest-memory';
import { type MigrationMark, migrationCalls, migrationStreams } from '@quorate/core/vms/migration-calls';
import { hasOverlayNic } from '@quorate/core/vms/network-backend';
import {
  getVolumePrefix,
  hasProcess,
  isPausedByDisk,
  type VmIso,
  type VmSpec,
  type Volume,
} from '@quorate/core/vms/vm';
import { vmCalls } from '@quorate/core/vms/vm-calls';
import { findDisk, getAllDisks } from '@quorate/core/vms/vm-disks';
import { getVmSettings } from '@quorate/core/vms/vm-settings';
import { provideIso, withInsertedIsos } from '../lifecycle/isos';
import { readPlacementState } from '../placement/placement-state';
import type { VmsDeps } from '../state/deps';
import type { CommittingTask } from '../state/task-handler';
import type { TaskContext } from '../state/tasks';
import { type TransferMeasurements, transferLive } from './live-transfer';
import { planConversions, requireSameBases } from './migration-bases';

/**
 * One attempt to migrate a VM. `from` and `to` are node names. `pool` is the target pool, or null if the disks stay in
 * their pools.
 */
export type MigrationAttempt = {
  readonly from: string;
  readonly to: string;
  readonly pool: string | null;
  readonly attempt: string;
  /** The downtime that the user has accepted. An attempt that needs more fails, and the guest keeps running. */
  readonly acceptedDowntime?: Downtime | undefined;
  /** The bandwidth limit. Default: no limit. */
  readonly bytesPerSecond?: number | undefined;
};
/**
 * The result of a transfer. `spec` is the VM's spec on the target. `eventSuffix` ends the sentence of the event
 * `vm.migrated`.
 */
export type TransferResult = TransferMeasurements & { readonly spec: VmSpec; readonly eventSuffix: string };

/** `provideBootIso` copies an image to the target. */
type MarkingDeps = Pick<VmsDeps, 'generation' | 'links'> & {
  readonly provideBootIso?: (image: string) => Promise<VmIso>;
};

const SHUTDOWN_TIMEOUT_MS = 120_000;

/**
 * Performs all steps of a migration before the commit. Afterwards the target has the complete VM, and the guest is not
 * running on either node.
 */
export const transferVm = async (
  deps: VmsDeps,
  migration: MigrationAttempt,
  task: CommittingTask,
): Promise<TransferResult> => {
  const { links, pools } = deps;
  const { from, to, pool: poolName, attempt, bytesPerSecond = 0 } = migration;
  const { record, run, fenced } = task;
  const { signal } = run;
  const source = createNodeCaller(links, from, run);
  const target = createNodeCaller(links, to, run);
  const isSameNode = from === to;
  const { pool } = await readPlacementState(deps, signal);
  const plan = planMigration(record.spec, {
    attempt,
    isSameNode,
    pool: poolName === null ? null : pool(poolName).place,
    isShared: (name) => pool(name).isShared,
  });
  const converters = planConversions(plan, migration, await pools.known(signal));
  const { spec, bases } = await provideImages(deps, { spec: plan.spec, node: to }, run);
  await requireSameBases(source, { spec: record.spec, copies: plan.copies, bases });
  const provideBootIso = (image: string) => provideIso(deps, { record: { spec, node: to }, run }, image);
  const { handover, savedMemory, eventSuffix } = await markNodes(
    { links, generation: deps.generation, provideBootIso },
    { ...migration, plan: { ...plan, spec } },
    task,
  );
  deps.failpoint('migration.marked');

  const isLive = handover.process !== null && savedMemory === undefined;
  const disks = isLive ? plan.copies.flatMap(({ disk }) => disk ?? []) : [];
  const step = { ...fenced, attempt, disks, bytesPerSecond };
  let relayReason: string | null = null;
  // QEMU flushes and unlocks the disks when it has sent the memory, so they can then be copied like those of a stopped
  // VM.
  if (handover.process !== null && savedMemory !== undefined) {
    const grant = {
      client: from,
      server: to,
      stream: migrationStreams.in,
      input: { id: spec.id, attempt, disk: null },
    };
    relayReason = await withNodeChannel(links, { ...grant, signal, log: run.log }, async (channel) => {
      await source(migrationCalls.saveMemory, { ...step, channelId: channel.id });
      return channel.relayReason;
    });
  }
  for (const copy of plan.copies) {
    const { disk, to: volume } = copy;
    const isMirrored = isLive && disk !== null;
    const converter = converters.get(volume.name);
    if (!isMirrored && converter !== undefined)
      await createNodeCaller(links, converter, run)(volumeCalls.copy, { ...copy, isQuiescent: true });
    else if (!isMirrored) {
      const volumes = { from: { node: from, volume: copy.from }, to: { node: to, volume } };
      relayReason = (await pools.transferVolume({ ...volumes, bytesPerSecond }, run)) ?? relayReason;
    } else if (disk === FIRMWARE_VARS_SLOT) {
      const { virtualBytes = 0 } = await source(volumeCalls.inspect, { volume: copy.from });
      await target(volumeCalls.create, { volume, sizeBytes: virtualBytes, base: null });
    } else
      await target(volumeCalls.create, {
        volume,
        sizeBytes: findDisk(spec, disk)?.sizeBytes ?? 0,
        base: bases.get(disk) ?? null,
      });
  }
  const targetInput = { handover: handover };
  if (isLive) {
    const live = await transferLive(deps, { from, to, step, handover: targetInput, run });
    return { spec, eventSuffix, pausedAtMs: live.pausedAtMs, relayReason: live.relayReason ?? relayReason };
  }
  if (!isSameNode) await target(migrationCalls.prepare, { ...step, ...targetInput });
  deps.failpoint('migration.prepared');
  return { spec, eventSuffix, pausedAtMs: null, relayReason };
};

const createNodeCaller =
  (links: NodeLinks, node: string, { signal, progress }: TaskContext['run']): TaskContext['call'] =>
  (call, input) =>
    links.call({ node, call }, input, { signal, onProgress: progress });

/**
 * Chooses how the VM is migrated, marks it on both nodes, and shuts the guest down if its memory cannot be migrated.
 * The returned `handover` is the state that the source hands over to the target.
 */
export const markNodes = async (
  deps: MarkingDeps,
  { from, to, attempt, acceptedDowntime, plan }: MigrationAttempt & { readonly plan: MigrationPlan },
  task: CommittingTask,
) => {
  const { run, fenced } = task;
  const { spec, copies } = plan;
  const source = createNodeCaller(deps.links, from, run);
  const target = createNodeCaller(deps.links, to, run);
  const isSameNode = from === to;
  const process = await observeProcess(spec.id, source, target);
  const savedMemory =
    process !== null && isPausedByDisk(process.status.state) ? planSavedMemory(plan, process, attempt) : undefined;
  const { method, reason } = chooseMigrationMethod(plan, { process, isSameNode });
  if (!isMethodAccepted(method, acceptedDowntime)) throw downtimeError([{ name: spec.name, method, reason }]);
  const blocker = method === 'restart' ? reason : null;
  const live = blocker === null ? process : null;

  const oldVolumes = copies.map((copy) => copy.from);
  const newVolumes = [...copies.map((copy) => copy.to), ...(savedMemory === undefined ? [] : [savedMemory])];
  const bootIso = live?.status.bootIso && (await deps.provideBootIso?.(live.status.bootIso));
  const mark = { attempt, generation: deps.generation, ...(bootIso && { bootIso }) };
  if (!isSameNode)
    await target(migrationCalls.expect, {
      ...fenced,
      spec,
      mark: { ...mark, role: 'target', peer: from, volumes: newVolumes, savedMemory },
    });
  if (blocker !== null) {
    // A guest that has been asked to shut down cannot be stopped from doing so.
    await task.commit();
    run.log(`VM ${spec.name} will be shut down and restarted after the migration: ${blocker}`, 'note');
    run.progress({ percent: null, message: `shutting down the VM because ${blocker}` });
  }
  const sourceMark: MigrationMark = isSameNode
    ? { ...mark, role: 'both', peer: to, volumes: [...oldVolumes, ...newVolumes], savedMemory }
    : { ...mark, role: 'source', peer: to, volumes: oldVolumes };
  const sourceState = await source(migrationCalls.leave, {
    ...fenced,
    mark: sourceMark,
    isLive: live !== null,
    acceptedDowntime,
    waitMs: SHUTDOWN_TIMEOUT_MS,
  });

  const marked = { handover: sourceState, savedMemory };
  if (!sourceState.isRunning) return { ...marked, eventSuffix: '' };
  if (sourceState.process === null)
    return {
      ...marked,
      eventSuffix: ` (offline migration with a restart: ${blocker ?? 'the VM had only just started'})`,
    };
  if (savedMemory !== undefined) return { ...marked, eventSuffix: ' (including its memory and pending disk writes)' };
  if (!sourceState.pausesGuest) return { ...marked, eventSuffix: ' (live migration)' };
  run.log(`VM ${spec.name} is paused while its memory is copied: ${MIGRATION_PAUSE_REASON}`, 'note');
  run.progress({ percent: null, message: `pausing the VM while its memory is copied: ${MIGRATION_PAUSE_REASON}` });
  return { ...marked, eventSuffix: ` (paused while its memory was copied: ${MIGRATION_PAUSE_REASON})` };
};

/**
 * Resolves to null if the VM has no process.
 *
 * @throws AppError `NODE_UNSCHEDULABLE` if the target could not start the VM now.
 */
export const observeProcess = async (
  id: string,
  source: TaskContext['call'],
  target: TaskContext['call'],
): Promise<SourceProcess | null> => {
  const found = (await source(vmCalls.specs, { id })).vms.find(({ spec }) => spec.id === id);
  if (found === undefined || !hasProcess(found.status.state)) return null;
  const hosts = await Promise.all([source(migrationCalls.host, { id }), target(migrationCalls.host, {})]);
  // Without this check, an offline migration would shut down a guest that the target cannot start.
  const problem = hosts[1].networkProblem;
  if (problem !== undefined && hasOverlayNic(found.spec))
    throw new AppError('NODE_UNSCHEDULABLE', {
      message: `the target host cannot run VM ${found.spec.name}: ${problem.message}`,
      hint: problem.hint,
    });
  const { kvmProblem } = hosts[1];
  if (kvmProblem !== undefined && !getVmSettings(found.spec).emulate)
    throw new AppError('NODE_UNSCHEDULABLE', {
      message: `the target host cannot run VM ${found.spec.name}, because KVM is not available: ${kvmProblem}`,
      hint: 'Repair KVM on the host, or migrate the VM to another host.',
    });
  return { status: found.status, hosts };
};

/**
 * Chooses the temporary volume for the memory of a VM that a failed disk write has paused. Such a guest cannot shut
 * down, so its memory must be migrated.
 *
 * @throws AppError `VM_STATE` if that is impossible, or if the disks would stay where they are.
 */
const planSavedMemory = (
  { spec, copies }: MigrationPlan,
  { status, hosts }: SourceProcess,
  attempt: string,
): Volume => {
  const reject = (reason: string, hint: Wording): never => {
    throw new AppError('VM_STATE', {
      message: `VM ${spec.name} is paused (${status.detail}) and cannot be migrated: ${reason}`,
      hint,
    });
  };
  const resume = advice`free up space or repair the pool, and run ${step('resume-vm', spec.name)}`;
  const pool = copies.find(({ disk }) => disk !== null)?.to.pool;
  if (pool === undefined)
    return reject(
      'its disks would stay in the same shared pool',
      advice`Choose another pool with --pool, or ${resume}.`,
    );
  const blocker = findMemoryMigrationBlocker({ ...status, spec, hosts });
  const remedy = status.isRestartNeeded
    ? advice`Revert the pending changes with ${step('edit-vm')}`
    : "Specify the VM's current host with --node and another pool with --pool";
  if (blocker !== null) return reject(blocker, advice`${remedy}, or ${resume}.`);
  return { pool, name: `${getVolumePrefix(spec)}-memory-${attempt}.raw`, format: 'raw' };
};

/** Copies the disks' base images and the ISO images to the target. `bases` has the base of each disk, by slot. */
const provideImages = async (
  deps: VmsDeps,
  { spec, node }: { readonly spec: VmSpec; readonly node: string },
  run: TaskContext['run'],
) => {
  const bases = new Map<number, Volume>();
  for (const { image, volume, slot } of getAllDisks(spec))
    if (image !== null) bases.set(slot, await deps.pools.provideImage({ image, node, pool: volume.pool }, run));
  const images = { iso: spec.iso?.image, secondIso: spec.secondIso?.image };
  return { spec: await withInsertedIsos(deps, { record: { spec, node }, run }, images), bases };
};
