/**
 * Commits the key-value changes of one replica in groups. Each round reads the state once, decides the waiting changes
 * in order, and commits them with their audit entries and stored responses in one transaction. See DESIGN.md.
 */
import { setImmediate } from 'node:timers/promises';
import { AppError, toAppError } from '@quorate/core/errors/app-error';
import { MAX_TXN_OPS } from '@quorate/etcd/arguments';
import type { Clock } from '@quorate/kit/clock';
import type { GroupMember, Outcome } from '../../../platform/store/group-member';
import type { RecordsEtcd } from '../../../platform/store/records';
import { commit, type Txn } from '../../../platform/store/txn';
import { createCommitPlan, type KvChange } from './plan-commit';
import { type KvState, readState, toUpdateTxn } from './store';
import { GET_ANY_TICKET, toEndOfTurn, waitForTurn } from './turns';

type WriterDeps = {
  readonly etcd: RecordsEtcd;
  readonly clock: Clock;
  readonly replica: string;
  readonly getQuotaBytes: () => number;
  /** Aborts at shutdown. */
  readonly signal: AbortSignal;
};
type Request = { readonly change: KvChange; readonly member: GroupMember; readonly signal: AbortSignal };
type Pending = Request & { readonly resolve: (outcome: Outcome) => void };
type Decided = { readonly pending: Pending; readonly outcome: Outcome; readonly txn: Txn };

/** A change needs at most four reads, comparisons or writes. The rest is left for those of the commit itself. */
const MAX_CHANGES = Math.floor(MAX_TXN_OPS / 5);
/** etcd accepts 1.5 MiB. The change that crosses this limit adds at most 250 KB. */
const MAX_COMMIT_BYTES = 1_000_000;

/**
 * Returns the function that submits a change. It never rejects: an etcd error is also reported as an outcome, with
 * `data.outcome` set to `unknown` if the change may have been applied.
 */
export const createKvWriter = (deps: WriterDeps): ((request: Request) => Promise<Outcome>) => {
  const { etcd, replica } = deps;
  const waiting = new Set<Pending>();
  let isDraining = false;

  const settle = (pending: Pending, outcome: Outcome): void => {
    waiting.delete(pending);
    pending.resolve(outcome);
  };

  const selectGroup = (): Pending[] => {
    const group: Pending[] = [];
    for (const pending of waiting) {
      if (pending.signal.aborted) settle(pending, toNotApplied(pending.signal.reason));
      else if (group.push(pending) === MAX_CHANGES) break;
    }
    return group;
  };

  /** Resolves to `blocked` if this replica must wait for its turn. Throws only before the commit was sent. */
  const runRound = async (hasTurn: boolean): Promise<'done' | 'blocked'> => {
    const group = selectGroup();
    // A turn always ends with a commit, which deletes the ticket.
    if (group.length === 0 && !hasTurn) return 'done';
    const memberReads = group.flatMap(({ member }) => member.reads.map((key) => ({ kind: 'get', key }) as const));
    const changedKeys = group.map(({ change }) => change.key);
    const { state, others } = await readState(etcd, { changedKeys, others: [GET_ANY_TICKET, ...memberReads] });
    const [ticket, ...found] = others;
    if (ticket && !hasTurn) return 'blocked';
    const undecided: Pending[] = [];
    for (const pending of group) {
      const outcome = pending.member.findOutcome(found.splice(0, pending.member.reads.length));
      if (outcome === null) undecided.push(pending);
      else settle(pending, outcome);
    }
    if (undecided.length === 0 && !hasTurn) return 'done';

    const { decided, update } = planGroup(deps, state, undecided);
    const own = toUpdateTxn(state, update, replica);
    const compares = [...own.compares, ...decided.flatMap(({ txn }) => txn.compares)];
    const then = [...own.then, toEndOfTurn(replica), ...decided.flatMap(({ txn }) => txn.then)];
    try {
      if (!(await commit({ etcd }, { compares, then })).ok) return 'blocked';
      for (const { pending, outcome } of decided) settle(pending, outcome);
    } catch (error) {
      for (const { pending } of decided) settle(pending, { ok: false, error: toAppError(error) });
    }
    return 'done';
  };

  const drain = async (): Promise<void> => {
    isDraining = true;
    while (waiting.size > 0) {
      // Requests that have already arrived join the group, and the previous group's responses are sent first.
      await setImmediate();
      try {
        for (let hasTurn = false; (await runRound(hasTurn)) === 'blocked'; hasTurn = true) await waitForTurn(deps);
      } catch (error) {
        // The changes of later rounds fail too, so that they do not wait for one timeout after another.
        const outcome = toNotApplied(error);
        for (const pending of waiting) settle(pending, outcome);
      }
    }
    isDraining = false;
  };

  return (request) =>
    new Promise((resolve) => {
      waiting.add({ ...request, resolve });
      if (!isDraining) void drain();
    });
};

/** Decides the changes that fit in one commit. The others keep their place at the front of the queue. */
const planGroup = ({ clock, getQuotaBytes }: WriterDeps, state: KvState, group: readonly Pending[]) => {
  const plan = createCommitPlan(state, { quotaBytes: getQuotaBytes(), nowMs: clock.now() });
  const decided: Decided[] = [];
  let bytes = 0;
  for (const pending of group) {
    if (bytes >= MAX_COMMIT_BYTES) break;
    const decision = plan.decide(pending.change);
    if (decision === null) continue;
    const txn = pending.member.toTxn(decision.outcome, decision.audit);
    decided.push({ pending, outcome: decision.outcome, txn });
    bytes += decision.writtenBytes;
    for (const op of txn.then) bytes += op.key.length + (op.kind === 'put' ? op.value.length : 0);
  }
  return { decided, update: plan.toUpdate() };
};

/** Reports a failure before the commit. The original error can describe an unknown outcome of a read or a ticket. */
const toNotApplied = (thrown: unknown): Outcome => {
  const cause = toAppError(thrown);
  const message = 'the key was not changed, because the write could not be started';
  const data = { ...cause.data, outcome: 'not-applied' };
  return { ok: false, error: new AppError(cause.code, { message, cause, data }) };
};
