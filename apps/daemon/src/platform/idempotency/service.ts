/**
 * Every change happens once and is written down, however often it is asked for with the same idempotency key, on whichever replica.
 *
 * Owns: the row of a mutation under way, the first answer to a key, the seed that makes a repeat find what the first try made. The entry
 * of the audit log, the answer and the end of the row are one transaction. Never: knows what a mutation does, or who may do it.
 * The design is in DESIGN.md.
 *
 *   (nothing) → running → answered          the usual way
 *               running → retry → running   a try that failed, or died and was recorded as unknown
 */
import { createHash, createHmac } from 'node:crypto';
import { canonicalJson } from '@quorate/core/audit/canonical-json';
import { AppError, toAppError } from '@quorate/core/errors/app-error';
import { randomHex } from '@quorate/kit/ids';
import type { Here } from '../context';
import type { Stored } from '../store/records';
import type { Txn } from '../store/txn';
import {
  answerToKeep,
  contextOf,
  entryOf,
  finalityOf,
  isDefectOrOutage,
  isStoreGone,
  type Mutation,
  type OnceDeps,
  type Outcome,
  outcomeFrom,
  type Ran,
  type Request,
  type Run,
  SETTLE_HOPELESS_MS,
  SETTLE_MS,
  seedOf,
} from './mutation';
import { type AnswerRow, createOnceStore, type MutationRow, type OnceStore } from './store';
import { createSweep } from './sweep';

/** From the audit room. */
type Audit = {
  readonly append: OnceDeps['appendAudit'];
  readonly owe: OnceDeps['oweAudit'];
  readonly onOwed: OnceDeps['onAuditOwed'];
};

/** Opens the room. `sweep` is one turn of looking for changes whose replica died. */
export const openOnceRoom = (
  here: Pick<Here, 'clock' | 'clusterKey' | 'etcd' | 'failpoint' | 'logger' | 'self'>,
  { append, owe, onOwed }: Audit,
) => {
  const { clock, clusterKey, failpoint } = here;
  const store = createOnceStore(here.etcd, clock);
  const logger = here.logger.child({ component: 'audit' });
  const audit = { appendAudit: append, oweAudit: owe, onAuditOwed: onOwed };
  const { run, isAtWork } = createOnce({
    store,
    ...audit,
    clusterKey,
    clock,
    logger,
    replica: here.self().name,
    failpoint,
  });
  return { run, sweep: createSweep({ store, appendAudit: append, clock, isAtWork }) };
};
export type OnceRoom = ReturnType<typeof openOnceRoom>;

/** How long a repeat waits for a try that is under way elsewhere before it runs it again. */
const WAIT_MS = 500;
const WAIT_STEP_MS = 25;

type Held = {
  readonly id: string;
  readonly digest: string | null;
  readonly row: Stored<MutationRow>;
  readonly isRepeat: boolean;
};

export const createOnce = (deps: OnceDeps) => {
  /** Tries of this replica that are under way. */
  const inFlight = new Map<string, Promise<unknown>>();

  const execute = async (request: Request, run: Run): Promise<Outcome> => {
    const whole = request.mutation.isOneWrite ? await runOneWrite(deps, request, run) : null;
    if (whole !== null) return whole;
    const held = await begin(deps, request);
    if ('answer' in held) return held.answer;
    const ran = await run({ once: { seed: seedOf(deps, request), isRepeat: held.isRepeat } });
    deps.failpoint('once:ran');
    const outcome = await settle(deps, { mutation: request.mutation, held, ran }).catch((error: unknown) => {
      throw withUnknownOutcome(toAppError(error));
    });
    // "Not applied" describes only the last write. A change with several writes may have applied the earlier ones.
    const isPartial =
      !outcome.ok &&
      outcome.error.data.outcome === 'not-applied' &&
      isDefectOrOutage(outcome.error) &&
      outcome.error.code !== 'NO_SPACE';
    return isPartial ? { ok: false, error: withUnknownOutcome(outcome.error) } : outcome;
  };

  return {
    /** Ids of what this replica is at. */
    isAtWork: (id: string): boolean => inFlight.has(id),
    /**
     * Runs a mutation, or gives the first answer to its key. Resolves to the outcome, whatever it is; throws IDEMPOTENCY_MISMATCH,
     * CA_KEY_MISSING, and what etcd refuses with when nothing can be written: then a repeat of the key tells what became of it.
     */
    run: async (mutation: Mutation, run: Run): Promise<Outcome> => {
      if (mutation.key !== null && deps.clusterKey() === null)
        throw new AppError('CA_KEY_MISSING', {
          message: 'this replica cannot process idempotency keys yet, because it does not have the cluster key',
        });
      const id = mutation.key === null ? randomHex(32) : sha256(JSON.stringify([mutation.identity, mutation.key]));
      const digest = mutation.key === null ? null : digestOf(deps, mutation);
      for (;;) {
        const earlier = inFlight.get(id);
        if (earlier !== undefined) await untilSettled(earlier, mutation.signal);
        if (inFlight.has(id)) continue;
        const work = execute({ id, digest, mutation }, run);
        inFlight.set(id, work);
        try {
          return await work;
        } finally {
          inFlight.delete(id);
        }
      }
    },
  };
};

/** For an error that happened after the change had started to run. */
const withUnknownOutcome = (error: AppError): AppError =>
  new AppError(error.code, {
    message: 'the change may have been applied, but the replica could not confirm it',
    hint: 'Send the request again with the same Idempotency-Key to get the result. "quorate cluster status" shows the state of the cluster.',
    cause: error,
    data: { ...error.data, outcome: 'unknown' },
  });

const sha256 = (text: string): string => createHash('sha256').update(text).digest('hex');

/** Tells requests apart. Keyed, because inputs hold passwords, and whoever reads the store must not be able to try words against it. */
const digestOf = (deps: OnceDeps, { entry, rawInput }: Mutation): string =>
  createHmac('sha256', deps.clusterKey()?.deriveKey('once-request') ?? '')
    .update(canonicalJson({ procedure: entry.action, input: rawInput ?? null }))
    .digest('hex');

/** Waits for a try of this very process, which is known to live. */
const untilSettled = async (work: Promise<unknown>, signal: AbortSignal): Promise<void> => {
  let onAbort: () => void = () => undefined;
  const aborted = new Promise<never>((_, reject) => {
    onAbort = () => reject(toAppError(signal.reason));
    if (signal.aborted) onAbort();
    else signal.addEventListener('abort', onAbort, { once: true });
  });
  try {
    await Promise.race([
      work.then(
        () => undefined,
        () => undefined,
      ),
      aborted,
    ]);
  } finally {
    signal.removeEventListener('abort', onAbort);
  }
};

/** Holds the mutation for this try, or finds its answer. A try elsewhere gets a moment to end; then it is taken to be dead. */
const begin = async (
  deps: OnceDeps,
  { id, digest, mutation }: Request,
): Promise<Held | { readonly answer: Outcome }> => {
  const { store, clock } = deps;
  const { signal, fence } = mutation;
  const mine: MutationRow = {
    v: 1,
    phase: 'running',
    digest,
    tryId: randomHex(8),
    replica: deps.replica,
    startedAtMs: clock.now(),
    entry: mutation.entry,
  };
  const first = await store.begin(id, mine, { signal, fence });
  if (first.kind === 'begun') return { id, digest, row: first.row, isRepeat: false };
  let found: typeof first | null = first;
  for (let waitedMs = 0; ; ) {
    if (found === null) return begin(deps, { id, digest, mutation });
    if (found.kind === 'answered') return { answer: firstAnswer(deps, id, { row: found.row, digest }) };
    if (found.row.value.digest !== digest) throw mismatch();
    if (found.row.value.phase === 'retry' || waitedMs >= WAIT_MS) {
      const row = await store.takeOver(id, { row: found.row, next: mine }, { signal, fence });
      if (row !== null) return { id, digest, row, isRepeat: true };
      waitedMs = 0;
    }
    await clock.sleep(WAIT_STEP_MS, signal);
    waitedMs += WAIT_STEP_MS;
    const now = await store.find(id, { signal });
    found = now?.kind === 'begun' ? null : now;
  }
};

const mismatch = (): AppError =>
  new AppError('IDEMPOTENCY_MISMATCH', { message: 'this idempotency key was already used for a different request' });

/** The first answer to a key. Throws IDEMPOTENCY_MISMATCH for another request, DECRYPTION_FAILED when it can no longer be read. */
const firstAnswer = (
  deps: OnceDeps,
  id: string,
  { row, digest }: { row: AnswerRow; digest: string | null },
): Outcome => {
  if (row.digest !== digest) throw mismatch();
  const key = deps.clusterKey();
  if (key === null)
    throw new AppError('CA_KEY_MISSING', {
      message:
        'this replica cannot read the stored response for this idempotency key yet, because it does not have the cluster key',
    });
  return outcomeFrom(key.sealer.open(row.sealed, contextOf(id)).toString('utf8'));
};

type Done = { readonly mutation: Mutation; readonly held: Held; readonly ran: Ran };

/** Writes the entry and what a repeat will find, at once. */
const settle = async (deps: OnceDeps, done: Done): Promise<Outcome> => {
  const { held, ran } = done;
  const { outcome } = ran;
  const finality = finalityOf(outcome);
  if (finality === 'nothing' && !held.isRepeat) {
    // A row that stays is cleared away later; the caller need not wait for a store that does not answer.
    await deps.store.forget(held.id, held.row, { totalMs: SETTLE_HOPELESS_MS }).catch(() => undefined);
    return outcome;
  }
  try {
    return await record(deps, done);
  } catch (error) {
    // What failed is not made better by a second failure; what was done must not be called done before it is written down.
    if (outcome.ok && !ran.endsStore) throw error;
    deps.logger.warn(
      { action: done.mutation.entry.action, requestId: done.mutation.entry.requestId, err: error },
      'failed to write an audit log entry',
    );
    return outcome;
  }
};

const record = async (deps: OnceDeps, { mutation, held, ran }: Done): Promise<Outcome> => {
  const { outcome } = ran;
  const isHopeless = ran.endsStore || (!outcome.ok && isStoreGone(outcome.error));
  const totalMs = isHopeless ? SETTLE_HOPELESS_MS : SETTLE_MS;
  const entry = entryOf(mutation, ran);
  for (let { row } = held; ; ) {
    const appended = await deps.appendAudit(
      entry,
      deps.store.settle(held.id, row, settlementOf(deps, { ...held, row }, outcome)),
      {
        totalMs,
        signal: AbortSignal.timeout(2 * totalMs),
      },
    );
    if (appended.ok) return outcome;
    // Another try took this mutation over, thinking this one dead, or a sweep recorded it as unknown.
    const found = deps.store.foundIn(appended.reads);
    if (found?.kind === 'answered') return firstAnswer(deps, held.id, { row: found.row, digest: held.digest });
    if (found === null) return recordAlone(deps, { entry, outcome, totalMs });
    row = found.row;
  }
};

/** The row is gone (a sweep recorded a mutation without key, or a day went by): the entry is still owed. */
const recordAlone = async (
  deps: OnceDeps,
  { entry, outcome, totalMs }: { entry: ReturnType<typeof entryOf>; outcome: Outcome; totalMs: number },
): Promise<Outcome> => {
  await deps.appendAudit(
    entry,
    { compares: [], then: [], reads: [], holds: () => true },
    { totalMs, signal: AbortSignal.timeout(2 * totalMs) },
  );
  return outcome;
};

const settlementOf = (
  deps: OnceDeps,
  { id, digest, row }: Held,
  outcome: Outcome,
): Parameters<OnceStore['settle']>[2] => {
  if (digest === null) return { kind: 'forgotten' };
  const answer = answerToKeep(deps, { id, digest, startedAtMs: row.value.startedAtMs, outcome });
  return answer === null ? { kind: 'retry' } : { kind: 'answered', row: answer };
};

/**
 * The short way of a mutation that changes the store in one transaction: that one holds the change, its audit entry and the answer to its key.
 * It needs no row of its own: whoever dies, all of it is written or nothing. Whatever else there is (a refusal, an earlier answer, another try, a
 * record that changed meanwhile) is left to the long way, with nothing written. Resolves to the answer; null: nothing was written, and the long way has to
 * find out why. Throws what etcd refuses with.
 */
const runOneWrite = async (deps: OnceDeps, request: Request, run: Run): Promise<Outcome | null> => {
  const { id, digest, mutation } = request;
  const startedAtMs = deps.clock.now();
  const txns: Txn[] = [];
  const ran = await run({
    once: { seed: seedOf(deps, request), isRepeat: false, together: (txn) => void txns.push(txn) },
  });
  deps.failpoint('once:ran');
  const { outcome } = ran;
  const [change, ...others] = txns;
  if (!outcome.ok || change === undefined) return null;
  // The change goes first: it is there for good, so that an answer that was lost is known by it. That something is gone could be the work of others.
  if (others.length > 0 || change.then[0]?.kind !== 'put')
    throw new AppError('INTERNAL', {
      message: `${mutation.entry.action} is declared as a single write, so it must be one transaction that starts with a put`,
    });
  const whole = {
    compares: [...change.compares, ...(mutation.fence ? [mutation.fence] : [])],
    then: [...change.then, deps.oweAudit(entryOf(mutation, ran))],
  };
  const answer = answerToKeep(deps, { id, digest, startedAtMs, outcome });
  const isWritten = await deps.store.whole(
    { id: digest === null ? null : id, change: whole, answer },
    { signal: mutation.signal },
  );
  if (!isWritten) return null;
  deps.onAuditOwed();
  return outcome;
};
