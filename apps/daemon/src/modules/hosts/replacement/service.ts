/** Replaces a dead host with a blank one. See DESIGN.md. */

import {
  type FinishHostReplacementInput,
  type HostReplacement,
  isReplacementOpen,
  type StartHostReplacementInput,
  type StartHostReplacementOutput,
} from '@quorate/core/api/host-replacements';
import { JOIN_TOKEN_TTL_MS } from '@quorate/core/api/join-tokens';
import { isTaskOpen, type Task } from '@quorate/core/api/tasks';
import { AppError, isAppError, toAppError } from '@quorate/core/errors/app-error';
import { isErrorCode } from '@quorate/core/errors/codes';
import { planTakeover } from '@quorate/core/hosts/network/takeover';
import { advice, step, stepsOf } from '@quorate/core/steps/advice';
import { withTimeout } from '@quorate/kit/abort';
import type { Operation } from '../../../platform/operations/definition';
import type { OperationKind } from '../../../platform/operations/service';
import { createObstacleError, getOperationId } from '../../../platform/operations/start';
import type { AuditedMutationContext } from '../../../platform/store/txn';
import { isHostAway } from '../../nodes/host-service/calls';
import { toJobMutation } from '../../resources/api/writer';
import { defineReplacement } from './definition';
import type { Replacement, ReplacementContext, ReplacementDeps, ReplacementServices } from './deps';
import { takeOverNetwork } from './network';
import { findOldHost, hasJoined, planReplacement, readOldNetwork, revokeInvitations } from './old-host';

type Deps = ReplacementDeps & { readonly replacements: OperationKind<Replacement> };

const REPORT_TIMEOUT_MS = 5_000;
const REMOVAL_TIMEOUT_MS = 40_000;
const REMOVAL_POLL_MS = 200;

/** Registers the operation, and returns the API. */
export const startHostReplacements = (context: ReplacementContext, services: ReplacementServices) => {
  const base = { ...context, ...services };
  const deps: Deps = { ...base, replacements: context.operations.register(defineReplacement(base)) };
  return {
    /** Lists the replacements that are in progress, or that have left VMs to restore. */
    list: async (signal: AbortSignal) => {
      const all = await deps.replacements.list(signal);
      const latest = all.filter(({ id, data }) => all.find((other) => other.data.name === data.name)?.id === id);
      const described = await Promise.all(latest.map((operation) => describe(deps, operation, signal)));
      return { items: described.filter((replacement) => isReplacementOpen(replacement) || replacement.vms.length > 0) };
    },
    /** Returns the latest replacement of a host. Throws `NOT_FOUND`. */
    get: async (name: string, signal: AbortSignal) => describe(deps, await requireLatest(deps, name, signal), signal),
    /** Throws like `findOldHost`. */
    plan: async (name: string, signal: AbortSignal) =>
      planReplacement(deps, { name, earlier: await findLatest(deps, name, signal) }, signal),
    /**
     * Starts or continues a replacement, waits until the old host is removed, and creates the invitation. Throws like
     * `findOldHost`, `CONFIRMATION_REQUIRED`, `OPERATION_IN_PROGRESS` and `CLONE_SUSPENDED`.
     */
    start: (input: StartHostReplacementInput, mutation: AuditedMutationContext) => start(deps, input, mutation),
    /** Starts the steps that set up the new host. Throws `NOT_FOUND`, or `CONFLICT` if the host has not joined. */
    finish: (input: FinishHostReplacementInput, mutation: AuditedMutationContext) => finish(deps, input, mutation),
  };
};
export type HostReplacements = ReturnType<typeof startHostReplacements>;

const findLatest = async ({ replacements }: Deps, name: string, signal: AbortSignal) =>
  (await replacements.list(signal)).find(({ data }) => data.name === name) ?? null;

const requireLatest = async (deps: Deps, name: string, signal: AbortSignal): Promise<Operation<Replacement>> => {
  const latest = await findLatest(deps, name, signal);
  if (latest !== null) return latest;
  throw new AppError('NOT_FOUND', {
    message: `host ${name} has no replacement`,
    hint: advice`To replace a dead host, run ${step('replace-host', name)}.`,
  });
};

const getState = async (
  deps: Deps,
  operation: Operation<Replacement>,
  signal: AbortSignal,
): Promise<HostReplacement['state']> => {
  const { state, step, data } = operation;
  if (!isTaskOpen(operation) || operation.isCanceled) return state === 'succeeded' ? 'finished' : 'canceled';
  if (step === 'remove') return 'removing';
  if (step !== 'join' && state !== 'stopped') return 'finishing';
  return (await hasJoined(deps, data, signal)) ? 'joined' : 'waiting';
};

const describe = async (
  deps: Deps,
  operation: Operation<Replacement>,
  signal: AbortSignal,
): Promise<HostReplacement> => {
  const { name, replica, isNode, network } = operation.data;
  const state = await getState(deps, operation, signal);
  // The stored report can still be that of the old host.
  const readNewLinks = () =>
    deps
      .calls(name)
      .call('observeNetwork', {}, withTimeout(signal, REPORT_TIMEOUT_MS))
      .catch((error: unknown) =>
        isHostAway(error) || isAppError(toAppError(error), 'TIMEOUT') ? null : Promise.reject(error),
      );
  const canMap = network !== undefined && (state === 'joined' || state === 'canceled');
  const report = canMap ? await readNewLinks() : null;
  return {
    name,
    replica,
    isNode,
    state,
    taskId: operation.id,
    network: network === undefined ? null : planTakeover(network, report?.links ?? []),
    vms: isNode ? await deps.nodeReplacement.listVms(name, { onlyLost: true }, signal) : [],
  };
};

const toTitle = (name: string): string => `replacement of ${name}`;

/** Returns the open replacement of a host, which is started or resumed if necessary. */
const openReplacement = async (
  deps: Deps,
  { name, confirm }: StartHostReplacementInput,
  mutation: AuditedMutationContext,
) => {
  const { replacements } = deps;
  // A restored copy of a cluster sees all hosts of the original as offline.
  const signal = deps.gate.pass(mutation.signal);
  const earlier = await findLatest(deps, name, signal);
  if (earlier?.id === getOperationId('host.replace', mutation)) return earlier;
  const host = await findOldHost(deps, { name, earlier }, signal);
  if (confirm !== name)
    throw new AppError('CONFIRMATION_REQUIRED', {
      message: `replacing host ${name} permanently locks it out of the cluster, and requires confirmation that it is off`,
      hint: 'Power off the host. Then send the request again with "confirm" set to its name.',
    });
  if (earlier !== null && isTaskOpen(earlier))
    return replacements.update(
      earlier.id,
      ({ state, step }) => (state === 'stopped' && step === 'remove' ? { step } : null),
      signal,
    );
  return replacements.start({ mutation, subject: { type: 'host', name } }, async () => {
    const network = await readOldNetwork(deps, { name, earlier }, signal);
    // A canceled or interrupted replacement has already removed the old host.
    const unfinished = earlier?.state === 'succeeded' ? null : earlier;
    const hadBackups = unfinished?.data.hadBackups || (await deps.nodeReplacement.hasLocalBackups(name, signal));
    return { title: toTitle(name), data: { ...host, hadBackups, network, setUp: null, isInService: false } };
  });
};

/** Throws the failure of the removal, `TIMEOUT`, or `CONFLICT` if the replacement has ended. */
const waitForRemoval = async (deps: Deps, first: Operation<Replacement>, signal: AbortSignal) => {
  const { name } = first.data;
  const deadlineMs = deps.clock.monotonic() + REMOVAL_TIMEOUT_MS;
  let operation = first;
  while (operation.step === 'remove' && operation.state === 'running' && deps.clock.monotonic() < deadlineMs) {
    await deps.clock.sleep(REMOVAL_POLL_MS, signal);
    operation = await requireLatest(deps, name, signal);
  }
  const { failure, detail } = operation;
  if (!isTaskOpen(operation) || operation.isCanceled)
    throw new AppError('CONFLICT', { message: `the replacement of host ${name} has ended in the meantime` });
  if (operation.step !== 'remove') return operation;
  const hint = advice`Run ${step('replace-host', name)} again.`;
  if (failure === null)
    throw new AppError('TIMEOUT', {
      message: `the old host is still being removed${detail ? `: ${detail}` : ''}`,
      hint,
    });
  throw new AppError(isErrorCode(failure.code) ? failure.code : 'OPERATION_FAILED', {
    message: failure.message,
    hint: failure.hint ?? hint,
    ...stepsOf(failure),
  });
};

const start = async (
  deps: Deps,
  input: StartHostReplacementInput,
  mutation: AuditedMutationContext,
): Promise<StartHostReplacementOutput> => {
  const { actor, audit, idempotency, signal } = mutation;
  const operation = await waitForRemoval(deps, await openReplacement(deps, input, mutation), signal);
  const { name, replica, isNode } = operation.data;
  const { token, invitation, joinCommand, installCommand } = await deps.cluster.join.tokens.create(
    {
      kind: replica === null ? 'node' : 'cluster',
      standby: replica === 'standby',
      vms: isNode,
      ttl: JOIN_TOKEN_TTL_MS.max,
    },
    { ...toJobMutation(actor.name, signal), idempotency },
    { name, enablesNode: replica !== null && isNode },
  );
  await revokeInvitations(deps, { name, except: token.id }, mutation);
  audit.change({ target: name, after: { replica, isNode, joinTokenId: token.id } });
  const replacement = await describe(deps, operation, signal);
  return { replacement, invitation, expiresAt: token.expiresAt, joinCommand, installCommand };
};

const finish = async (
  deps: Deps,
  input: FinishHostReplacementInput,
  mutation: AuditedMutationContext,
): Promise<Task> => {
  const { replacements } = deps;
  const { name, restoreVms, fallbackPool } = input;
  const signal = deps.gate.pass(mutation.signal);
  const latest = await requireLatest(deps, name, signal);
  const state = await getState(deps, latest, signal);
  if (state === 'finishing' && mutation.idempotency.isRetry) return replacements.toTask(latest);
  if (state === 'finishing') throw createObstacleError(latest);
  if (state === 'removing' || !(await hasJoined(deps, latest.data, signal)))
    throw new AppError('CONFLICT', {
      message: `the new host ${name} has not joined yet, or is not ready`,
      hint: advice`Run the command of the invitation on the new host. For a new invitation, run ${step('replace-host', name)}.`,
    });
  if (fallbackPool !== undefined) await deps.pools.get(fallbackPool, signal);
  const networkTaskId = await takeOverNetwork(deps, { ...input, network: latest.data.network }, mutation);
  const setUp = { by: mutation.actor.name, networkTaskId, restoreVms, fallbackPool };
  if (isTaskOpen(latest)) {
    const proceed = (current: Operation<Replacement>) =>
      current.state === 'stopped' || current.step === 'join' ? { step: 'network', changes: { setUp } } : null;
    return replacements.toTask(await replacements.update(latest.id, proceed, signal));
  }
  // The VMs can also be restored after the replacement has ended.
  const beginning = { title: toTitle(name), step: 'network' as const, data: { ...latest.data, setUp } };
  return replacements.toTask(
    await replacements.start({ mutation, subject: { type: 'host', name } }, async () => beginning),
  );
};
