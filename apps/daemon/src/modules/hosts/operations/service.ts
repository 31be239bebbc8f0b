/** The API of host operations. It only changes the operation's record, and `coordinator.ts` does the work. */
import { randomBytes } from 'node:crypto';
import {
  HOST_STEPS,
  type HostOperation,
  type HostOperationPlan,
  nameHostOperation,
  type PlanHostOperationInput,
  type ResumeHostOperationInput,
  type StartHostOperationInput,
} from '@quorate/core/api/host-operations';
import { AppError, errorChain, isAppError } from '@quorate/core/errors/app-error';
import { downtimeError, listUnconfirmed } from '@quorate/core/vms/downtime';
import { withTimeout } from '@quorate/kit/abort';
import type { AuditedMutationContext } from '../../../platform/store/txn';
import { findHost } from '../../nodes/host-service/cluster-hosts';
import {
  createOperationStore,
  describeOperation,
  getCurrentHost,
  isRunningUpgrade,
  type OperationRecord,
  toNextHost,
  type Visit,
} from '../../nodes/host-service/operation';
import { startCoordinator, writeOperation } from './coordinator';
import type { OperationsDeps } from './deps';
import { planOperation } from './plan';
import { needsApt } from './upgrade-plan';

type Output = Promise<{ readonly operation: HostOperation }>;
type OpenRecord = OperationRecord & { readonly visit: Visit };

const CHECK_POLL_MS = 1_000;
const CHECK_TIMEOUT_MS = 600_000;

/** Starts the coordinator, and returns the API. Every function also throws the errors of etcd. */
export const startHostOperations = (deps: OperationsDeps) => {
  const store = createOperationStore(deps.etcd);
  startCoordinator(deps, (record) => {
    const { visit, failure } = record ?? {};
    const facts =
      record && visit && failure
        ? [{ host: getCurrentHost(record), step: HOST_STEPS[visit.step], reason: failure.message }]
        : [];
    deps.publishProblems({ HOST_OPERATION_FAILED: facts });
    deps.setUpgrade(isRunningUpgrade(record) ? { version: record?.version ?? '' } : null);
  });

  /** Applies `edit` to an operation that has not ended. A request for one that has ended changes nothing. */
  const update = async (
    id: string,
    mutation: AuditedMutationContext,
    edit: (record: OpenRecord) => OperationRecord,
  ) => {
    const { audit, signal } = mutation;
    for (;;) {
      const found = await store.get('', { signal });
      if (found?.value.id !== id)
        throw new AppError('NOT_FOUND', {
          message: `${id} is not the latest host operation`,
          hint: 'Run "quorate host status" to see the latest one.',
        });
      const { value, modRevision: expected } = found;
      audit.change({ target: nameHostOperation(value) });
      const record = value.visit === null ? null : edit({ ...value, visit: value.visit });
      if (record !== null && !(await writeOperation(deps, { record, expected }, signal))) continue;
      return { operation: describeOperation(record ?? value) };
    }
  };
  const enter = (record: OpenRecord, step: Visit['step']): OperationRecord => ({
    ...record,
    failure: null,
    visit: { ...record.visit, step, stepAtMs: deps.clock.now(), detail: null },
  });

  return {
    /** Throws `NOT_FOUND` or `INVALID_INPUT`. */
    plan: (input: PlanHostOperationInput, signal: AbortSignal) => planOperation(deps, input, signal),
    get: async (signal: AbortSignal): Promise<{ readonly operation: HostOperation | null }> => {
      const found = await store.get('', { signal });
      return { operation: found && describeOperation(found.value) };
    },
    /** Throws like `plan`, and `HOST_BUSY`, `NOT_SAFE`, `CONFIRMATION_REQUIRED`, `DOWNTIME_NOT_ALLOWED` or `HOST_NOT_MANAGED`. */
    start: async (input: StartHostOperationInput, mutation: AuditedMutationContext): Output => {
      const operation = describeOperation(await startOperation(deps, input, mutation));
      const { version } = input;
      mutation.audit.change({ target: nameHostOperation(operation), ...(version && { after: { version } }) });
      return { operation };
    },
    /** Ends a maintenance: the host is verified, and its VMs return. Throws `CONFLICT` before the host is drained. */
    end: ({ id }: { readonly id: string }, mutation: AuditedMutationContext): Output =>
      update(id, mutation, (record) => {
        const { step } = record.visit;
        if (step === 'hold') return enter(record, 'verify');
        if (record.kind === 'maintenance' && ['verify', 'return', 'recover'].includes(step)) return record;
        throw new AppError('CONFLICT', {
          message: `no host is in maintenance, because the ${nameHostOperation(record)} is ${HOST_STEPS[step]}`,
          hint: 'To stop the operation, run "quorate host cancel".',
        });
      }),
    /** Repeats the step that has failed. After a failure before the reboot, the safety check is repeated too. */
    resume: ({ id, confirmed, allowQuorumLoss }: ResumeHostOperationInput, mutation: AuditedMutationContext): Output =>
      update(id, mutation, (record) => {
        if (record.failure === null) return record;
        const { step } = record.visit;
        return {
          ...enter(record, step === 'drain' || step === 'prepare' || step === 'install' ? 'check' : step),
          attempt: record.attempt + 1,
          confirmed: [
            ...record.confirmed.filter((old) => !confirmed.some(({ name }) => name === old.name)),
            ...confirmed,
          ],
          allowQuorumLoss: record.allowQuorumLoss || allowQuorumLoss,
        };
      }),
    /** Returns the current host to service, and skips the remaining ones. A host that is being updated finishes first. */
    cancel: ({ id }: { readonly id: string }, mutation: AuditedMutationContext): Output =>
      update(id, mutation, (record) => ({ ...(record.failure ? enter(record, 'return') : record), isCanceled: true })),
    /** Starts refreshing the package lists. If no host starts, it throws the error of the call to a host. */
    checkUpdates: ({ name }: { readonly name?: string | undefined }, { signal }: AuditedMutationContext) =>
      checkUpdates(deps, name, signal),
  };
};
export type HostOperations = ReturnType<typeof startHostOperations>;

const startOperation = async (
  deps: OperationsDeps,
  input: StartHostOperationInput,
  { actor, idempotency, signal }: AuditedMutationContext,
): Promise<OperationRecord> => {
  const { kind, confirmed, allowQuorumLoss, reason = null } = input;
  const id = idempotency.seed('host operation').toString('hex', 0, 8);
  deps.gate.pass(signal);
  for (;;) {
    const found = await createOperationStore(deps.etcd).get('', { signal });
    if (found?.value.id === id) return found.value;
    // A late retry must not repeat an operation that another one has followed.
    if ((await idempotency.receipts?.find(id, signal)) !== undefined && found !== null) return found.value;
    const holder = { id, purpose: '', by: actor.name };
    await deps.lock.planAcquire(holder, signal);
    const plan = await planOperation(deps, input, signal);
    requireStartable(plan, input);
    const hosts = plan.hosts.map(({ name, skipReason }) =>
      skipReason === null
        ? { name, state: 'pending' as const, notes: [] }
        : { name, state: 'skipped' as const, notes: [`Quorate cannot ${kind} the host: ${skipReason}.`] },
    );
    const installedOn = plan.hosts.flatMap((host) =>
      host.skipReason || needsApt(host, plan.version) ? [] : host.name,
    );
    const nowMs = deps.clock.now();
    const initial = { v: 1, id, kind, visit: null, attempt: 1, failure: null, isCanceled: false } as const;
    const record = toNextHost(
      {
        ...initial,
        ...(plan.version && { version: plan.version, installedOn }),
        hosts,
        confirmed,
        allowQuorumLoss,
        reason,
        startedBy: actor.name,
        startedAtMs: nowMs,
        endedAtMs: null,
      },
      nowMs,
    );
    const purpose = nameHostOperation(record);
    const lock = await deps.lock.planAcquire({ ...holder, purpose }, signal);
    const { receipts } = idempotency;
    const also = {
      compares: [...lock.compares, ...(receipts ? [receipts.absent(id)] : [])],
      then: [...lock.then, ...(receipts ? [receipts.put(id, {})] : [])],
    };
    const detail = `${actor.name} started the ${purpose}${reason === null ? '' : `. Reason: ${reason}`}`;
    const event = { type: 'host.operation-started', subject: getCurrentHost(record), detail } as const;
    if (await writeOperation(deps, { record, event, also, expected: found?.modRevision ?? 0n }, signal)) return record;
  }
};

const requireStartable = ({ kind, version, hosts }: HostOperationPlan, input: StartHostOperationInput) => {
  const { confirmed, allowQuorumLoss } = input;
  if (hosts.every(({ skipReason }) => skipReason !== null))
    throw new AppError('HOST_NOT_MANAGED', { message: `no host can be updated: ${hosts[0]?.skipReason}` });
  const blocked = hosts.find(({ blockers }) => blockers.length > 0);
  if (blocked !== undefined)
    throw new AppError('NOT_SAFE', {
      message: `${kind === 'upgrade' ? 'the upgrade cannot start' : `${blocked.name} cannot be taken out of service`}. ${blocked.blockers.join(' ')}`,
      hint: 'Fix the cause, and retry. Nothing was changed.',
      data: { reasons: blocked.blockers },
    });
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
