/** Replaces a dead host with a blank one. See DESIGN.md. */
import {
  type FinishHostReplacementInput,
  HOST_REPLACEMENT_STATES,
  type HostReplacement,
  HostReplacementResultSchema,
  isReplacementOpen,
  type StartHostReplacementInput,
  type StartHostReplacementOutput,
} from '@quorate/core/api/host-replacements';
import { JOIN_TOKEN_TTL_MS } from '@quorate/core/api/join-tokens';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { planTakeover } from '@quorate/core/hosts/network/takeover';
import { isJobSettled } from '@quorate/core/jobs/phase';
import { withTimeout } from '@quorate/kit/abort';
import { runLoop } from '@quorate/kit/loop';
import type { AuditedMutationContext } from '../../../platform/store/txn';
import { findRetriedJob, toEnqueueOptions } from '../../jobs/queue/job-factory';
import { toJobMutation } from '../../resources/api/writer';
import { buildVmJob } from '../../resources/vm-job';
import type { ReplacementContext, ReplacementDeps, ReplacementServices } from './deps';
import { createReplaceJobKind, REPLACE_JOB } from './job';
import { takeOverNetwork } from './network';
import { findOldHost, planReplacement, readOldNetwork, removeOldHost } from './old-host';
import { createReplacementsStore, isOpen, type ReplacementRecord } from './store';

const HEALTH_INTERVAL_MS = 10_000;
const REPORT_TIMEOUT_MS = 5_000;
const MAX_REQUEST_IDS = 16;

/** Creates the service, and starts the loop of its health check. */
export const startHostReplacements = (context: ReplacementContext, services: ReplacementServices) => {
  const deps: ReplacementDeps = { ...context, ...services, store: createReplacementsStore(context.etcd) };
  const { logger, observer, store } = deps;
  const publish = async (signal: AbortSignal): Promise<void> => {
    await deps.untilServing(signal);
    const open = await Promise.all(
      (await store.list(signal)).filter(isOpen).map((record) => describe(deps, record, signal)),
    );
    const facts = open.map(({ name, state }) => ({ host: name, reason: HOST_REPLACEMENT_STATES[state] }));
    deps.publishProblems({ HOST_REPLACEMENT_UNFINISHED: facts });
  };
  const { idleMarker } = observer;
  runLoop({
    name: 'host-replacements',
    everyMs: HEALTH_INTERVAL_MS,
    idleMarker,
    signal: deps.signal,
    logger,
    run: publish,
  });
  return {
    kind: createReplaceJobKind(deps),
    api: {
      /** Lists the replacements that are in progress, or that have left VMs to restore. */
      list: async (signal: AbortSignal) => {
        const all = await Promise.all((await store.list(signal)).map((record) => describe(deps, record, signal)));
        return { items: all.filter((replacement) => isReplacementOpen(replacement) || replacement.vms.length > 0) };
      },
      /** Returns the latest replacement of a host. Throws `NOT_FOUND`. */
      get: async (name: string, signal: AbortSignal) =>
        describe(deps, requireRecord(name, await store.get(name, signal)), signal),
      /** Throws like `findOldHost`. */
      plan: (name: string, signal: AbortSignal) => planReplacement(deps, name, signal),
      /**
       * Removes the old host and creates the invitation, or continues an earlier request. Throws like `findOldHost`,
       * `CONFIRMATION_REQUIRED` and `CLONE_SUSPENDED`.
       */
      start: (input: StartHostReplacementInput, mutation: AuditedMutationContext) => start(deps, input, mutation),
      /** Enqueues the job that sets up the new host. Throws `NOT_FOUND`, or `CONFLICT` if the host has not joined. */
      finish: (input: FinishHostReplacementInput, mutation: AuditedMutationContext) => finish(deps, input, mutation),
      /** Revokes the invitation. The old host stays removed. Throws `NOT_FOUND`, or `CONFLICT` while the job runs. */
      cancel: (name: string, mutation: AuditedMutationContext) => cancel(deps, name, mutation),
    },
  };
};
export type HostReplacements = ReturnType<typeof startHostReplacements>;

const requireRecord = (name: string, record: ReplacementRecord | null): ReplacementRecord => {
  if (record !== null) return record;
  throw new AppError('NOT_FOUND', {
    message: `host ${name} has no replacement`,
    hint: `To replace a dead host, run "quorate host replace ${name}".`,
  });
};

/** Returns true if a new host is online with all roles of the old one. */
const hasJoined = async ({ listHosts }: ReplacementDeps, record: ReplacementRecord, signal: AbortSignal) => {
  const host = (await listHosts(signal)).find(({ name }) => name === record.name);
  const hasReplica = record.replica === null || (host?.member != null && host.member.id !== record.memberId);
  return host?.isOnline === true && hasReplica && (!record.isNode || host.node?.isAlive === true);
};

const describe = async (
  deps: ReplacementDeps,
  record: ReplacementRecord,
  signal: AbortSignal,
): Promise<HostReplacement> => {
  const { name, phase, replica, isNode, network, jobId = null } = record;
  const ignoreMissing = (error: unknown) => (isAppError(error, 'NOT_FOUND') ? null : Promise.reject(error));
  const job = jobId === null ? null : await deps.queue.jobs.show(jobId, signal).catch(ignoreMissing);
  const getState = async (): Promise<HostReplacement['state']> => {
    if (job !== null && !isJobSettled(job.phase)) return 'finishing';
    if (phase !== 'invited') return phase;
    return (await hasJoined(deps, record, signal)) ? 'joined' : 'waiting';
  };
  const state = await getState();
  // The stored report can still be that of the old host.
  const readNewLinks = () => deps.calls(name).call('observeNetwork', {}, withTimeout(signal, REPORT_TIMEOUT_MS));
  const canMap = network !== undefined && (state === 'joined' || state === 'canceled');
  const report = canMap ? await readNewLinks().catch(() => null) : null;
  return {
    name,
    replica,
    isNode,
    state,
    network: network === undefined ? null : planTakeover(network, report?.links ?? []),
    startedBy: record.by,
    startedAt: new Date(record.startedAtMs).toISOString(),
    vms: isNode ? await deps.nodeReplacement.listVms(name, { onlyLost: true }, signal) : [],
    jobId,
    failure: job?.phase === 'failed' ? (job.error?.message ?? null) : null,
    warnings: HostReplacementResultSchema.safeParse(job?.result).data?.warnings ?? [],
  };
};

const start = async (
  deps: ReplacementDeps,
  { name, confirm }: StartHostReplacementInput,
  mutation: AuditedMutationContext,
): Promise<StartHostReplacementOutput> => {
  const { clock, events, store } = deps;
  const { actor, audit, idempotency } = mutation;
  // A restored copy of a cluster sees all hosts of the original as offline.
  const signal = deps.gate.pass(mutation.signal);
  const requestId = idempotency.seed('host replacement').toString('hex').slice(0, 32);
  const begin = async (earlier: ReplacementRecord | null) => {
    const isRetry = earlier?.requestIds.includes(requestId) === true;
    if (earlier !== null && isRetry && earlier.phase !== 'removing') return { value: earlier };
    const host = await findOldHost(deps, { name, earlier }, signal);
    if (confirm !== name)
      throw new AppError('CONFIRMATION_REQUIRED', {
        message: `replacing host ${name} permanently locks it out of the cluster, and requires confirmation that it is off`,
        hint: 'Power off the host. Then send the request again with "confirm" set to its name.',
      });
    const requestIds = [...(earlier?.requestIds ?? []), requestId].slice(-MAX_REQUEST_IDS);
    if (earlier !== null && isOpen(earlier)) return { value: { ...earlier, requestIds } };
    const network = await readOldNetwork(deps, { name, earlier }, signal);
    const detail = `Started by ${actor.name}, who confirmed that the host is off`;
    const event = await events.toPut({ type: 'host.replacement-started', subject: name, detail }, signal);
    // A canceled replacement has already removed the old host.
    const canceled = earlier?.phase === 'canceled' ? earlier : null;
    const hadBackups = canceled?.hadBackups || (await deps.nodeReplacement.hasLocalBackups(name, signal));
    const value = {
      v: 1,
      ...host,
      hadBackups,
      network,
      requestIds,
      phase: 'removing',
      by: actor.name,
      startedAtMs: clock.now(),
    } as const;
    return { value, extraOps: [event] };
  };
  let record = await store.change(name, begin, signal);
  if (record.phase === 'removing') {
    await removeOldHost(deps, record, signal);
    const markRemoved = async (found: ReplacementRecord | null) => {
      const value = requireRecord(name, found);
      return { value: value.phase === 'removing' ? { ...value, phase: 'invited' as const } : value };
    };
    record = await store.change(name, markRemoved, signal);
  }
  if (record.phase !== 'invited')
    throw new AppError('CONFLICT', { message: `the replacement of host ${name} was ${record.phase} in the meantime` });
  const { replica, isNode } = record;
  const { token, invitation, joinCommand, installCommand } = await deps.cluster.join.tokens.create(
    { kind: replica === null ? 'node' : 'cluster', standby: replica === 'standby', ttl: JOIN_TOKEN_TTL_MS.max },
    { ...toJobMutation(actor.name, signal), idempotency },
    { name, enablesNode: replica !== null && isNode },
  );
  await revokeInvitations(deps, { name, except: token.id }, mutation);
  audit.change({ target: name, after: { replica, isNode, joinTokenId: token.id } });
  const replacement = await describe(deps, record, signal);
  return { replacement, invitation, expiresAt: token.expiresAt, joinCommand, installCommand };
};

const revokeInvitations = async (
  { cluster: { join } }: ReplacementDeps,
  { name, except }: { readonly name: string; readonly except?: string },
  { actor, signal }: AuditedMutationContext,
): Promise<void> => {
  // A join that is rolled back returns its use, so an exhausted token can become active again.
  for (const { id, replaces, state } of await join.tokens.list(signal))
    if (replaces === name && id !== except && state !== 'expired')
      await join.tokens.revoke(id, toJobMutation(actor.name, signal));
};

const finish = async (deps: ReplacementDeps, input: FinishHostReplacementInput, mutation: AuditedMutationContext) => {
  const { queue, store } = deps;
  const { name, fallbackPool } = input;
  const { signal } = mutation;
  const record = requireRecord(name, await store.get(name, signal));
  const enqueue = async () => {
    const { state } = await describe(deps, record, deps.gate.pass(signal));
    if (state === 'finishing') throw jobRunningError(record);
    if (state === 'removing' || !(await hasJoined(deps, record, signal)))
      throw new AppError('CONFLICT', {
        message: `the new host ${name} has not joined yet, or is not ready`,
        hint: `Run the command of the invitation on the new host. For a new invitation, run "quorate host replace ${name}".`,
      });
    if (fallbackPool !== undefined) await deps.pools.get(fallbackPool, signal);
    const { restoreVms } = input;
    const { startedAtMs, network } = record;
    const networkJobId = await takeOverNetwork(deps, { ...input, network }, mutation);
    const payload = {
      name,
      restoreVms,
      ...(fallbackPool && { fallbackPool }),
      networkJobId,
      startedAtMs,
      by: mutation.actor.name,
    };
    // The job waits for other jobs, so it must not use a slot of their queues.
    const job = { ...buildVmJob(REPLACE_JOB, payload), queue: 'backup', uniqueKey: `host-${name}` };
    return (await queue.jobFactory.enqueue(job, toEnqueueOptions(REPLACE_JOB, mutation))).job;
  };
  const retried = await findRetriedJob(queue.jobFactory, REPLACE_JOB, mutation);
  // A late retry must not hide a later job.
  if (retried !== null && isJobSettled(retried.phase)) return { jobId: retried.id };
  const { id: jobId } = retried ?? (await enqueue());
  await store.change(name, async (found) => ({ value: { ...requireRecord(name, found), jobId } }), signal);
  return { jobId };
};

const jobRunningError = ({ name, jobId }: ReplacementRecord): AppError =>
  new AppError('CONFLICT', {
    message: `job ${jobId} is already setting up the new host ${name}`,
    hint: `Wait with "quorate job wait ${jobId}", or stop the job with "quorate job cancel ${jobId}".`,
  });

const cancel = async (
  deps: ReplacementDeps,
  name: string,
  mutation: AuditedMutationContext,
): Promise<HostReplacement> => {
  const { actor, idempotency, signal } = mutation;
  const requestId = idempotency.seed('host replacement').toString('hex').slice(0, 32);
  const close = async (found: ReplacementRecord | null) => {
    const value = requireRecord(name, found);
    if (!isOpen(value) || value.requestIds.includes(requestId)) return { value };
    if ((await describe(deps, value, signal)).state === 'finishing') throw jobRunningError(value);
    const detail = `Canceled by ${actor.name}`;
    const event = await deps.events.toPut({ type: 'host.replacement-canceled', subject: name, detail }, signal);
    const requestIds = [...value.requestIds, requestId].slice(-MAX_REQUEST_IDS);
    return { value: { ...value, requestIds, phase: 'canceled' as const }, extraOps: [event] };
  };
  const record = await deps.store.change(name, close, signal);
  if (!isOpen(record)) await revokeInvitations(deps, { name }, mutation);
  return describe(deps, record, signal);
};
