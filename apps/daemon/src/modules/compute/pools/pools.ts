/** What people do with pools, and what placement is told of them. */
import {
  type CreatePoolInput,
  type DeletePoolInput,
  type EditPoolInput,
  type GetPoolOutput,
  type ListPoolsOutput,
  LOCAL_POOL,
  type Pool,
  type PoolTask,
} from '@quorate/core/api/pools';
import { poolCalls } from '@quorate/core/compute/pool-calls';
import { ownVolumesOf, type PoolPlace } from '@quorate/core/compute/vm';
import { AppError, toAppError } from '@quorate/core/errors/app-error';
import { withTimeout } from '@quorate/kit/abort';
import { type AuditedChange, commit } from '../../../platform/store/txn';
import { MACHINES_RETRY, machinesJob } from '../vm-job';
import type { VmRecord } from '../vms/store';
import { findPool, type KnownPool, knownPools, type PoolsDeps, some, unknownPool } from './deps';
import { lookIntoPool } from './scan';
import { type PoolRow, type ScanRow, scanIdOf } from './store';
import { provePool, unmark } from './trial';

type OnNode = Pool['nodes'][number];

const POOLS_MAX = 64;
const LIST_MS = 5_000;
/** What was heard is asked anew after this, beside the answer. */
const HEARD_MS = 10_000;
/** Nobody is refused for a figure below this that may be old. */
const LOW_BYTES = 2 ** 30;

export const createPools = (deps: PoolsDeps) => {
  const { clock, links, store } = deps;
  const heard = new Map<string, { readonly freeBytes: number | null; readonly atMs: number }>();
  const askSpace = async (pool: PoolPlace, node: string, signal: AbortSignal): Promise<OnNode> => {
    const now = await links
      .call({ node, call: poolCalls.space }, { pool }, { signal: withTimeout(signal, links.statusTimeoutMs(node)) })
      .then(
        (space): OnNode => ({ node, state: 'ready', problem: null, ...space }),
        (thrown: unknown): OnNode => {
          const { code, message } = toAppError(thrown);
          const [state, problem] =
            code === 'POOL_UNUSABLE'
              ? (['unusable', message] as const)
              : (['unknown', 'the node is not responding'] as const);
          return { node, state, problem, freeBytes: null, totalBytes: null, volumes: null };
        },
      );
    heard.set(`${pool.name} ${node}`, { freeBytes: now.freeBytes, atMs: clock.monotonic() });
    return now;
  };
  const freeBytesOf = async (pool: PoolPlace, node: string, signal: AbortSignal): Promise<number | null> => {
    const last = heard.get(`${pool.name} ${node}`);
    if (last === undefined || (last.freeBytes ?? LOW_BYTES) < LOW_BYTES)
      return (await askSpace(pool, node, signal)).freeBytes;
    if (clock.monotonic() - last.atMs > HEARD_MS) void askSpace(pool, node, deps.signal);
    return last.freeBytes;
  };
  const describe = async (pools: readonly KnownPool[], signal: AbortSignal): Promise<Pool[]> => {
    const [{ vms }, scans] = await Promise.all([deps.vms.look(signal), store.scans.all(signal)]);
    return Promise.all(
      pools.map(async ({ place, nodes, isShared, locksHold, createdAt, createdBy }) => ({
        ...place,
        ...{ isShared, supportsLocks: locksHold, createdAt, createdBy },
        nodes: await Promise.all(nodes.map((node) => askSpace(place, node, signal))),
        vms: usersOf(place.name, vms).map(({ value }) => value.spec.name),
        lastScan: summaryOf(scans.flatMap(({ value }) => (value.pool === place.name ? [value] : []))),
      })),
    );
  };
  const show = async (name: string, signal: AbortSignal): Promise<Pool> =>
    (await describe([await findPool(deps, name, signal)], signal))[0] ?? Promise.reject(unknownPool(name));
  return {
    /** For placement: free bytes as last heard. A node is asked only when it never was, or had little. */
    usable: async (signal: AbortSignal) =>
      Promise.all(
        (await knownPools(deps, signal)).map(async ({ place, isShared, locksHold, nodes }) => ({
          ...{ place, isShared, locksHold },
          nodes: await Promise.all(
            nodes.map(async (node) => ({ node, freeBytes: await freeBytesOf(place, node, signal) })),
          ),
        })),
      ),
    list: async (signal: AbortSignal): Promise<ListPoolsOutput> => ({
      pools: await describe(await knownPools(deps, signal), signal),
    }),
    /** With what lies in it now. Throws NOT_FOUND. */
    get: async (name: string, signal: AbortSignal): Promise<GetPoolOutput> => {
      const known = await findPool(deps, name, signal);
      const [pool, looks] = await Promise.all([
        show(name, signal),
        lookIntoPool(deps, { pool: known, withinMs: LIST_MS }, signal),
      ]);
      return {
        pool,
        volumes: looks.flatMap(({ volumes }) => volumes),
        isComplete: looks.every(({ isComplete }) => isComplete),
      };
    },
    /** Throws CONFLICT, NOT_FOUND, QUOTA_EXCEEDED, and as the trial does. */
    create: (input: CreatePoolInput, change: AuditedChange): Promise<Pool> =>
      create(deps, input, change).then(() => show(input.name, change.signal)),
    /** Throws the same, and IN_USE. */
    edit: (input: EditPoolInput, change: AuditedChange): Promise<Pool> =>
      edit(deps, input, change).then(() => show(input.name, change.signal)),
    /** Throws NOT_FOUND, CONFIRMATION_REQUIRED, IN_USE. */
    remove: (input: DeletePoolInput, change: AuditedChange): Promise<{ name: string }> => remove(deps, input, change),
    /** Throws NOT_FOUND. */
    scan: async (name: string, { actor, audit, once, signal }: AuditedChange): Promise<PoolTask> => {
      await findPool(deps, name, signal);
      audit.change({ target: name });
      const asking = { by: actor.name, idempotencyKey: once.seed('scan').toString('hex'), signal };
      return {
        name,
        jobId: (
          await deps.queue.maker.enqueue(
            { ...machinesJob('storage-pool.scan', { pool: name }), retry: MACHINES_RETRY },
            asking,
          )
        ).job.id,
      };
    },
  };
};

const usersOf = (pool: string, vms: readonly VmRecord[]): readonly VmRecord[] =>
  vms.filter(({ value: { spec } }) =>
    [...ownVolumesOf(spec), spec.iso?.volume].some((volume) => volume?.pool.name === pool),
  );

const summaryOf = (scans: readonly ScanRow[]): Pool['lastScan'] => {
  const at = scans.map((one) => one.at).sort()[scans.length - 1];
  return at === undefined
    ? null
    : {
        at,
        appeared: scans.flatMap(({ appeared }) => appeared).length,
        missing: scans.flatMap(({ missing }) => missing).length,
      };
};

/** Before anything is asked of these nodes. */
const requireNodes = async (deps: PoolsDeps, nodes: readonly string[], signal: AbortSignal): Promise<void> => {
  const all = await deps.nodes(deps.gate.pass(signal));
  const stranger = nodes.find((node) => !all.some(({ name }) => name === node));
  if (stranger !== undefined)
    throw new AppError('NOT_FOUND', {
      message: `node ${stranger} does not exist`,
      hint: 'Run "quorate node list" to list the nodes.',
    });
};

const inWords = ({ place, nodes, isShared, locksHold }: PoolRow): string =>
  `${isShared ? 'Shared directory' : 'Directory'} ${place.path} on ${nodes.join(', ')}${locksHold === null ? '' : `; file locks ${locksHold ? 'work' : 'do not work'} across nodes`}`;

const create = async (
  deps: PoolsDeps,
  { name, path, nodes, shared: isShared }: CreatePoolInput,
  { actor, audit, once, signal }: AuditedChange,
) => {
  const { store } = deps;
  const taken = new AppError('CONFLICT', {
    message: `storage pool ${name} already exists`,
    hint: 'Choose a different name.',
  });
  await requireNodes(deps, nodes, signal);
  const others = await knownPools(deps, signal);
  const same = others.find(({ place }) => place.name === name);
  audit.change({ target: name });
  if (same?.place.path === path && once.isRepeat) return;
  if (same !== undefined) throw taken;
  if (others.length > POOLS_MAX)
    throw new AppError('QUOTA_EXCEEDED', {
      message: `the limit of ${POOLS_MAX} storage pools has been reached`,
      hint: 'Delete a pool with "quorate pool delete NAME".',
    });
  const place = { name, type: 'dir', path } as const;
  const record = async (locksHold: boolean | null): Promise<void> => {
    const row: PoolRow = {
      v: 1,
      place,
      nodes,
      isShared,
      locksHold,
      createdAt: new Date(deps.clock.now()).toISOString(),
      createdBy: actor.name,
    };
    if (
      !(
        await commit(
          deps,
          { compares: [store.pools.unchanged(name, 0n)], then: [store.pools.put(name, row)] },
          { signal },
        )
      ).ok
    )
      throw taken;
    audit.change({ after: row });
    deps.events.record({ type: 'pool.created', subject: name, detail: inWords(row) });
  };
  await provePool(deps, { place, nodes, isShared, record }, signal);
};

const findOwn = async ({ store }: PoolsDeps, name: string, signal: AbortSignal) => {
  if (name === LOCAL_POOL)
    throw new AppError('INVALID_INPUT', {
      message: `storage pool ${name} is built into every node and cannot be changed or deleted`,
    });
  return store.pools.get(name, signal);
};

/** Nothing that the cluster knows of may lie in it on these nodes; null: on any. Resolves to what makes that hold for a transaction. */
const requireUnused = async (
  deps: PoolsDeps,
  { name, nodes }: { readonly name: string; readonly nodes: readonly string[] | null },
  signal: AbortSignal,
) => {
  const { vms, turn } = await deps.vms.look(signal);
  const users = usersOf(name, vms).flatMap(({ value: { node, spec } }) =>
    nodes?.includes(node) === false ? [] : [spec.name],
  );
  if (users.length > 0)
    throw new AppError('IN_USE', {
      message: `storage pool ${name} contains the disks of ${some(users)}`,
      data: { vms: users },
    });
  const kept = (await deps.backups.all(signal)).flatMap(({ value: { place, vm } }) =>
    place.kind === 'node' && place.pool.name === name && nodes?.includes(place.node) !== false ? [vm.name] : [],
  );
  if (kept.length > 0)
    throw new AppError('IN_USE', { message: `storage pool ${name} contains backups of ${some([...new Set(kept)])}` });
  return turn;
};

const edit = async (
  deps: PoolsDeps,
  { name, nodes }: EditPoolInput,
  { audit, signal }: AuditedChange,
): Promise<void> => {
  const { store } = deps;
  const found = await findOwn(deps, name, signal);
  if (found === null) throw unknownPool(name);
  const { value: before, modRevision } = found;
  const left = before.nodes.filter((node) => !nodes.includes(node));
  await requireNodes(deps, nodes, signal);
  await requireUnused(deps, { name, nodes: left }, signal);
  // Where the mount is away the directory must not be marked anew; nor may a shared pool become another directory.
  const staying = before.nodes.filter((node) => nodes.includes(node));
  if (before.isShared && staying.length === 0)
    throw new AppError('INVALID_INPUT', {
      message: `at least one of the pool's current nodes (${some(before.nodes)}) must remain, so that Quorate can verify that new nodes see the same directory`,
    });
  for (const node of staying)
    await deps.links.call(
      { node, call: poolCalls.space },
      { pool: before.place },
      { signal: withTimeout(signal, LIST_MS) },
    );
  const record = async (locksHold: boolean | null): Promise<void> => {
    const row = { ...before, nodes, locksHold };
    const turn = await requireUnused(deps, { name, nodes: left }, signal);
    const scans = left.map((node) => store.scans.remove(scanIdOf({ pool: name, node })));
    const txn = {
      compares: [store.pools.unchanged(name, modRevision), ...turn.compares],
      then: [...turn.then, store.pools.put(name, row), ...scans],
    };
    if (!(await commit(deps, txn, { signal })).ok)
      throw new AppError('STALE_EDIT', { message: `storage pool ${name} or a VM was modified concurrently` });
    audit.change({ target: name, before, after: row });
    deps.events.record({ type: 'pool.changed', subject: name, detail: inWords(row) });
  };
  await provePool(deps, { ...before, nodes, record }, signal);
  if (!before.isShared) await unmark(deps, { pool: before.place, nodes: left });
};

const remove = async (
  deps: PoolsDeps,
  { name, confirm }: DeletePoolInput,
  { audit, once, signal }: AuditedChange,
): Promise<{ name: string }> => {
  const { store } = deps;
  for (;;) {
    const found = await findOwn(deps, name, signal);
    if (found === null && once.isRepeat) return { name };
    if (found === null) throw unknownPool(name);
    const { place, nodes } = found.value;
    const turn = await requireUnused(deps, { name, nodes: null }, signal);
    if (confirm !== name)
      throw new AppError('CONFIRMATION_REQUIRED', {
        message: `to delete storage pool ${name}, enter the pool name as confirmation`,
      });
    audit.change({ target: name, before: found.value });
    const scans = [null, ...nodes].map((node) => store.scans.remove(scanIdOf({ pool: name, node })));
    const txn = {
      compares: [store.pools.unchanged(name, found.modRevision), ...turn.compares],
      then: [...turn.then, store.pools.remove(name), ...scans],
    };
    if (!(await commit(deps, txn, { signal })).ok) continue;
    deps.events.record({
      type: 'pool.deleted',
      subject: name,
      detail: `The directory ${place.path} and its contents were not deleted`,
    });
    // A copy of a cluster forgets the pool; the original still uses it.
    if (deps.gate.isOpen()) await unmark(deps, { pool: place, nodes });
    return { name };
  }
};
