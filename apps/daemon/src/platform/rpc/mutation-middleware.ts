/**
 * The tRPC middleware that every mutation passes through. It retries when the database is full,
 * and hands the call to the idempotency service, which also writes the audit entry. `procedures.ts` installs it.
 */
import { randomBytes } from 'node:crypto';
import type { Consequence } from '@quorate/core/api/consequences';
import type { AuditEntry } from '@quorate/core/audit/entry';
import { AppError, isAppError, toAppError } from '@quorate/core/errors/app-error';
import { getErrorDefinition } from '@quorate/core/errors/codes';
import { DEFAULT_PROJECT } from '@quorate/core/resources/metadata';
import { isEtcdFailure } from '@quorate/etcd/errors';
import type { TRPCMiddlewareFunction } from '@trpc/server';
import { toAuditString } from '../audit/redact-input';
import type { Reservation } from '../budgets/write-budgets';
import { createConsent, toAuditedInput } from '../consent/consent';
import type { Mutation, MutationResult } from '../idempotency/mutation';
import type { Outcome } from '../store/group-member';
import type { AuditNotes, Consent, Idempotency } from '../store/txn';
import type { Actor } from './actor';
import { findOwnProject, getChangeKind } from './call-budgets';
import { type ApiContext, type ProcedureMeta, t } from './init';
import type { ProjectScope } from './project-scope';
import type { ApiServices, MutationService } from './services';
import { fromTrpcError, toTrpcError } from './trpc-error';

/** The arguments that tRPC passes to a middleware. */
export type MiddlewareOptions = {
  /** `sentInput` is the input before the project check replaced its names. */
  readonly ctx: ApiContext & { readonly projects?: ProjectScope; readonly sentInput?: unknown };
  readonly path: string;
  readonly meta: ProcedureMeta | undefined;
  readonly signal: AbortSignal | undefined;
  readonly getRawInput: () => Promise<unknown>;
};

/**
 * Applies backpressure: the mutation occupies the write window while it runs. Administrators and the admin socket are
 * exempt, so that they can always act.
 */
export const withBackpressure = async <T>(
  { ctx, meta, getRawInput }: MiddlewareOptions,
  run: () => Promise<T>,
): Promise<T> => {
  const writes = isExemptFromBackpressure(ctx) ? 0 : await countWrites(meta, getRawInput);
  const slot = writes === 0 ? null : requireServices(ctx).writes.enter(writes);
  try {
    const result = await run();
    slot?.leave(null);
    return result;
  } catch (error) {
    slot?.leave(fromTrpcError(error));
    throw error;
  }
};

const isExemptFromBackpressure = ({ actor, isLocal }: Pick<ApiContext, 'actor' | 'isLocal'>): boolean =>
  isLocal || actor === null || actor.role === 'admin';

const countWrites = async (meta: ProcedureMeta | undefined, rawInput: () => Promise<unknown>): Promise<number> =>
  meta?.writes === undefined ? 1 : Math.max(0, meta.writes(await rawInput().catch(() => null)));

const MAX_NO_SPACE_ATTEMPTS = 3;

/**
 * Retries a mutation that failed because the etcd database is full, after waiting for space to be freed. A full
 * database rejects every change, including changes that delete or cancel something. New jobs are rejected before they
 * reach etcd, so they do not trigger this retry.
 */
export const retryWhenFull = async <T>({ ctx, signal }: MiddlewareOptions, run: () => Promise<T>): Promise<T> => {
  for (let attempt = 1; ; attempt += 1) {
    try {
      return await run();
    } catch (error) {
      if (attempt === MAX_NO_SPACE_ATTEMPTS || !isEtcdFailure(fromTrpcError(error), 'no-space')) throw error;
      if (!(await ctx.services?.database.waitForSpace(signal ?? ctx.closing).catch(() => false))) throw error;
    }
  }
};

/** What a procedure has reported through `ctx.audit` so far. */
type AuditDetails = {
  target: string | null;
  subject: AuditEntry['subject'];
  before: unknown;
  after: unknown;
  removesSelf: boolean;
  accepted: readonly Consequence[];
};
const NO_AUDIT_DETAILS: AuditDetails = {
  target: null,
  subject: undefined,
  before: undefined,
  after: undefined,
  removesSelf: false,
  accepted: [],
};
type MutationCall = {
  readonly mutations: MutationService;
  readonly ctx: MiddlewareOptions['ctx'];
  readonly path: string;
  readonly rawInput: unknown;
  readonly isGroupCommit?: boolean | undefined;
};

/** The fields that the mutation middleware adds to the context. */
type MutationFields = { idempotency: Idempotency; audit: AuditNotes; consent?: Consent };
const UNRECORDED_FIELDS: MutationFields = {
  idempotency: { seed: () => randomBytes(32), isRetry: false },
  audit: { change: () => undefined, removesSelf: () => undefined },
};

/**
 * Runs each mutation at most once per idempotency key, and writes its audit entry before the response is sent. Adds
 * `idempotency`, `audit` and `consent` to the context. Queries and subscriptions pass through.
 *
 * The middleware runs after authorization and before input validation. A request that fails validation has changed
 * nothing and is not recorded.
 */
export const mutationMiddleware = t.middleware<MutationFields>((options) => {
  const next: Next = (ctx) => options.next({ ctx });
  if (options.type !== 'mutation') return next(UNRECORDED_FIELDS);
  return retryWhenFull(options, () =>
    options.meta?.record === 'never' ? runUnrecorded(options, next) : runAudited(options, next),
  );
});

type MiddlewareResult = Awaited<
  ReturnType<TRPCMiddlewareFunction<ApiContext, ProcedureMeta, object, MutationFields, unknown>>
>;
type Next = (ctx: MutationFields) => Promise<MiddlewareResult>;

/** Runs a mutation that declares `record: 'never'`, and throws its error if it fails. */
const runUnrecorded = async ({ ctx }: MiddlewareOptions, next: Next): Promise<MiddlewareResult> => {
  if (ctx.actor !== null && ctx.isAtClusterAddress === true) await ctx.services?.active.requireActive();
  const result = await next(UNRECORDED_FIELDS);
  if (!result.ok) throw result.error;
  return result;
};

/** Runs a mutation with auditing and idempotency, and throws its error if it fails. */
const runAudited = async (
  { ctx, path, meta, getRawInput, signal }: MiddlewareOptions,
  next: Next,
): Promise<MiddlewareResult> => {
  const details: AuditDetails = { ...NO_AUDIT_DETAILS };
  const audit = createAuditNotes(details);
  // Public procedures return sessions, so their responses are never stored, even for an authenticated caller.
  const record = meta?.record ?? (meta?.access === 'open' ? 'audit-only' : 'idempotent');
  const { budgets, mutations, protection } = requireServices(ctx);
  const rejection = mutations.getRejection?.() ?? null;
  if (rejection !== null) throw toTrpcError(rejection);
  const project = typeof meta?.project === 'object' ? ctx.projects?.current : null;
  const sentInput = withProject(await getRawInput(), project);
  // Only a manifest makes inner calls. The audit log shows that origin.
  const rawInput = ctx.isInnerCall === true ? { ...(sentInput as object), fromManifest: true } : sentInput;
  const call: MutationCall = { mutations, ctx, path, rawInput, isGroupCommit: meta?.isGroupCommit };
  const consent = createConsent({
    protection,
    confirmation: getStringField(rawInput, 'acceptConsequences') ?? undefined,
    reviewed: ctx.reviewedConsequences,
    onAccepted: (accepted) => Object.assign(details, { accepted }),
  });
  const results: MiddlewareResult[] = [];
  const execute = async (idempotency: Idempotency): Promise<MutationResult> => {
    Object.assign(details, NO_AUDIT_DETAILS);
    const result = await next({ idempotency, audit, consent });
    results.push(result);
    const outcome: Outcome = result.ok
      ? { ok: true, data: result.data }
      : { ok: false, error: fromTrpcError(result.error) };
    return toMutationResult(call, details, outcome);
  };
  const runWithinBudgets = async (actor: Actor): Promise<Outcome> => {
    const payer = ctx.projects === undefined ? null : findOwnProject(actor, meta, ctx.projects);
    const run = { key: record === 'idempotent' ? ctx.idempotencyKey : null, execute, signal: signal ?? ctx.closing };
    // Only key-value traffic is limited here, so that it never blocks VM operations or administration.
    const keyError =
      run.key !== null && meta?.rest?.tag === 'kv' ? await mutations.keyBudget?.findBudgetError(run.key) : null;
    if (keyError) return runAuthenticated(call, { ...run, isOneWrite: false, budgetError: keyError });
    let reservation: Reservation | null;
    try {
      reservation = await budgets.admitChange(actor, { project: payer, kind: getChangeKind(meta) }, run.signal);
    } catch (error) {
      if (run.key === null || !isAppError(error, 'RATE_LIMITED')) throw error;
      return runAuthenticated(call, { ...run, isOneWrite: false, budgetError: error });
    }
    return runAuthenticated(call, {
      ...run,
      // Only the general path writes a charge.
      isOneWrite: meta?.isOneWrite === true && reservation === null,
      budgetAccount: reservation?.account,
    }).finally(reservation?.release);
  };
  const outcome = await (ctx.actor === null ? runAnonymous(call, execute) : runWithinBudgets(ctx.actor)).catch(
    (error: unknown) => {
      throw toTrpcError(toAppError(error));
    },
  );
  // If the procedure ran in this call, prefer its original error, which may have more detail from tRPC.
  const lastResult = results.at(-1);
  if (!outcome.ok)
    throw lastResult?.ok === false && outcome.error.data.outcome !== 'unknown'
      ? lastResult.error
      : toTrpcError(outcome.error);
  // A retried request gets the stored result without calling `next`. The cast omits tRPC's marker, which only makes the
  // compiler check that a middleware returns the result of `next`.
  return { ok: true, data: outcome.data } as MiddlewareResult;
};

/**
 * Adds the project to the input that is audited and that identifies a retry. The default project is omitted, because a
 * request means the same with and without it.
 */
const withProject = (rawInput: unknown, project: string | null | undefined): unknown =>
  (project ?? DEFAULT_PROJECT) === DEFAULT_PROJECT || typeof (rawInput ?? {}) !== 'object'
    ? rawInput
    : { ...(rawInput as object), requestProject: project };

/**
 * Returns the services of the context.
 * @throws TRPCError for `STARTING` (or the context's authentication error) while the replica is starting.
 */
export const requireServices = ({ services, authError }: ApiContext): ApiServices => {
  if (services === null)
    throw toTrpcError(authError ?? new AppError('STARTING', { message: 'this replica is still starting' }));
  return services;
};

/**
 * Records in the audit log that an authenticated caller was denied a mutation. These entries are rate-limited. A
 * failure to write the entry is ignored, so that the caller still gets the original error.
 */
export const auditAccessDenied = async (
  ctx: ApiContext,
  denied: { path: string; rawInput: () => Promise<unknown>; error: AppError },
): Promise<void> => {
  const { services, actor } = ctx;
  if (services === null || actor === null) return;
  const call: MutationCall = {
    mutations: services.mutations,
    ctx,
    path: denied.path,
    rawInput: withProject(await denied.rawInput().catch(() => null), ctx.project),
  };
  const rejection = { ...toPlannedEntry(call), code: denied.error.code };
  await services.mutations.recordRejection(rejection, actor.budgetOwner);
};

type RunOptions = Pick<Mutation, 'key' | 'signal' | 'isOneWrite' | 'budgetAccount' | 'budgetError'> & {
  readonly execute: (idempotency: Idempotency) => Promise<MutationResult>;
};

const runAuthenticated = async (call: MutationCall, { execute, ...run }: RunOptions): Promise<Outcome> => {
  const { ctx } = call;
  // A retry is identified by what the client sent, because the first attempt can change how names resolve.
  const rawInput = ctx.projects === undefined ? call.rawInput : withProject(ctx.sentInput, ctx.project);
  const fence = ctx.isAtClusterAddress === true ? ctx.services?.active.fence() : undefined;
  const describeInGroup: Mutation['describeInGroup'] = call.isGroupCommit
    ? (outcome, change) => toMutationResult(call, { ...NO_AUDIT_DETAILS, ...change }, outcome)
    : undefined;
  return call.mutations.run(
    { identity: getCallerIdentity(ctx), rawInput, entry: toPlannedEntry(call), fence, describeInGroup, ...run },
    ({ idempotency }) => execute(idempotency),
  );
};

/**
 * Runs a mutation of an unauthenticated caller, such as a sign-in. The idempotency key is ignored, because two
 * anonymous callers could choose the same key, and the response (a session) is never stored. Anyone can cause a
 * rejection, so the audit entries for rejections are rate-limited.
 */
const runAnonymous = async (
  call: MutationCall,
  execute: (idempotency: Idempotency) => Promise<MutationResult>,
): Promise<Outcome> => {
  const execution = await execute(UNRECORDED_FIELDS.idempotency);
  const { outcome } = execution;
  if (outcome.ok) {
    const entry = {
      ...toPlannedEntry(call),
      actor: anonymousActor(findUserName(outcome.data) ?? findUserName(call.rawInput) ?? ''),
    };
    return call.mutations.run(
      { identity: 'anonymous', key: null, rawInput: null, entry, signal: call.ctx.closing, isOneWrite: false },
      async () => execution,
    );
  }
  if (shouldAuditRejection(outcome.error))
    await call.mutations.recordRejection({ ...toPlannedEntry(call), code: outcome.error.code });
  return outcome;
};

/**
 * Returns whether the rejection of an unauthenticated request belongs in the audit log. Server errors are not the
 * caller's fault, and a 2FA prompt is a normal step of signing in.
 */
const shouldAuditRejection = ({ code }: AppError): boolean =>
  getErrorDefinition(code).http < 500 &&
  !['INVALID_INPUT', 'CANCELLED', 'TWO_FACTOR_REQUIRED', 'SETUP_NEEDED'].includes(code);

const createAuditNotes = (details: AuditDetails): AuditNotes => ({
  change: (update) => {
    if (update.target !== undefined) details.target = update.target;
    if (update.subject !== undefined) details.subject = update.subject;
    if (update.before !== undefined) details.before = update.before;
    if (update.after !== undefined) details.after = update.after;
  },
  removesSelf: () => {
    details.removesSelf = true;
  },
});

const toMutationResult = (
  { mutations, path, rawInput }: MutationCall,
  details: AuditDetails,
  outcome: Outcome,
): MutationResult => ({
  outcome,
  target: details.target ?? findTarget(rawInput),
  ...(details.subject && { subject: details.subject }),
  ...(details.accepted.length > 0 && {
    input: mutations.auditText(path, toAuditedInput(rawInput, details.accepted)) ?? '{}',
  }),
  before: mutations.auditText(path, details.before),
  after: mutations.auditText(path, details.after),
  removesSelf: details.removesSelf,
});

/** Returns the fields of the audit entry that are known before the mutation runs. */
const toPlannedEntry = ({ mutations, ctx, path, rawInput }: MutationCall) => ({
  actor: ctx.actor === null ? anonymousActor(findUserName(rawInput) ?? '') : toAuditActor(ctx.actor),
  from: ctx.from,
  action: path,
  target: findTarget(rawInput),
  input: mutations.auditText(path, rawInput ?? {}) ?? '{}',
  requestId: ctx.requestId,
});

const toAuditActor = ({ kind, name, id, role }: Actor): AuditEntry['actor'] => ({ kind, name, id, role });

const anonymousActor = (name: string): AuditEntry['actor'] => ({
  kind: 'anonymous',
  name: toAuditString(name, 80),
  id: null,
  role: null,
});

/**
 * Returns the namespace for the caller's idempotency keys. It is the same on every replica and in all sessions of a
 * user, and differs between users.
 */
export const getCallerIdentity = ({ actor }: Pick<ApiContext, 'actor'>): string =>
  JSON.stringify([actor?.kind, actor?.id ?? actor?.name]);

/** Derives the audit entry's target from the input. A procedure can override it with `audit.change`. */
const findTarget = (rawInput: unknown): string => {
  const { metadata } = (rawInput ?? {}) as { readonly metadata?: unknown };
  const found =
    getStringField(rawInput, 'id') ??
    getStringField(rawInput, 'name') ??
    getStringField(rawInput, 'userName') ??
    getStringField(metadata, 'name') ??
    '';
  // Redact the value, because users sometimes paste a token into a name field.
  return toAuditString(found);
};

/** Returns the user name in a request's input or in a sign-in response, or null if there is none. */
const findUserName = (value: unknown): string | null => {
  if (typeof value !== 'object' || value === null) return null;
  return getStringField(value, 'userName') ?? ('user' in value ? getStringField(value.user, 'userName') : null);
};

const getStringField = (value: unknown, name: string): string | null => {
  if (typeof value !== 'object' || value === null) return null;
  const found: unknown = Object.entries(value).find(([key]) => key === name)?.[1];
  return typeof found === 'string' ? found : null;
};
