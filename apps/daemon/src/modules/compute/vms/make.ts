/** New machines: from an image, empty, as a copy of another, or from a backup. Everything that can be refused is, before anything is written. */
import { randomBytes } from 'node:crypto';
import { TINY_IMAGE } from '@quorate/core/api/images';
import type { RestoreVmBackupInput } from '@quorate/core/api/vm-backups';
import type { CloneVmInput, CreateVmInput, VmTask } from '@quorate/core/api/vms';
import { type Seed, SeedUserSchema, seedCalls } from '@quorate/core/compute/network-calls';
import { volumeCalls } from '@quorate/core/compute/pool-calls';
import type { TaskKindName } from '@quorate/core/compute/task-kinds';
import { ComputeNameSchema, ownVolumesOf, type PoolPlace, type VmSpec, type Volume } from '@quorate/core/compute/vm';
import { vmCalls } from '@quorate/core/compute/vm-calls';
import { AppError } from '@quorate/core/errors/app-error';
import { z } from 'zod';
import { confirm, isConfirmed } from './confirm';
import type { UsableImage, VmsDeps } from './deps';
import { waitForFirstNode } from './own-node';
import { requireQuota } from './quota';
import { orNothing } from './remove';
import type { VmRecord } from './store';
import { type Survey, survey } from './survey';
import {
  type Asking,
  beginTask,
  done,
  findVm,
  requireIdle,
  saveUnder,
  type TaskKind,
  type TaskPlan,
  type TaskWork,
  taskKind,
  type Working,
} from './tasks';
import { requireStopped } from './view';

const MIB = 2 ** 20;
const EMPTY_DISK_BYTES = 1024 * MIB;
const DEFAULT_NICS = [{ network: 'default', forwards: [] }];

/** Throws NOT_FOUND, and IMAGE_INVALID for one of the other kind. */
export const requireImage = async (
  { pools }: VmsDeps,
  { name, kind }: Pick<UsableImage, 'name' | 'kind'>,
  signal: AbortSignal,
): Promise<UsableImage> => {
  const image = await pools.image(name, signal);
  if (image.kind === kind) return image;
  const [is, option] =
    image.kind === 'iso' ? ['an ISO image, not a disk image', 'iso'] : ['a disk image, not an ISO image', 'image'];
  throw new AppError('IMAGE_INVALID', {
    message: `image ${name} is ${is}`,
    hint: `Pass the image with the "${option}" option instead.`,
  });
};

/**
 * Formats the first 16 bytes as a version 4 UUID (RFC 9562, section 5.4). The version digit is always 4 and the variant
 * digit is always 8. The mapping must not change, because a retried request must get the same ID on every replica.
 */
const uuidFromBytes = (bytes: Buffer): string => {
  const hex = bytes.toString('hex', 0, 16);
  return [hex.slice(0, 8), hex.slice(8, 12), `4${hex.slice(13, 16)}`, `8${hex.slice(17, 20)}`, hex.slice(20)].join('-');
};

/** Id and the fields that tell of its making; the same for each repeat of a request. */
const birthOf = ({ clock }: VmsDeps, name: string, { actor, once }: Asking) => {
  const id = uuidFromBytes(once?.seed('machine') ?? randomBytes(16));
  const volume = (pool: PoolPlace, part: string, format: Volume['format']): Volume => ({
    pool,
    name: `${name}-${id.slice(0, 8)}-${part}.${format}`,
    format,
  });
  return {
    volume,
    fields: { id, name, snapshots: [], createdAt: new Date(clock.now()).toISOString(), createdBy: actor.name },
  };
};

const requireFree = (found: VmRecord | null): void => {
  if (found !== null)
    throw new AppError('CONFLICT', {
      message: `VM ${found.value.spec.name} already exists`,
      hint: 'Choose a different name.',
    });
};

const fresh = (spec: VmSpec, node: string, isStarted: boolean): VmRecord => ({
  value: { v: 1, spec, node, wanted: isStarted ? 'running' : 'stopped', task: null },
  modRevision: 0n,
});

/** Throws INVALID_INPUT when `ha` has no shared one. */
const poolFor = ({ pool: name, ha }: CreateVmInput, { pool, pools }: Survey): PoolPlace => {
  const roomOf = ({ nodes }: (typeof pools)[number]) => Math.max(0, ...nodes.map(({ freeBytes }) => freeBytes ?? 0));
  const chosen =
    name !== undefined || !ha
      ? pool(name ?? 'local')
      : pools.filter(({ isShared }) => isShared).sort((a, b) => roomOf(b) - roomOf(a))[0];
  if (chosen !== undefined && (chosen.isShared || !ha)) return chosen.place;
  throw new AppError('INVALID_INPUT', {
    message: `high availability requires a shared storage pool, but ${chosen === undefined ? 'the cluster has none' : `pool ${chosen.place.name} is not shared`}`,
    hint: 'Use a shared pool, or create one with "quorate pool create --shared".',
  });
};

const diskBytesOf = ({ diskBytes }: CreateVmInput, image: UsableImage | null): number => {
  const leastBytes = Math.ceil((image?.virtualBytes ?? 0) / MIB) * MIB;
  if (diskBytes === undefined) return leastBytes || EMPTY_DISK_BYTES;
  if (diskBytes >= leastBytes) return diskBytes;
  throw new AppError('INVALID_INPUT', {
    message: `image ${image?.name} requires a disk of at least ${leastBytes / MIB} MiB`,
    hint: 'Specify a larger disk size, or omit the size to use the default.',
  });
};

/** Without a seed, a cloud image configures no network and does not grow its partition. `tiny` has no operating system. */
const needsSeed = (image: UsableImage | null): boolean => image !== null && image.name !== TINY_IMAGE;

const planCreate = async (deps: VmsDeps, input: CreateVmInput, asking: Asking): Promise<TaskPlan> => {
  const { signal } = asking;
  const {
    name,
    cpus,
    memoryBytes,
    ha,
    startOrder,
    start,
    spread,
    cloudInit = null,
    nics: wishes = DEFAULT_NICS,
  } = input;
  const now = await survey(deps, signal);
  const [image, iso, nics, user] = await Promise.all([
    input.image === undefined ? null : requireImage(deps, { name: input.image, kind: 'disk' }, signal),
    input.iso === undefined ? null : requireImage(deps, { name: input.iso, kind: 'iso' }, signal),
    // Which ports are free is a matter of the node, and decides among them.
    deps.networks.planNics({ wishes, had: [], node: '', others: now.othersThan(name) }, signal),
    cloudInit && deps.networks.seedUserOf(cloudInit),
  ]);
  const pool = poolFor(input, now);
  const pools = [{ name: pool.name, bytes: 0 }];
  const node = await now.place({ name, memoryBytes: start ? memoryBytes : 0, pools, nics, node: input.node, spread });
  const { fields, volume } = birthOf(deps, name, asking);
  const disks = [
    { volume: volume(pool, 'disk0', 'qcow2'), sizeBytes: diskBytesOf(input, image), image: image?.name ?? null },
  ];
  const seed = cloudInit !== null || needsSeed(image) ? volume(pool, 'seed', 'raw') : null;
  const spec = { ...fields, cpus, memoryBytes, disks, iso: null, seed, nics: [...nics], ha, startOrder };
  requireQuota(deps.config, now.look, spec);
  return {
    records: [fresh(spec, node, start)],
    payload: { iso: iso?.name ?? null, user },
    secrets: ['user'],
    turn: now.look.turn,
  };
};

/** On the node and in the pools of the original, which is held still meanwhile. It has addresses of its own, and no forwards: those are taken. */
const planClone = async (deps: VmsDeps, { name, as, start }: CloneVmInput, asking: Asking): Promise<TaskPlan> => {
  const { signal } = asking;
  const now = await survey(deps, signal);
  let original = await findVm(deps, name, signal);
  for (; !isConfirmed(deps, original.value); original = await findVm(deps, name, signal))
    await confirm(deps, original, signal);
  const { spec: from, node } = original.value;
  await requireIdle(deps, original.value, signal);
  await requireStopped(deps, { row: original.value, to: 'clone it' }, signal);
  const pools = from.disks.map(({ volume }) => ({ name: volume.pool.name, bytes: 0 }));
  const wishes = from.nics.map(({ network }) => ({ network: network.name, forwards: [] }));
  const nics = [...(await deps.networks.planNics({ wishes, had: [], node, others: now.othersThan(as) }, signal))];
  await now.place({ name: as, memoryBytes: start ? from.memoryBytes : 0, pools, nics, node });
  const { fields, volume } = birthOf(deps, as, asking);
  const disks = from.disks.map((disk, at) => ({
    ...disk,
    volume: volume(disk.volume.pool, `disk${at}`, disk.volume.format),
  }));
  const spec = { ...from, ...fields, disks, nics, seed: from.seed && volume(from.seed.pool, 'seed', from.seed.format) };
  requireQuota(deps.config, now.look, spec);
  return { records: [fresh(spec, node, start), original], payload: { from: name }, turn: now.look.turn };
};

/** Of a backup alone: the original, its node and its image may be gone. It has addresses of its own, for the original may also be there. */
const planRestore = async (deps: VmsDeps, input: RestoreVmBackupInput, asking: Asking): Promise<TaskPlan> => {
  const { signal } = asking;
  const { id, as: name, start } = input;
  const now = await survey(deps, signal);
  const { cpus, memoryBytes, networks, hasSeed, includesSeed, disks: kept } = await deps.backups.shapeOf(input, signal);
  const wishes = input.nics ?? networks.map((network) => ({ network, forwards: [] }));
  const nics = [...(await deps.networks.planNics({ wishes, had: [], node: '', others: now.othersThan(name) }, signal))];
  const pool = now.pool(input.pool ?? 'local').place;
  const pools = [{ name: pool.name, bytes: kept.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0) }];
  const node = await now.place({ name, memoryBytes: start ? memoryBytes : 0, pools, nics, node: input.node });
  const { fields, volume } = birthOf(deps, name, asking);
  const disks = kept.map(({ virtualBytes }, at) => ({
    volume: volume(pool, `disk${at}`, 'qcow2'),
    sizeBytes: virtualBytes,
    image: null,
  }));
  const seed = hasSeed ? volume(pool, 'seed', includesSeed ? 'qcow2' : 'raw') : null;
  const spec = { ...fields, cpus, memoryBytes, disks, iso: null, seed, nics, ha: false, startOrder: 100 };
  requireQuota(deps.config, now.look, spec);
  return {
    records: [fresh(spec, node, start)],
    payload: { backup: id, ...(input.allowUnauthenticated ? { allowUnauthenticated: true } : {}) },
    turn: now.look.turn,
  };
};

/** `watch`: told of each new machine, to take it out again if its job does not make it. */
export const createMaking = (deps: VmsDeps, watch: (task: VmTask) => void) => {
  const request = async (
    wish: { readonly name: string; readonly kind: TaskKindName },
    plan: () => Promise<TaskPlan>,
    asking: Asking,
  ): Promise<VmTask> => {
    const planned = (found: VmRecord | null) => {
      requireFree(found);
      return plan();
    };
    await waitForFirstNode(deps, asking.signal);
    const task = await beginTask(deps, { ...wish, plan: planned }, asking);
    watch(task);
    return task;
  };
  return {
    /** Throws CONFLICT, NOT_FOUND, IMAGE_INVALID, QUOTA_EXCEEDED, and as `placeVm` does. */
    create: (input: CreateVmInput, asking: Asking) =>
      request({ name: input.name, kind: 'vm.create' }, () => planCreate(deps, input, asking), asking),
    /** Throws as `create` does. */
    restore: (input: RestoreVmBackupInput, asking: Asking) =>
      request({ name: input.as, kind: 'vm.restore' }, () => planRestore(deps, input, asking), asking),
    /** Throws the same, VM_BUSY and VM_STATE. */
    clone: (input: CloneVmInput, asking: Asking) =>
      request({ name: input.as, kind: 'vm.clone' }, () => planClone(deps, input, asking), asking),
  };
};

const writeSeed = async (
  { row: { spec }, call }: Working,
  { instanceId, cloudInit }: Pick<Seed, 'cloudInit' | 'instanceId'>,
): Promise<void> => {
  if (spec.seed !== null)
    await call(seedCalls.write, { volume: spec.seed, instanceId, hostname: spec.name, cloudInit, nics: spec.nics });
};

/** Gives the seed of a copy its own identity. A node of 0.3.2 rejects this, instead of booting with the original's. */
const adoptSeed = async ({ row: { spec }, call }: Working): Promise<void> => {
  if (spec.seed !== null) await call(seedCalls.update, spec);
};

/** From here on its node knows it, and it stays whatever becomes of the job. */
const bringToLife = async (deps: VmsDeps, { row, run, fenced, call }: Working, spec: VmSpec) => {
  if (spec.ha) await saveUnder(deps, { name: spec.name, run }, (now) => ({ ...now, isMade: true }));
  await call(row.wanted === 'running' ? vmCalls.start : vmCalls.define, { ...fenced, spec });
  deps.events.record({
    type: 'vm.created',
    subject: spec.name,
    detail: `VM ${spec.name} was created${row.wanted === 'running' ? ' and started' : ''} on node ${row.node}`,
  });
};

const makingKind = <Shape extends z.ZodRawShape>(deps: VmsDeps, { work, ...kind }: TaskWork<Shape, void>): TaskKind =>
  taskKind(deps, { ...kind, work: (payload, at) => orNothing(deps, at, () => work(payload, at)) });

/** `watch`: as for `createMaking`. */
export const makingKinds = (deps: VmsDeps, watch: (task: VmTask) => void): readonly TaskKind[] => [
  makingKind(deps, {
    kind: 'vm.create',
    shape: { iso: z.string().nullable(), user: SeedUserSchema.nullable() },
    work: async ({ iso, user }, at) => {
      const { row, run, call } = at;
      // The replica that accepted the request may have died, so this replica also watches for a failure of the job.
      watch({ name: row.spec.name, node: row.node, jobId: run.id });
      const provideImage = (image: string, { pool }: Volume) =>
        deps.pools.provideImage({ image, node: row.node, pool }, run);
      let { spec } = row;
      for (const { volume, sizeBytes, image } of spec.disks) {
        const base = image === null ? null : await provideImage(image, volume);
        await call(volumeCalls.create, { volume, sizeBytes, base });
        if (iso === null || spec.iso !== null) continue;
        spec = { ...spec, iso: { image: iso, volume: await provideImage(iso, volume) } };
        await saveUnder(deps, { name: spec.name, run }, (now) => ({ ...now, spec }));
      }
      await writeSeed(at, { instanceId: spec.id, cloudInit: user });
      await bringToLife(deps, at, spec);
    },
  }),
  makingKind(deps, {
    kind: 'vm.restore',
    shape: { backup: z.string(), allowUnauthenticated: z.boolean().optional() },
    work: async ({ backup: id, allowUnauthenticated }, at) => {
      const { node, spec } = at.row;
      const original = await deps.backups.shapeOf({ id, allowUnauthenticated }, at.run.signal);
      // For a backup without the seed, the original's seed is reconstructed, but its user is unknown.
      if (!original.includesSeed) await writeSeed(at, { instanceId: original.id, cloudInit: null });
      await deps.backups.fill({ id, allowUnauthenticated, node, volumes: ownVolumesOf(spec) }, at.run);
      await adoptSeed(at);
      await bringToLife(deps, at, spec);
    },
  }),
  makingKind(deps, {
    kind: 'vm.clone',
    shape: { from: ComputeNameSchema },
    work: async ({ from }, at) => {
      const { row, run, call } = at;
      const { value: original } = await findVm(deps, from, run.signal);
      if (original.task?.jobId !== run.id)
        throw new AppError('CONFLICT', { message: `VM ${from} was modified after the clone was requested` });
      if (original.spec.seed !== null && row.spec.seed !== null)
        await call(volumeCalls.copy, { from: original.spec.seed, to: row.spec.seed });
      await adoptSeed(at);
      for (const [index, { volume: to }] of row.spec.disks.entries()) {
        const volume = original.spec.disks[index]?.volume;
        if (volume !== undefined) await call(volumeCalls.copy, { from: volume, to }, `disk${index}`);
      }
      await bringToLife(deps, at, row.spec);
      await saveUnder(deps, { name: from, run }, done);
    },
  }),
];
