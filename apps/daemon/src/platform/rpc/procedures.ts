/**
 * What every procedure is made from. Who may call it is declared in its `meta`, never coded: the bases below bring the rule, and one gate
 * checks role, scope and the state of the account. Mutations pass `onceMiddleware` behind the gate.
 */
import { randomBytes } from 'node:crypto';
import { type AccessRule, type Role, scopeAllows } from '@quorate/core/access/role';
import { roleAllows } from '@quorate/core/access/role-allows';
import type { AuditEntry } from '@quorate/core/api/audit';
import type { Consistency } from '@quorate/core/api/consistency';
import { isTooDeep, tooDeep } from '@quorate/core/api/depth';
import { AppError, toAppError } from '@quorate/core/errors/app-error';
import { errorRow } from '@quorate/core/errors/codes';
import { isEtcdFailure } from '@quorate/etcd/errors';
import { TRPCError, type TRPCMiddlewareFunction } from '@trpc/server';
import { auditWord } from '../audit/redact-input';
import type { Mutation, Outcome, Ran } from '../idempotency/mutation';
import type { AuditNotes, Once } from '../store/txn';
import type { Actor } from './actor';
import { createStreamGuard } from './guard-stream';
import { type ApiContext, type ProcedureMeta, restTags, t } from './init';
import type { ApiServices, MutationsPort } from './services';
import { appErrorOf, toTrpcError } from './trpc-error';

/** What tRPC tells a middleware of the call. */
type Passing = {
  readonly ctx: ApiContext;
  readonly path: string;
  readonly meta: ProcedureMeta | undefined;
  readonly signal: AbortSignal | undefined;
  readonly getRawInput: () => Promise<unknown>;
};

/**
 * Back-pressure at the edge: a mutation enters the window of writes before it runs and leaves it with its end. Administrators and the admin socket pass,
 * whose lane is always open, and what strangers may call, which has limits of its own.
 */
const inWindow = async <T>({ ctx, meta, getRawInput }: Passing, run: () => Promise<T>): Promise<T> => {
  const writes = isFree(ctx) || meta?.access === 'open' ? 0 : await writesOf(meta, getRawInput);
  const place = writes === 0 ? null : servicesOf(ctx).writes.enter(writes);
  try {
    const result = await run();
    place?.leave(null);
    return result;
  } catch (error) {
    place?.leave(appErrorOf(error));
    throw error;
  }
};

const isFree = ({ actor, isLocal }: Pick<ApiContext, 'actor' | 'isLocal'>): boolean =>
  isLocal || actor === null || actor.role === 'admin';

const writesOf = async (meta: ProcedureMeta | undefined, rawInput: () => Promise<unknown>): Promise<number> =>
  meta?.writes === undefined ? 1 : Math.max(0, meta.writes(await rawInput().catch(() => null)));

/** Of a call with a list of jobs: as many as it names. */
export const writesOfJobs = (rawInput: unknown): number => {
  const jobs = typeof rawInput === 'object' && rawInput !== null && 'jobs' in rawInput ? rawInput.jobs : null;
  return Array.isArray(jobs) ? Math.max(1, jobs.length) : 1;
};

const ROOM_TRIES = 3;

/**
 * A full database refuses every change, also one that deletes or ends something. So its space is reclaimed, and the change is made then, as if its caller had
 * repeated it. New jobs are refused before etcd is asked: for them nobody makes room.
 */
const withRoom = async <T>({ ctx, signal }: Passing, run: () => Promise<T>): Promise<T> => {
  for (let tries = 1; ; tries += 1) {
    try {
      return await run();
    } catch (error) {
      if (tries === ROOM_TRIES || !isEtcdFailure(appErrorOf(error), 'no-space')) throw error;
      if (!(await ctx.services?.database.untilRoom(signal ?? ctx.closing).catch(() => false))) throw error;
    }
  }
};

type Noted = { target: string | null; before: unknown; after: unknown; endsStore: boolean };
const NOTHING: Noted = { target: null, before: undefined, after: undefined, endsStore: false };
type Call = {
  readonly mutations: MutationsPort;
  readonly ctx: ApiContext;
  readonly path: string;
  readonly rawInput: unknown;
};

/** What the middleware adds to the context. */
type Recorded = { once: Once; audit: AuditNotes };
const UNRECORDED: Recorded = {
  once: { seed: () => randomBytes(32), isRepeat: false },
  audit: { change: () => undefined, endsStore: () => undefined },
};

/**
 * Every mutation passes here: it happens once per idempotency key, and leaves one entry in the audit log before its answer leaves. Queries pass untouched.
 * Sits behind the check of who may do it, in front of the procedure's own input: what is refused by the schema changed nothing and is not recorded.
 * Adds `once` and `audit` to the context.
 */
export const onceMiddleware = t.middleware<Recorded>((passing) => {
  const next: Next = (ctx) => passing.next({ ctx });
  if (passing.type !== 'mutation') return next(UNRECORDED);
  return withRoom(passing, () =>
    inWindow(passing, () => (passing.meta?.record === 'never' ? runUnrecorded(passing, next) : runOnce(passing, next))),
  );
});

type MiddlewareResult = Awaited<
  ReturnType<TRPCMiddlewareFunction<ApiContext, ProcedureMeta, object, Recorded, unknown>>
>;
type Next = (ctx: Recorded) => Promise<MiddlewareResult>;

/** Throws what it failed with. */
const runUnrecorded = async ({ ctx }: Passing, next: Next): Promise<MiddlewareResult> => {
  if (ctx.actor !== null && ctx.isAtClusterAddress === true) await ctx.services?.active.requireActive();
  const result = await next(UNRECORDED);
  if (!result.ok) throw result.error;
  return result;
};

/** Throws what it failed with. */
const runOnce = async ({ ctx, path, meta, getRawInput, signal }: Passing, next: Next): Promise<MiddlewareResult> => {
  const noted: Noted = { ...NOTHING };
  const audit = notesInto(noted);
  // What is open to everybody answers with sessions: such an answer is never kept, whoever asks.
  const record = meta?.record ?? (meta?.access === 'open' ? 'audit-only' : 'once');
  const { mutations } = servicesOf(ctx);
  const refusal = mutations.refusal?.() ?? null;
  if (refusal !== null) throw toTrpcError(refusal);
  const call: Call = { mutations, ctx, path, rawInput: await getRawInput() };
  const results: MiddlewareResult[] = [];
  const execute = async (once: Once): Promise<Ran> => {
    Object.assign(noted, NOTHING);
    const result = await next({ once, audit });
    results.push(result);
    const outcome: Outcome = result.ok
      ? { ok: true, data: result.data }
      : { ok: false, error: appErrorOf(result.error) };
    return ranOf(call, noted, outcome);
  };
  const run = {
    key: record === 'once' ? ctx.idempotencyKey : null,
    execute,
    signal: signal ?? ctx.closing,
    isOneWrite: meta?.isOneWrite === true,
  };
  const outcome = await (ctx.actor === null ? runOpen(call, execute) : runRecorded(call, run)).catch(
    (error: unknown) => {
      throw toTrpcError(toAppError(error));
    },
  );
  // The very error of this run where there was one: tRPC may have said more of it.
  const own = results.at(-1);
  if (!outcome.ok)
    throw own?.ok === false && outcome.error.data.outcome !== 'unknown' ? own.error : toTrpcError(outcome.error);
  // A repeated request gets the stored result without calling `next`. The cast omits tRPC's marker, which only makes
  // the compiler check that a middleware returns the result of `next`.
  return { ok: true, data: outcome.data } as MiddlewareResult;
};

/** Everything is refused while the replica starts. */
const servicesOf = ({ services, refusal }: ApiContext): ApiServices => {
  if (services === null)
    throw toTrpcError(refusal ?? new AppError('STARTING', { message: 'this replica is still starting' }));
  return services;
};

/** Throws also for what is not served on this listener. */
const servedBy = ({ ctx, meta }: Passing): ApiServices => {
  const services = servicesOf(ctx);
  if (meta?.localOnly === true && !ctx.isLocal)
    throw toTrpcError(
      new AppError('FORBIDDEN', {
        message: 'this operation is available only on the admin socket',
        hint: 'Run the command as root on a replica.',
      }),
    );
  return services;
};

/** No schema, and nothing else that goes down by recursion, sees an input without bounds; whichever way it came. */
const requireBounded = async ({ getRawInput }: Passing): Promise<void> => {
  const rawInput = await getRawInput().catch((error: unknown) => Promise.reject(withStatus(error)));
  if (isTooDeep(rawInput)) throw toTrpcError(tooDeep());
  if (namesPrototype(rawInput))
    throw toTrpcError(new AppError('INVALID_INPUT', { message: 'the field name "__proto__" is not allowed' }));
};

/** As REST refuses it: a payload goes on to programs that may merge it into their own objects. */
const namesPrototype = (value: unknown): boolean =>
  typeof value === 'object' &&
  value !== null &&
  (Object.hasOwn(value, '__proto__') || Object.values(value).some(namesPrototype));

/** Gives an error of ours the status that belongs to its code. */
const withStatus = (error: unknown): unknown => {
  const own = error instanceof TRPCError ? error.cause : error;
  return own instanceof AppError ? toTrpcError(own) : error;
};

/**
 * Lets through whom the declaration of the procedure admits; what a known caller was refused is written down.
 */
const gatedProcedure = t.procedure
  .use(async (passing) => {
    const { ctx, meta, path, type, getRawInput } = passing;
    const services = servedBy(passing);
    const actor = ctx.actor ?? (meta?.acceptsCookie === true ? ctx.cookie.actor() : null);
    if (actor === null) throw toTrpcError(strangerError(ctx, services));
    const refusal = refusalOf(actor, meta ?? {}, services.cluster.status().admissionRole);
    if (refusal !== null && type === 'mutation')
      await recordRefusal(ctx, { path, rawInput: getRawInput, error: refusal });
    if (refusal !== null) throw toTrpcError(refusal);
    await requireBounded(passing);
    const guard = type === 'subscription' ? createStreamGuard({ ...ctx, ...services.authenticate }) : null;
    const result = await passing.next({ ctx: { services, actor, closing: guard?.closing ?? ctx.closing } });
    if (!result.ok) throw withStatus(result.error);
    return guard === null ? result : { ...result, data: guard.watch(result.data) };
  })
  .use(onceMiddleware);

/** For everybody: what one needs before one can be known. */
export const openProcedure = t.procedure
  .meta({ access: 'open' })
  .use(async (passing) => {
    const services = servedBy(passing);
    await requireBounded(passing);
    const result = await passing.next({ ctx: { services } });
    if (!result.ok) throw withStatus(result.error);
    return result;
  })
  .use(onceMiddleware);
/** For every known caller, about the own account and session; also while the password must be changed. */
export const selfProcedure = gatedProcedure.meta({ access: 'self' });
export const viewerProcedure = gatedProcedure.meta({ access: 'viewer' });
export const operatorProcedure = gatedProcedure.meta({ access: 'operator' });
/** Lets a host in. */
export const admissionProcedure = gatedProcedure.meta({ access: 'admission' });
export const adminProcedure = gatedProcedure.meta({ access: 'admin' });

/** Why a caller that shows no valid credentials is refused. */
const strangerError = ({ refusal }: ApiContext, services: ApiServices): AppError => {
  if (refusal !== null) return refusal;
  if (services.session.options().needsSetup)
    return new AppError('SETUP_NEEDED', { message: 'no administrator account has been created yet' });
  return new AppError('UNAUTHENTICATED', { message: 'authentication is required' });
};

/** Why this known caller may not do what the declaration asks for; null when it may. `admissionRole`: the least role that may let hosts in. */
export const refusalOf = (actor: Actor, meta: ProcedureMeta, admissionRole: Role = 'admin'): AppError | null => {
  // A declaration without a rule is a mistake that a test finds; until then it admits administrators alone.
  const rule: AccessRule = meta.access ?? 'admin';
  if (rule === 'open' || rule === 'self') return null;
  if (actor.mustChangePassword)
    return new AppError('PASSWORD_CHANGE_REQUIRED', {
      message: `${actor.name} has a temporary password and must change it before continuing`,
    });
  if (!roleAllows(actor.role, rule, admissionRole) && rule === 'admission')
    return new AppError('FORBIDDEN', {
      message: `adding hosts to the cluster requires the ${admissionRole} role, but ${actor.name} has the ${actor.role} role`,
      hint: 'Adding hosts is restricted because root on a replica has administrator access. To allow operators to add hosts, set membership.admission_role: operator on every replica.',
      data: { neededRole: admissionRole, role: actor.role, setting: 'membership.admission_role' },
    });
  if (!roleAllows(actor.role, rule, admissionRole))
    return new AppError('FORBIDDEN', {
      message: `this operation requires the ${rule} role, but ${actor.name} has the ${actor.role} role`,
      data: { neededRole: rule, role: actor.role },
    });
  const scope = meta.scope ?? (meta.rest === undefined ? null : restTags[meta.rest.tag]);
  if (scope === null || scopeAllows(actor.scopes, scope)) return null;
  return new AppError('FORBIDDEN', {
    message: `the API token ${actor.name} does not have the ${scope} scope`,
    data: { neededScope: scope, scopes: actor.scopes },
  });
};

type Changer<A> = { readonly actor: A; readonly once: Once; readonly audit: AuditNotes; readonly closing: AbortSignal };

/** What a service that changes something is given about the call. */
export const changeOf = <A>({ actor, once, audit, closing }: Changer<A>, signal: AbortSignal | undefined) => ({
  actor,
  once,
  audit,
  signal: signal ?? closing,
});

/** What a local read says of itself. To be asked before it: what is confirmed meanwhile need not be in it. */
export const ageOf = (
  { services }: { readonly services: ApiServices },
  { consistency }: { readonly consistency?: Consistency },
) => (consistency === 'local' ? { maxAgeMs: services.maxAgeMs() } : {});

/** Records that a known caller was refused a mutation by its role or its scopes; within bounds, and never instead of the refusal. */
export const recordRefusal = async (
  ctx: ApiContext,
  refused: { path: string; rawInput: () => Promise<unknown>; error: AppError },
): Promise<void> => {
  const { services, actor } = ctx;
  if (services === null || actor === null) return;
  const call: Call = {
    mutations: services.mutations,
    ctx,
    path: refused.path,
    rawInput: await refused.rawInput().catch(() => null),
  };
  await services.mutations.refused({ ...plannedOf(call), code: refused.error.code }).catch(() => undefined);
};

type Run = Pick<Mutation, 'key' | 'signal' | 'isOneWrite'> & { readonly execute: (once: Once) => Promise<Ran> };

const runRecorded = async (call: Call, { execute, ...run }: Run): Promise<Outcome> => {
  const { ctx, rawInput } = call;
  const fence = ctx.isAtClusterAddress === true ? ctx.services?.active.fence() : undefined;
  return call.mutations.run(
    { identity: identityOf(ctx), rawInput, entry: plannedOf(call), fence, ...run },
    ({ once }) => execute(once),
  );
};

/**
 * Signing in and the like: nobody is known yet, so a key means nothing (two strangers may choose the same one), and an answer, which is a
 * session, is never kept. What is refused is recorded within bounds: strangers cause it.
 */
const runOpen = async (call: Call, execute: (once: Once) => Promise<Ran>): Promise<Outcome> => {
  const ran = await execute(UNRECORDED.once);
  const { outcome } = ran;
  if (outcome.ok) {
    const entry = { ...plannedOf(call), actor: anonymous(userNameIn(outcome.data) ?? userNameIn(call.rawInput) ?? '') };
    return call.mutations.run(
      { identity: 'anonymous', key: null, rawInput: null, entry, signal: call.ctx.closing, isOneWrite: false },
      async () => ran,
    );
  }
  if (isRefusedStranger(outcome.error))
    await call.mutations.refused({ ...plannedOf(call), code: outcome.error.code }).catch(() => undefined);
  return outcome;
};

/** What failed is not the stranger's doing; being asked for the second factor is the usual way in. */
const isRefusedStranger = ({ code }: AppError): boolean =>
  errorRow(code).http < 500 && !['INVALID_INPUT', 'CANCELLED', 'TWO_FACTOR_REQUIRED', 'SETUP_NEEDED'].includes(code);

const notesInto = (noted: Noted): AuditNotes => ({
  change: (part) => {
    if (part.target !== undefined) noted.target = part.target;
    if (part.before !== undefined) noted.before = part.before;
    if (part.after !== undefined) noted.after = part.after;
  },
  endsStore: () => {
    noted.endsStore = true;
  },
});

const ranOf = ({ mutations, path, rawInput }: Call, noted: Noted, outcome: Outcome): Ran => ({
  outcome,
  target: noted.target ?? targetIn(rawInput),
  before: mutations.auditText(path, noted.before),
  after: mutations.auditText(path, noted.after),
  endsStore: noted.endsStore,
});

const plannedOf = ({ mutations, ctx, path, rawInput }: Call) => ({
  actor: ctx.actor === null ? anonymous(userNameIn(rawInput) ?? '') : actorOf(ctx.actor),
  from: ctx.from,
  action: path,
  target: targetIn(rawInput),
  input: mutations.auditText(path, rawInput ?? {}) ?? '{}',
  requestId: ctx.requestId,
});

const actorOf = ({ kind, name, id, role }: Actor): AuditEntry['actor'] => ({ kind, name, id, role });

const anonymous = (name: string): AuditEntry['actor'] => ({
  kind: 'anonymous',
  name: auditWord(name, 80),
  id: null,
  role: null,
});

/** The same person on every replica and in every session of theirs; keys of different people never meet. */
export const identityOf = ({ actor }: Pick<ApiContext, 'actor'>): string =>
  JSON.stringify([actor?.kind, actor?.id ?? actor?.name]);

/** What a change is done to, unless the procedure says it better. */
const targetIn = (rawInput: unknown): string => {
  const found = textIn(rawInput, 'id') ?? textIn(rawInput, 'name') ?? textIn(rawInput, 'userName') ?? '';
  // A token is pasted where a name belongs sooner than one thinks.
  return auditWord(found);
};

/** In an input, or in the answer to a sign-in. */
const userNameIn = (value: unknown): string | null => {
  if (typeof value !== 'object' || value === null) return null;
  return textIn(value, 'userName') ?? ('user' in value ? textIn(value.user, 'userName') : null);
};

const textIn = (value: unknown, name: string): string | null => {
  if (typeof value !== 'object' || value === null) return null;
  const found: unknown = Object.entries(value).find(([key]) => key === name)?.[1];
  return typeof found === 'string' ? found : null;
};
