/** Plans, requests and cancels a cluster shutdown. `loop.ts` carries it out. See DESIGN.md. */
import type { StartShutdownInput } from '@quorate/core/api/cluster-shutdown';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { type ClusterShutdown, isShuttingDown, MAX_LISTED_VMS, type ShutdownPlan } from '@quorate/core/hosts/shutdown';
import { isOutdated, type RunningGuest } from '@quorate/core/hosts/shutdown-plan';
import { formatDuration } from '@quorate/core/text/duration';
import { commit, type MutationContext, type Txn } from '../../../platform/store/txn';
import { createShutdownStore, type ShutdownRecord } from '../../resources/definitions/shutdown';
import {
  type Found,
  findBoots,
  LOCK_ID,
  type ShutdownContext,
  type ShutdownDeps,
  type ShutdownServices,
  updateShutdown,
} from './deps';
import { startShutdownLoop } from './loop';

/** Starts the loop, and returns the API. Every function also throws the errors of etcd. */
export const startShutdownService = (context: ShutdownContext, services: ShutdownServices) => {
  const store = createShutdownStore(context);
  /** The ID of the shutdown that this process found at its first read, or null. Undefined before that read. */
  let inheritedId: string | null | undefined;
  const read: typeof store.read = async (signal) => {
    const found = await store.read(signal);
    if (inheritedId === undefined) inheritedId = found.shutdown?.id ?? null;
    return found;
  };
  const isWitness = ({ id }: ShutdownRecord): boolean => id !== inheritedId;
  const deps: ShutdownDeps = { ...context, ...services, store: { ...store, read }, isWitness };
  const wake = startShutdownLoop(deps);
  return {
    /** Returns the current or the last shutdown, or null. */
    get: async (signal: AbortSignal): Promise<{ shutdown: ClusterShutdown | null }> => ({
      shutdown: (await read(signal)).shutdown,
    }),
    plan: (signal: AbortSignal): Promise<ShutdownPlan> => planShutdown(deps, signal),
    /**
     * Starts a shutdown, or returns the one in progress, which an emergency can shorten.
     *
     * @throws AppError `CLONE_SUSPENDED`. Except in an emergency, also `HOST_BUSY` and `HOST_NOT_MANAGED`.
     */
    start: (input: StartShutdownInput, mutation: MutationContext): Promise<ClusterShutdown> =>
      requestShutdown(deps, input, mutation).finally(wake),
    /**
     * Cancels the shutdown with this ID, and starts the stopped VMs again.
     *
     * @throws AppError `NOT_FOUND`, or `CONFLICT` for an emergency and once the hosts are being powered off.
     */
    cancel: (id: string, { signal }: MutationContext): Promise<ClusterShutdown> => cancelShutdown(deps, id, signal),
  };
};
export type ShutdownService = ReturnType<typeof startShutdownService>;

const planHosts = async (deps: ShutdownDeps, signal: AbortSignal): Promise<ShutdownPlan['hosts']> => {
  const hosts = await deps.listHosts(signal);
  const online = hosts.flatMap(({ name, isOnline }) => (isOnline ? [name] : []));
  const errors = new Map((await findBoots(deps, online, signal)).map(({ name, error }) => [name, error]));
  return hosts.map(({ name, member, isOnline }) => ({
    name,
    isReplica: member !== null,
    isOnline,
    problem: errors.get(name) ?? null,
  }));
};

/** A replica that stays on would keep the cluster from shutting down, and from noticing the power-on. */
const listUnmanagedReplicas = (hosts: ShutdownPlan['hosts']): string[] =>
  hosts.flatMap(({ name, isReplica, problem }) =>
    isReplica && problem !== null ? [`Quorate cannot power off replica ${name}: ${problem}`] : [],
  );

const planShutdown = async (deps: ShutdownDeps, signal: AbortSignal): Promise<ShutdownPlan> => {
  const [hosts, running, lock] = await Promise.all([
    planHosts(deps, signal),
    deps.guests.listRunning(signal),
    deps.lock.get(signal),
  ]);
  const orders = [...new Set(running.map(({ startOrder }) => startOrder))].sort((a, b) => b - a);
  const groups = orders.map((startOrder) => {
    const names = running.flatMap((guest) => (guest.startOrder === startOrder ? [guest.name] : [])).sort();
    return { startOrder, count: names.length, vms: names.slice(0, MAX_LISTED_VMS) };
  });
  const busy =
    lock === null || lock.id === LOCK_ID ? [] : [`The ${lock.purpose}, started by ${lock.by}, has not ended`];
  const blockers = [...busy, ...listUnmanagedReplicas(hosts)].map((text) => `${text}.`);
  const warnings = [...hosts.flatMap(warnAboutHost), ...running.flatMap(warnAboutGuest).slice(0, MAX_LISTED_VMS)];
  return { hosts, groups, blockers, warnings };
};

const warnAboutHost = ({ name, isReplica, isOnline, problem }: ShutdownPlan['hosts'][number]): string[] => {
  if (!isOnline) return [`Host ${name} is offline. If it is still running, shut it down yourself.`];
  return problem === null || isReplica ? [] : [`Node ${name} stays on after its guests have stopped: ${problem}.`];
};

const warnAboutGuest = ({ name, state }: RunningGuest): string[] => {
  if (state === 'running' || state === 'starting') return [];
  if (state === 'paused') return [`VM ${name} is paused. It is resumed to shut down, and runs after the power-on.`];
  if (state === 'migrating') return [`VM ${name} is migrating, and shuts down when its migration has ended.`];
  return [`VM ${name} is in the state ${state}. It cannot shut down, and loses its unsaved data.`];
};

const requestShutdown = async (
  deps: ShutdownDeps,
  { timeout: timeoutMs, isEmergency }: StartShutdownInput,
  { actor, idempotency, signal }: MutationContext,
): Promise<ShutdownRecord> => {
  deps.gate.pass(signal);
  const id = idempotency.seed('cluster shutdown').toString('hex', 0, 8);
  const { receipts } = idempotency;
  for (;;) {
    const { shutdown, unchanged } = await deps.store.read(signal);
    // A retry that arrives after a cancellation or after the power-on must not shut the cluster down again.
    const isRepeated = shutdown?.id === id || (await receipts?.find(id, signal)) !== undefined;
    if (shutdown !== null && isRepeated) return shutdown;
    const receipt: Txn = {
      compares: receipts ? [receipts.absent(id)] : [],
      then: receipts ? [receipts.put(id, {})] : [],
    };
    const request = { id, by: actor.name, timeoutMs, isEmergency, receipt };
    const isActive = shutdown !== null && isShuttingDown(shutdown) && !isOutdated(shutdown, deps.clock.now());
    const written = isActive
      ? await joinShutdown(deps, { shutdown, unchanged, request }, signal)
      : await createShutdown(deps, { previous: shutdown, unchanged, request }, signal);
    if (written !== null) return written;
  }
};

type Request = {
  readonly id: string;
  readonly by: string;
  readonly timeoutMs: number;
  readonly isEmergency: boolean;
  readonly receipt: Txn;
};

/** The requests of several hosts' UPS monitors become one shutdown, with the earliest deadline. */
const joinShutdown = async (
  deps: ShutdownDeps,
  { request, ...found }: Found & { readonly request: Request },
  signal: AbortSignal,
) => {
  const { shutdown } = found;
  const { receipt } = request;
  const deadlineMs = deps.clock.now() + request.timeoutMs;
  const isSooner = deadlineMs < Date.parse(shutdown.deadline);
  // An unnecessary write would make the coordinator repeat its round.
  if (!request.isEmergency || shutdown.phase !== 'stopping-vms' || (shutdown.isEmergency && !isSooner))
    return receipt.then.length === 0 || (await commit(deps, receipt, { signal })).ok ? shutdown : null;
  const changes = {
    // Only the coordinator shows that the shutdown is alive.
    updatedAtMs: shutdown.updatedAtMs,
    isEmergency: true,
    ...(isSooner && { deadline: new Date(deadlineMs).toISOString(), currentGroup: null }),
  };
  return updateShutdown(deps, { ...found, changes, also: receipt }, signal);
};

type Creation = Pick<Found, 'unchanged'> & { readonly previous: ShutdownRecord | null; readonly request: Request };

const createShutdown = async (deps: ShutdownDeps, { previous, unchanged, request }: Creation, signal: AbortSignal) => {
  const { id, by, timeoutMs, isEmergency, receipt } = request;
  const [unmanaged] = isEmergency ? [] : listUnmanagedReplicas(await planHosts(deps, signal));
  if (unmanaged !== undefined) throw new AppError('HOST_NOT_MANAGED', { message: unmanaged });
  // The battery does not wait for another operation, so an emergency continues without the lock.
  const lock = await deps.lock
    .planAcquire({ id: LOCK_ID, purpose: 'cluster shutdown', by }, signal)
    .catch((error: unknown) => (isEmergency && isAppError(error, 'HOST_BUSY') ? null : Promise.reject(error)));
  const alive = (await deps.listHosts(signal)).flatMap(({ name, node }) => (node?.isAlive ? [name] : []));
  const nowMs = deps.clock.now();
  const now = new Date(nowMs).toISOString();
  const record: ShutdownRecord = {
    v: 1,
    id,
    generation: deps.generation,
    coordinator: deps.self().name,
    updatedAtMs: nowMs,
    phase: 'stopping-vms',
    phaseSince: now,
    requestedAt: now,
    requestedBy: by,
    isEmergency,
    deadline: new Date(nowMs + timeoutMs).toISOString(),
    currentGroup: null,
    remainingVms: 0,
    forcedVms: [],
    failedVms: [],
    failedHosts: [],
    replicaBoots: [],
    // The power can fail again before every node has returned from the previous shutdown.
    awaitedNodes: [...new Set([...alive, ...(previous?.awaitedNodes ?? [])])],
    outcome: null,
  };
  const detail = `${by} requested ${isEmergency ? 'an emergency' : 'a'} shutdown. The guests have ${formatDuration(timeoutMs)} to stop.`;
  const event = await deps.events.toPut({ type: 'cluster.shutdown-started', subject: id, detail }, signal);
  const compares = [unchanged, ...receipt.compares, ...(lock?.compares ?? [])];
  const then = [event, deps.store.put(record), ...receipt.then, ...(lock?.then ?? [])];
  return (await commit(deps, { compares, then }, { signal })).ok ? record : null;
};

const cancelShutdown = async (deps: ShutdownDeps, id: string, signal: AbortSignal): Promise<ShutdownRecord> => {
  for (;;) {
    const { shutdown, unchanged } = await deps.store.read(signal);
    const hint = 'Run "quorate cluster shutdown --show" to see the latest shutdown.';
    if (shutdown?.id !== id) throw new AppError('NOT_FOUND', { message: `shutdown ${id} is not the latest one`, hint });
    if (shutdown.outcome === 'canceled') return shutdown;
    if (shutdown.phase !== 'stopping-vms')
      throw new AppError('CONFLICT', { message: 'the shutdown can only be canceled while the guests stop', hint });
    if (shutdown.isEmergency)
      throw new AppError('CONFLICT', {
        message: 'an emergency shutdown cannot be canceled, because the UPS turns the power off in any case',
        hint: 'Power the hosts on again after the shutdown.',
      });
    const changes: Partial<ShutdownRecord> = { phase: 'starting-vms', outcome: 'canceled', awaitedNodes: [] };
    const written = await updateShutdown(deps, { shutdown, unchanged, changes }, signal);
    if (written !== null) return written;
  }
};
