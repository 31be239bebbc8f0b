/**
 * Batches the transactions of concurrent callers into one etcd transaction (group commit). Most of the cost of a small
 * write is the request and its Raft log entry.
 *
 * Each transaction stays atomic. If the batch fails, its transactions are retried individually and concurrently. No
 * caller therefore fails because of another, and the failed batch costs each caller one extra commit.
 */
import type { Op } from '@quorate/etcd/api';
import { MAX_TXN_OPS } from '@quorate/etcd/arguments';
import { isRetryableEtcdWrite } from '@quorate/etcd/errors';
import type { RecordsEtcd } from './records';
import { type CommitResult, commit, commitUnwitnessed, isApplied, type Txn } from './txn';

/** A batch's limits. etcd accepts `MAX_TXN_OPS` comparisons, as many operations and 1.5 MiB per transaction. */
const LIMITS = { ops: MAX_TXN_OPS, bytes: 1_000_000 };
/** The longest time that a batch waits for the commit in flight, which may have been lost in an election. */
const MAX_BATCH_WAIT_MS = 10;

type TxnWithReads = Txn & { readonly reads?: readonly string[] };
type BatchEntry = { readonly txn: TxnWithReads; readonly resolve: (result: Promise<CommitResult>) => void };

/**
 * Returns a function that commits like `commit`, but batches concurrent calls. A call is sent immediately if no other
 * commit is in flight.
 *
 * A transaction must have no `get` operations, and must start with a put that no other writer produces. The function
 * takes no abort signal, because a batch also contains the changes of other callers.
 */
export const createSharedCommit = (etcd: RecordsEtcd): ((txn: TxnWithReads) => Promise<CommitResult>) => {
  let batch: BatchEntry[] = [];
  let tryAdd = createBatchLimiter();
  let inFlight = 0;
  let timer: NodeJS.Timeout | undefined;

  const send = (): void => {
    const sent = batch;
    if (sent.length === 0) return;
    clearTimeout(timer);
    batch = [];
    tryAdd = createBatchLimiter();
    inFlight += 1;
    void commitBatch(etcd, sent).then(() => {
      inFlight -= 1;
      if (inFlight === 0) send();
    });
  };

  return (txn) =>
    new Promise((resolve) => {
      const fitsCurrentBatch = tryAdd(txn);
      if (!fitsCurrentBatch) send();
      const fitsAnyBatch = fitsCurrentBatch || tryAdd(txn);
      batch.push({ txn, resolve });
      if (inFlight === 0 || !fitsAnyBatch) send();
      else if (batch.length === 1) timer = setTimeout(send, MAX_BATCH_WAIT_MS);
    });
};

/** Commits a batch and resolves its entries. Resolves when the combined transaction has finished, and never rejects. */
const commitBatch = async (etcd: RecordsEtcd, batch: readonly BatchEntry[]): Promise<void> => {
  const [only] = batch;
  if (only !== undefined && batch.length === 1) {
    const single = commit({ etcd }, only.txn);
    only.resolve(single);
    return void (await single.catch(() => undefined));
  }
  // A batch has no single witness. If another writer duplicated the first write, all other transactions would be
  // reported as committed although they were lost.
  const combined = commitUnwitnessed(
    { etcd },
    { compares: batch.flatMap(({ txn }) => txn.compares), then: batch.flatMap(({ txn }) => txn.then), reads: [] },
  );
  const getResult = await combined.then(
    (result) => (txn: TxnWithReads) =>
      result.ok ? combined : result.isOutcomeUnknown ? commitUnlessApplied(etcd, txn) : commit({ etcd }, txn),
    (error: unknown) => (txn: TxnWithReads) => (isRetryableEtcdWrite(error) ? combined : commit({ etcd }, txn)),
  );
  for (const { txn, resolve } of batch) resolve(getResult(txn));
};

/**
 * Commits one transaction of a batch whose outcome is unknown. Also succeeds if the batch did apply the transaction.
 */
const commitUnlessApplied = async (etcd: RecordsEtcd, txn: TxnWithReads): Promise<CommitResult> => {
  const [witness] = txn.then;
  const result = await commit({ etcd }, { ...txn, reads: [witness?.key ?? '', ...(txn.reads ?? [])] });
  if (result.ok) return result;
  const [found = null, ...reads] = result.reads;
  return found !== null && witness !== undefined && isApplied(witness, found)
    ? { ok: true, revision: found.modRevision }
    : { ok: false, reads };
};

/**
 * Returns a function that tries to add a transaction to a batch, and returns whether it fits.
 *
 * A transaction does not fit if it exceeds the limits, uses a key range, or writes a key that the batch compares or
 * writes, or vice versa. etcd evaluates all comparisons before any write, so overlapping transactions would behave
 * differently in a batch than in sequence.
 */
export const createBatchLimiter = (limits = LIMITS): ((txn: Txn) => boolean) => {
  const compared = new Set<string>();
  const written = new Set<string>();
  const used = { compares: 0, ops: 0, bytes: 0 };
  return ({ compares, then }) => {
    const bytes =
      used.bytes + then.reduce((sum, op) => sum + op.key.length + (op.kind === 'put' ? op.value.length : 0), 0);
    if (bytes > limits.bytes || used.ops + then.length > limits.ops || used.compares + compares.length > limits.ops)
      return false;
    if (compares.some((compare) => !('key' in compare) || written.has(compare.key))) return false;
    if (then.some((op) => !isSingleKeyWrite(op) || written.has(op.key) || compared.has(op.key))) return false;
    for (const compare of compares) if ('key' in compare) compared.add(compare.key);
    for (const { key } of then) written.add(key);
    Object.assign(used, { bytes, ops: used.ops + then.length, compares: used.compares + compares.length });
    return true;
  };
};

const isSingleKeyWrite = (op: Op): boolean => op.kind === 'put' || (op.kind === 'delete' && op.through === undefined);
