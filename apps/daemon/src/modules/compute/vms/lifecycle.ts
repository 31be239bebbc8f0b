/** What is done to a machine that is there: each a request that records a task, and the kind of job that does it. */
import type {
  DeleteVmInput,
  EditVmInput,
  GrowVmInput,
  RebootVmInput,
  StopVmInput,
  VmSnapshotInput,
  VmTask,
} from '@quorate/core/api/vms';
import { hasTaskTrait, type TaskKindName } from '@quorate/core/compute/task-kinds';
import { ComputeNameSchema, nicAddressesOf, type VmSpec } from '@quorate/core/compute/vm';
import { vmCalls } from '@quorate/core/compute/vm-calls';
import { AppError } from '@quorate/core/errors/app-error';
import { formatBytes } from '@quorate/core/text/format';
import { z } from 'zod';
import { wantedBy } from './confirm';
import type { VmsDeps } from './deps';
import { hasLostItsNode, planElsewhere } from './failover';
import { requireImage } from './make';
import { requireQuota } from './quota';
import { requireRebootable } from './reboot';
import { remove, requireNowhereElse } from './remove';
import type { VmRecord, VmRow } from './store';
import { needsOf, survey } from './survey';
import {
  type Asking,
  beginTask,
  requireIdle,
  type TaskKind,
  type TaskPlan,
  taskKind,
  throwVmNotFound,
  type Working,
} from './tasks';
import { requireStopped } from './view';

const BUTTON_MS = 120_000;
const SNAPSHOTS_MAX = 32;

type Named = { readonly name: string };
type Plan = Omit<TaskPlan, 'records'> & { readonly row?: VmRow };

export const createLifecycle = (deps: VmsDeps) => {
  /** A request about a machine that no other job works on. */
  const request =
    <Input extends Named>(
      kind: TaskKindName,
      plan: (row: VmRow, input: Input, signal: AbortSignal) => Promise<Plan> | Plan = () => ({}),
    ) =>
    (input: Input, asking: Asking): Promise<VmTask> => {
      const planned = async (found: VmRecord | null): Promise<TaskPlan> => {
        const { value, modRevision } = found ?? throwVmNotFound(input.name);
        const isForced = 'force' in input && input.force === true;
        if (!(isForced && hasTaskTrait(value.task?.kind, 'interruptible')))
          await requireIdle(deps, value, asking.signal);
        const { row = value, ...rest } = await plan(value, input, asking.signal);
        return { ...rest, records: [{ value: row, modRevision }] };
      };
      return beginTask(deps, { name: input.name, kind, plan: planned }, asking);
    };

  return {
    start: request('vm.start', async (row, _input: Named, signal) => {
      const wanted: VmRow = {
        ...row,
        wanted: 'running',
        ...(row.spec.ha ? { restartsMs: [], isStranded: false } : {}),
      };
      if (await hasLostItsNode(deps, row, signal))
        return planElsewhere(deps, { row: wanted, memoryBytes: row.spec.memoryBytes }, signal);
      const { look, place } = await survey(deps, signal);
      await place({ ...needsOf(row.spec), node: row.node });
      return { row: wanted, turn: look.turn };
    }),
    stop: request('vm.stop', (row, { wait, force }: StopVmInput) => ({
      // Until the guest obeys it runs, and takes its memory.
      row: force ? { ...row, wanted: 'stopped' } : row,
      payload: { waitMs: wait ?? (force ? 0 : BUTTON_MS), isForced: force },
    })),
    reboot: request('vm.reboot', async (row, { wait = BUTTON_MS }: RebootVmInput, signal) => {
      await requireRebootable(deps, row, signal);
      return { row: { ...row, wanted: 'running' }, payload: { waitMs: wait } };
    }),
    reset: request<Named>('vm.reset'),
    pause: request<Named>('vm.pause'),
    resume: request<Named>('vm.resume'),
    edit: request('vm.edit', (row, input: EditVmInput, signal) => planEdit(deps, { row, input }, signal)),
    grow: request('vm.grow', async ({ spec }, { disk, sizeBytes }: GrowVmInput, signal) => {
      const hasBytes = spec.disks[disk]?.sizeBytes;
      if (hasBytes === undefined)
        throw new AppError('NOT_FOUND', {
          message: `VM ${spec.name} has no disk ${disk}`,
          hint: 'Disks are numbered from 0.',
        });
      if (sizeBytes <= hasBytes)
        throw new AppError('INVALID_INPUT', {
          message: `the new size must be larger than the current disk size of ${formatBytes(hasBytes)}`,
          hint: 'Specify a larger size. Disks cannot be shrunk.',
        });
      requireQuota(deps.config, await deps.store.look(signal), grown(spec, { disk, sizeBytes }));
      return { payload: { disk, sizeBytes } };
    }),
    snapshot: request('vm.snapshot', ({ spec }, { snapshot }: VmSnapshotInput) => {
      if (spec.snapshots.some(({ name }) => name === snapshot))
        throw new AppError('CONFLICT', {
          message: `VM ${spec.name} already has a snapshot named ${snapshot}`,
          hint: 'Choose a different name, or delete the existing snapshot.',
        });
      if (spec.snapshots.length >= SNAPSHOTS_MAX)
        throw new AppError('QUOTA_EXCEEDED', {
          message: `a VM can have at most ${SNAPSHOTS_MAX} snapshots`,
          hint: 'Delete a snapshot with "quorate vm snapshot delete".',
        });
      return { payload: { snapshot } };
    }),
    revert: request('vm.revert', async (row, { snapshot }: VmSnapshotInput, signal) => {
      const { hasMemory } = snapshotOf(row.spec, snapshot);
      if (hasMemory && row.wanted === 'stopped')
        await (await survey(deps, signal)).place({ ...needsOf(row.spec), node: row.node });
      return { payload: { snapshot, hasMemory } };
    }),
    deleteSnapshot: request('vm.delete-snapshot', ({ spec }, { snapshot }: VmSnapshotInput) => ({
      payload: { snapshot: snapshotOf(spec, snapshot).name },
    })),
    remove: request('vm.delete', async (found, { name, confirm }: DeleteVmInput, signal) => {
      if (confirm !== name)
        throw new AppError('CONFIRMATION_REQUIRED', {
          message: `deleting VM ${name} destroys its disks and snapshots, and requires confirmation`,
          hint: `Send the request again with confirm=${name}.`,
        });
      const row: VmRow = { ...found, wanted: 'stopped' };
      return (await hasLostItsNode(deps, row, signal)) ? planElsewhere(deps, { row, memoryBytes: 0 }, signal) : { row };
    }),
  };
};

const snapshotOf = ({ name, snapshots }: VmSpec, wanted: string) => {
  const found = snapshots.find((snapshot) => snapshot.name === wanted);
  if (found !== undefined) return found;
  throw new AppError('NOT_FOUND', {
    message: `VM ${name} has no snapshot named ${wanted}`,
    hint: `Run "quorate vm snapshot list ${name}" to list the VM's snapshots.`,
  });
};

const grown = (spec: VmSpec, { disk, sizeBytes }: Omit<GrowVmInput, 'name'>): VmSpec => ({
  ...spec,
  disks: spec.disks.map((one, at) => (at === disk ? { ...one, sizeBytes } : one)),
});

/** Recorded at once, so that nobody else is given its addresses; the job tells the node. */
const planEdit = async (
  deps: VmsDeps,
  { row, input }: { readonly row: VmRow; readonly input: EditVmInput },
  signal: AbortSignal,
): Promise<Plan> => {
  const { node, spec: had } = row;
  const { cpus = had.cpus, memoryBytes = had.memoryBytes, ha = had.ha, startOrder = had.startOrder } = input;
  const { look, othersThan, place, pool } = await survey(deps, signal);
  if (ha !== had.ha) await requireStopped(deps, { row, to: 'change its high availability setting' }, signal);
  const alone = had.disks.find(({ volume }) => !pool(volume.pool.name).isShared);
  if (ha && alone !== undefined)
    throw new AppError('INVALID_INPUT', {
      message: `high availability requires a shared storage pool, but VM ${had.name} has a disk in pool ${alone.volume.pool.name}, which is not shared`,
      hint: `Migrate the VM to a shared pool first: "quorate vm migrate ${had.name} --pool POOL".`,
    });
  if (typeof input.iso === 'string') await requireImage(deps, { name: input.iso, kind: 'iso' }, signal);
  const others = othersThan(had.name);
  const nics =
    input.nics === undefined
      ? had.nics
      : [...(await deps.networks.planNics({ wishes: input.nics, had: had.nics, node, others }, signal))];
  // Memory snapshots of 0.3.2 do not record their NICs. A revert must know whether this edit changed them.
  const snapshots = had.snapshots.map((one) =>
    one.hasMemory ? { ...one, nics: one.nics ?? nicAddressesOf(had.nics) } : one,
  );
  const spec = { ...had, cpus, memoryBytes, ha, startOrder, nics, snapshots, iso: input.iso === null ? null : had.iso };
  requireQuota(deps.config, look, spec);
  if (row.wanted === 'running' && memoryBytes > had.memoryBytes) await place({ ...needsOf(spec), node });
  return { row: { ...row, spec }, payload: { iso: input.iso ?? null }, turn: look.turn };
};

export const lifecycleKinds = (deps: VmsDeps): readonly TaskKind[] => {
  const tell = (type: 'vm.started' | 'vm.stopped', { spec, node }: VmRow, how = '') =>
    deps.events.record({
      type,
      subject: spec.name,
      detail: `VM ${spec.name} ${type === 'vm.started' ? 'started' : 'stopped'} on node ${node}${how}`,
    });
  const plain = (kind: TaskKindName, call: typeof vmCalls.reset) =>
    taskKind(deps, { kind, shape: {}, work: async (_, at) => void (await at.call(call, at.fenced)) });
  const snapshot = ComputeNameSchema;
  return [
    taskKind(deps, {
      kind: 'vm.start',
      shape: {},
      work: async (_, at) => {
        await requireNowhereElse(deps, at);
        await at.call(vmCalls.start, { ...at.fenced, spec: at.row.spec });
        return void tell('vm.started', at.row);
      },
    }),
    taskKind(deps, {
      kind: 'vm.stop',
      shape: { waitMs: z.number(), isForced: z.boolean() },
      work: async (how, at) => {
        if (how.waitMs > 0) at.run.progress({ percent: null, words: 'waiting for the guest to shut down' });
        // The guard of a lost node has ended it when its claim is over.
        if (await hasLostItsNode(deps, at.row, at.run.signal))
          await deps.claims.requireUnclaimed(at.row, { but: null, signal: at.run.signal });
        else await at.call(vmCalls.stop, { ...at.fenced, ...how });
        tell('vm.stopped', at.row, how.isForced ? ' (forced power-off)' : '');
        return (row) => ({ ...row, wanted: 'stopped' });
      },
    }),
    plain('vm.reset', vmCalls.reset),
    plain('vm.pause', vmCalls.pause),
    plain('vm.resume', vmCalls.resume),
    taskKind(deps, {
      kind: 'vm.edit',
      shape: { iso: z.string().nullable() },
      work: async ({ iso: image }, at) => {
        const { spec, node } = at.row;
        const pool = spec.disks[0]?.volume.pool;
        if (image === null || pool === undefined) return defined(at, spec);
        return defined(at, {
          ...spec,
          iso: { image, volume: await deps.pools.provideImage({ image, node, pool }, at.run) },
        });
      },
    }),
    taskKind(deps, {
      kind: 'vm.grow',
      shape: { disk: z.number(), sizeBytes: z.number() },
      work: async (wish, at) => {
        await at.call(vmCalls.grow, { ...at.fenced, ...wish });
        return defined(at, grown(at.row.spec, wish));
      },
    }),
    taskKind(deps, {
      kind: 'vm.snapshot',
      shape: { snapshot },
      work: async ({ snapshot: name }, at) => {
        const taken = await at.call(vmCalls.snapshot, { ...at.fenced, name }, 'snapshot');
        return defined(at, { ...at.row.spec, snapshots: [...at.row.spec.snapshots, taken] });
      },
    }),
    taskKind(deps, {
      kind: 'vm.revert',
      shape: { snapshot, hasMemory: z.boolean() },
      work: async ({ snapshot: name, hasMemory }, at) => {
        await requireNowhereElse(deps, at);
        // An edit whose job was cancelled has not reached the node: with ha it would run without a claim.
        await defined(at, at.row.spec);
        const status = await at.call(vmCalls.revert, { ...at.fenced, name, hasMemory }, 'revert');
        return (row) => ({ ...row, wanted: wantedBy(status) });
      },
    }),
    taskKind(deps, {
      kind: 'vm.delete-snapshot',
      shape: { snapshot },
      work: async ({ snapshot: name }, at) => {
        await at.call(vmCalls.deleteSnapshot, { ...at.fenced, name }, 'delete');
        return defined(at, { ...at.row.spec, snapshots: at.row.spec.snapshots.filter((one) => one.name !== name) });
      },
    }),
    taskKind(deps, { kind: 'vm.delete', shape: {}, work: (_, at) => remove(deps, at) }),
  ];
};

/** The node first: what it keeps is never older than the record. */
const defined = async (at: Working, spec: VmSpec) => {
  await at.call(vmCalls.define, { ...at.fenced, spec });
  return (row: VmRow): VmRow => ({ ...row, spec });
};
