/** Plans and starts the maintenance, the reboot, the update and the upgrade of hosts. See ../DESIGN.md. */
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { findPlanRejection } from '@quorate/core/api/host-operation-plan';
import {
  HOST_STEPS,
  type HostOperationKind,
  type HostOperationPlan,
  HostStepSchema,
  nameHostOperation,
  type PlanHostOperationInput,
  type StartHostOperationInput,
} from '@quorate/core/api/host-operations';
import type { EndHostMaintenanceOutput } from '@quorate/core/api/hosts';
import type { Task } from '@quorate/core/api/tasks';
import { AppError, errorChain, isAppError } from '@quorate/core/errors/app-error';
import { downtimeError, listUnconfirmed } from '@quorate/core/vms/downtime';
import { withTimeout } from '@quorate/kit/abort';
import type { Beginning, Operation } from '../../../platform/operations/definition';
import type { OperationKind, Operations } from '../../../platform/operations/service';
import type { AuditedMutationContext } from '../../../platform/store/txn';
import { findHost } from '../../nodes/host-service/cluster-hosts';
import { getCurrentHost, type HostOperationData } from '../../nodes/host-service/operation';
import { defineHostOperation, toNextHost } from './definition';
import type { OperationsDeps } from './deps';
import { planOperation } from './plan';
import { needsApt } from './upgrade-plan';

type Caller = Parameters<Operations['api']['cancel']>[1];

const STEPS_UNTIL_HOLD: readonly string[] = ['check', 'drain', 'prepare', 'hold'];
const CHECK_POLL_MS = 1_000;
const CHECK_TIMEOUT_MS = 600_000;

/** Registers the operations, and returns the API. Every function also throws the errors of etcd. */
export const startHostOperations = (deps: OperationsDeps) => {
  const open = new Map<HostOperationKind, Operation<HostOperationData> | undefined>();
  const register = (kind: HostOperationKind) => {
    const onChange = (operation: Operation<HostOperationData> | undefined): void => {
      open.set(kind, operation);
      publishHealth(
        deps,
        [...open.values()].find((other) => other !== undefined),
      );
    };
    return deps.operations.register(defineHostOperation(deps, kind, onChange));
  };
  const kinds = {
    maintenance: register('maintenance'),
    reboot: register('reboot'),
    update: register('update'),
    upgrade: register('upgrade'),
  };
  return {
    /** Throws `NOT_FOUND` or `INVALID_INPUT`. */
    plan: (input: PlanHostOperationInput, signal: AbortSignal) => planOperation(deps, input, signal),
    /**
     * Throws like `plan`, and `OPERATION_IN_PROGRESS`, `NOT_SAFE`, `CONFIRMATION_REQUIRED`, `DOWNTIME_NOT_ALLOWED` or
     * `HOST_NOT_MANAGED`.
     */
    start: async (input: StartHostOperationInput, mutation: AuditedMutationContext): Promise<Task> => {
      const { kind, version } = input;
      const signal = deps.gate.pass(mutation.signal);
      const operation = await kinds[kind].start({ mutation }, () => prepareOperation(deps, input, signal));
      mutation.audit.change({ target: operation.title, ...(version && { after: { version } }) });
      return kinds[kind].toTask(operation);
    },
    /** Throws `NOT_FOUND`, or `FORBIDDEN` if the caller may not change the host's maintenance operation. */
    endMaintenance: (name: string, mutation: Caller) =>
      endMaintenance({ ...deps, maintenances: kinds.maintenance }, name, mutation),
    /** Starts refreshing the package lists. If no host starts, it throws the error of the call to a host. */
    checkUpdates: ({ name }: { readonly name?: string | undefined }, { signal }: AuditedMutationContext) =>
      checkUpdates(deps, name, signal),
  };
};
export type HostOperations = ReturnType<typeof startHostOperations>;

const publishHealth = (deps: OperationsDeps, operation: Operation<HostOperationData> | undefined): void => {
  const { data, failure, state, step } = operation ?? {};
  const facts =
    data && failure
      ? [{ host: getCurrentHost(data), step: HOST_STEPS[HostStepSchema.parse(step)], reason: failure.message }]
      : [];
  deps.publishProblems({ HOST_OPERATION_FAILED: facts });
  deps.setUpgrade(data?.kind === 'upgrade' && state === 'running' ? { version: data.version ?? '' } : null);
};

/** Without an operation, this ends a drain, a cordon and the maintenance mode of the replica. */
const endMaintenance = async (
  deps: OperationsDeps & { readonly maintenances: OperationKind<HostOperationData> },
  name: string,
  mutation: Caller,
): Promise<EndHostMaintenanceOutput> => {
  const { audit, signal } = mutation;
  const { member, node } = findHost(await deps.listHosts(signal), name);
  const operation = (await deps.maintenances.listOpen({ signal })).find(({ data }) => getCurrentHost(data) === name);
  if (operation !== undefined) {
    const { id, state, step } = operation;
    const { cancel, resume } = deps.operations.api;
    const isUnfinished = state !== 'paused' && STEPS_UNTIL_HOLD.includes(step);
    return { name, task: await (isUnfinished ? cancel(id, mutation) : resume({ id, allowDowntime: false }, mutation)) };
  }
  if (member !== null) await deps.duties.endMaintenance(member, mutation);
  if (node !== null) await deps.nodes.uncordon(name, mutation);
  audit.change({ target: name });
  return { name, task: null };
};

const prepareOperation = async (
  deps: OperationsDeps,
  input: StartHostOperationInput,
  signal: AbortSignal,
): Promise<Beginning<HostOperationData>> => {
  const { kind, name, confirmed, allowQuorumLoss, reason = null } = input;
  const plan = await planOperation(deps, input, signal);
  requireStartable(plan, input);
  const { version } = plan;
  const hosts = plan.hosts.map(
    (host) => ({ name: host.name, state: host.skipReason === null ? 'pending' : 'skipped' }) as const,
  );
  const first = toNextHost({ kind, hosts });
  assert(first !== null, 'a plan that is not rejected has a host');
  const installedOn = plan.hosts.flatMap((host) => (host.skipReason || needsApt(host, version) ? [] : host.name));
  return {
    title: nameHostOperation(plan),
    subject: name === undefined ? null : { type: 'host', name },
    step: first.step,
    notes: plan.hosts.flatMap((host) =>
      host.skipReason === null ? [] : `${host.name}: Quorate cannot ${kind} the host: ${host.skipReason}.`,
    ),
    data: { kind, ...(version && { version, installedOn }), confirmed, allowQuorumLoss, reason, ...first.changes },
  };
};

const requireStartable = (plan: HostOperationPlan, input: StartHostOperationInput) => {
  const { version, hosts } = plan;
  const { confirmed, allowQuorumLoss } = input;
  const rejection = findPlanRejection(plan);
  if (rejection !== null) throw rejection;
  if (input.version !== version)
    throw new AppError('CONFIRMATION_REQUIRED', {
      message: `the request names ${input.version ?? 'no version'}, but the plan installs ${version ?? 'no version'}`,
      hint: 'Review the plan, and send its "version".',
    });
  const unconfirmed = listUnconfirmed(
    hosts.flatMap(({ vms }) => vms),
    confirmed,
  );
  if (unconfirmed.length > 0) throw downtimeError(unconfirmed);
  const lastVoter = hosts.find(({ losesQuorum }) => losesQuorum);
  if (lastVoter !== undefined && !allowQuorumLoss)
    throw new AppError('DOWNTIME_NOT_ALLOWED', {
      message: `the cluster has no quorum without ${lastVoter.name}, so the API and the dashboard are unavailable while it is down`,
      hint: 'Accept that with --allow-downtime, or with "allowQuorumLoss" in the API. Three voters need no downtime.',
    });
};

const checkUpdates = async (deps: OperationsDeps, name: string | undefined, signal: AbortSignal) => {
  const { calls, clock, inventory } = deps;
  const all = await deps.listHosts(signal);
  const request = { id: `check-${randomBytes(8).toString('hex')}`, action: 'refresh' } as const;
  // If this replica fails, the leader's next observation stores the result.
  const follow = async (host: string): Promise<void> => {
    const deadline = withTimeout(deps.signal, CHECK_TIMEOUT_MS);
    do await clock.sleep(CHECK_POLL_MS, deadline);
    while (['waiting', 'running'].includes((await calls(host).call('runUpdate', request, deadline)).state));
    await inventory.refresh(host, deadline);
  };
  const start = async (host: string): Promise<string[]> => {
    await calls(host).call('runUpdate', request, signal);
    await inventory.refresh(host, signal);
    follow(host).catch((error: unknown) => deps.logger.debug({ host, chain: errorChain(error) }, 'a check failed'));
    return [host];
  };
  if (name !== undefined) return { hosts: await start(findHost(all, name).name) };
  const results = await Promise.allSettled(all.flatMap((host) => (host.isOnline ? start(host.name) : [])));
  const hosts = results.flatMap((result) => (result.status === 'fulfilled' ? result.value : []));
  if (hosts.length > 0) return { hosts };
  for (const result of results)
    if (result.status === 'rejected' && !isAppError(result.reason, 'HOST_NOT_MANAGED')) throw result.reason;
  throw new AppError('HOST_NOT_MANAGED', { message: 'no host can check for updates' });
};
