/** Plans and requests a cluster shutdown. `definition.ts` carries it out. See DESIGN.md. */
import type { StartShutdownInput } from '@quorate/core/api/cluster-shutdown';
import { isTaskOpen, type Task } from '@quorate/core/api/tasks';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { isShuttingDown, MAX_LISTED_VMS, type ShutdownPlan } from '@quorate/core/hosts/shutdown';
import { isOutdated, type RunningGuest } from '@quorate/core/hosts/shutdown-plan';
import type { Contender } from '@quorate/core/tasks/exclusion';
import type { Operation } from '../../../platform/operations/definition';
import type { OperationKind } from '../../../platform/operations/service';
import { getOperationId } from '../../../platform/operations/start';
import { RETRY, retryOnConflict } from '../../../platform/store/retry-on-conflict';
import { commit, type MutationContext, type Txn } from '../../../platform/store/txn';
import { SHUTDOWN_KIND, type ShutdownData, toShutdown } from '../../resources/definitions/shutdown';
import { defineShutdown } from './definition';
import { findBoots, type ShutdownContext, type ShutdownDeps, type ShutdownServices } from './deps';

type Deps = ShutdownDeps & {
  readonly shutdowns: OperationKind<ShutdownData>;
  readonly observe: (id: string | null) => void;
};

const CONTENDER: Contender = { group: 'shutdown', subject: null };

/** Registers the operation, and returns the API. Every function also throws the errors of etcd. */
export const startShutdownService = (context: ShutdownContext, services: ShutdownServices) => {
  /** The ID of the shutdown that this process found at its first read, or null. Undefined before that read. */
  let inheritedId: string | null | undefined;
  const observe = (id: string | null): void => {
    if (inheritedId === undefined) inheritedId = id;
  };
  const base: ShutdownDeps = {
    ...context,
    ...services,
    isWitness: ({ id }) => inheritedId !== undefined && id !== inheritedId,
  };
  const deps: Deps = { ...base, observe, shutdowns: context.operations.register(defineShutdown(base, observe)) };
  return {
    plan: (signal: AbortSignal): Promise<ShutdownPlan> => planShutdown(deps, signal),
    /**
     * Starts a shutdown, or returns the one in progress, which an emergency can shorten.
     *
     * @throws AppError `CLONE_SUSPENDED`. Except in an emergency, also `OPERATION_IN_PROGRESS` and `HOST_NOT_MANAGED`.
     */
    start: async (input: StartShutdownInput, mutation: MutationContext): Promise<Task> =>
      deps.shutdowns.toTask(await requestShutdown(deps, input, mutation)),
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
    isReplica && problem !== null ? [`Quorate cannot power off host ${name}: ${problem}`] : [],
  );

const planShutdown = async (deps: ShutdownDeps, signal: AbortSignal): Promise<ShutdownPlan> => {
  const [hosts, running, conflict] = await Promise.all([
    planHosts(deps, signal),
    deps.guests.listRunning(signal),
    deps.operations.findConflict(CONTENDER, { signal }),
  ]);
  const orders = [...new Set(running.map(({ startOrder }) => startOrder))].sort((a, b) => b - a);
  const groups = orders.map((startOrder) => {
    const names = running.flatMap((guest) => (guest.startOrder === startOrder ? [guest.name] : [])).sort();
    return { startOrder, count: names.length, vms: names.slice(0, MAX_LISTED_VMS) };
  });
  const busy = conflict === null || conflict.data.kind === SHUTDOWN_KIND ? [] : [conflict.message];
  const blockers = [...busy, ...listUnmanagedReplicas(hosts)].map((text) => `${text}.`);
  const warnings = [...hosts.flatMap(warnAboutHost), ...running.flatMap(warnAboutGuest).slice(0, MAX_LISTED_VMS)];
  return { hosts, groups, blockers, warnings };
};

const warnAboutHost = ({ name, isReplica, isOnline, problem }: ShutdownPlan['hosts'][number]): string[] => {
  if (!isOnline) return [`Host ${name} is offline. If it is still running, shut it down yourself.`];
  return problem === null || isReplica ? [] : [`Host ${name} stays on after its guests have stopped: ${problem}.`];
};

const warnAboutGuest = ({ name, state }: RunningGuest): string[] => {
  if (state === 'running' || state === 'starting') return [];
  if (state === 'paused') return [`VM ${name} is paused. It is resumed to shut down, and runs after the power-on.`];
  if (state === 'migrating') return [`VM ${name} is migrating, and shuts down when its migration has ended.`];
  return [`VM ${name} is in the state ${state}. It cannot shut down, and loses its unsaved data.`];
};

const requestShutdown = (
  deps: Deps,
  input: StartShutdownInput,
  mutation: MutationContext,
): Promise<Operation<ShutdownData>> => {
  const { shutdowns } = deps;
  const signal = deps.gate.pass(mutation.signal);
  const id = getOperationId(SHUTDOWN_KIND, mutation);
  const { receipts } = mutation.idempotency;
  return retryOnConflict({ signal }, async () => {
    const all = await shutdowns.list(signal);
    const open = all.find(isTaskOpen);
    deps.observe(open?.id ?? null);
    // A retry that arrives after a cancellation or after the power-on must not shut the cluster down again.
    const [latest] = all;
    if (latest !== undefined && (await receipts?.find(id, signal)) !== undefined) return latest;
    const also: Txn = { compares: receipts ? [receipts.absent(id)] : [], then: receipts ? [receipts.put(id, {})] : [] };
    if (open !== undefined && isActive(deps, open)) {
      const joined = await joinShutdown(deps, { ...input, id: open.id }, signal);
      if (joined.isCanceled) return RETRY;
      if (receipts) await commit(deps, also, { signal });
      return joined;
    }
    const request = { mutation, isEmergency: input.isEmergency, replacesId: open?.id };
    const prepare = async () => ({
      title: 'cluster shutdown',
      data: await prepareShutdown(deps, { ...input, previous: open }, signal),
      also,
    });
    return shutdowns.start(request, prepare).catch((error: unknown) => {
      if (isAppError(error, 'OPERATION_IN_PROGRESS') && error.data.kind === SHUTDOWN_KIND) return RETRY;
      throw error;
    });
  });
};

const isActive = ({ clock }: Deps, operation: Operation<ShutdownData>): boolean =>
  isShuttingDown(toShutdown(operation)) && !operation.isCanceled && !isOutdated(operation.data, clock.now());

/** The requests of several hosts' UPS monitors become one shutdown, with the earliest deadline. */
const joinShutdown = (
  { clock, shutdowns }: Deps,
  { id, timeout, isEmergency }: StartShutdownInput & { readonly id: string },
  signal: AbortSignal,
) => {
  const deadlineMs = clock.now() + timeout;
  const shorten = ({ step, isCanceled, data }: Operation<ShutdownData>) => {
    const isSooner = deadlineMs < Date.parse(data.deadline);
    // An unnecessary write would make the coordinator repeat its round.
    if (!isEmergency || isCanceled || step !== 'stopping-vms' || (data.isEmergency && !isSooner)) return null;
    return {
      changes: { isEmergency, ...(isSooner && { deadline: new Date(deadlineMs).toISOString(), currentGroup: null }) },
    };
  };
  return shutdowns.update(id, shorten, signal);
};

const prepareShutdown = async (
  deps: Deps,
  { timeout, isEmergency, previous }: StartShutdownInput & { readonly previous: Operation<ShutdownData> | undefined },
  signal: AbortSignal,
): Promise<ShutdownData> => {
  const [unmanaged] = isEmergency ? [] : listUnmanagedReplicas(await planHosts(deps, signal));
  if (unmanaged !== undefined) throw new AppError('HOST_NOT_MANAGED', { message: unmanaged });
  const alive = (await deps.listHosts(signal)).flatMap(({ name, node }) => (node?.isAlive ? [name] : []));
  const nowMs = deps.clock.now();
  return {
    coordinator: deps.self().name,
    updatedAtMs: nowMs,
    isEmergency,
    deadline: new Date(nowMs + timeout).toISOString(),
    currentGroup: null,
    remainingVms: 0,
    forcedVms: [],
    failedVms: [],
    failedHosts: [],
    replicaBoots: [],
    // The power can fail again before every node has returned from the previous shutdown.
    awaitedNodes: [...new Set([...alive, ...(previous?.data.awaitedNodes ?? [])])],
    outcome: null,
  };
};
