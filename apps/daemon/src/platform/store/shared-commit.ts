/**
 * Transactions of different callers in one: most of what a small write costs, here and in etcd, is the call and its entry in the log. Each is as whole as it
 * would be alone. Where the common one is refused, each goes alone, all at once: so nobody fails for another's reason, and it costs them one commit more.
 */
import type { Op } from '@quorate/etcd/api';
import { isRetryableEtcdWrite } from '@quorate/etcd/errors';
import type { RecordsEtcd } from './records';
import { type CommitResult, commit, commitUnwitnessed, isApplied, type Txn } from './txn';

/** Of each kind; etcd takes 128, and 1.5 MiB. */
const LIMITS = { ops: 128, bytes: 1_000_000 };
/** Nobody waits longer for a transaction that is under way: it may be lost in an election. */
const GATHER_MS = 10;

type Reading = Txn & { readonly reads?: readonly string[] };
type Part = { readonly txn: Reading; readonly end: (result: Promise<CommitResult>) => void };

/**
 * Commits as `commit` does, and at once while nothing else is under way. For transactions that read nothing where they hold, and begin with a put that nobody
 * else writes alike. It takes no signal: what one caller has given up still holds the changes of others.
 */
export const createSharedCommit = (etcd: RecordsEtcd): ((txn: Reading) => Promise<CommitResult>) => {
  let parts: Part[] = [];
  let takes = createLoad();
  let underWay = 0;
  let timer: NodeJS.Timeout | undefined;

  const send = (): void => {
    const sent = parts;
    if (sent.length === 0) return;
    clearTimeout(timer);
    parts = [];
    takes = createLoad();
    underWay += 1;
    void commitParts(etcd, sent).then(() => {
      underWay -= 1;
      if (underWay === 0) send();
    });
  };

  return (txn) =>
    new Promise((end) => {
      const fitsThese = takes(txn);
      if (!fitsThese) send();
      const fitsAny = fitsThese || takes(txn);
      parts.push({ txn, end });
      if (underWay === 0 || !fitsAny) send();
      else if (parts.length === 1) timer = setTimeout(send, GATHER_MS);
    });
};

/** Resolves when the common transaction is over; never rejects. */
const commitParts = async (etcd: RecordsEtcd, parts: readonly Part[]): Promise<void> => {
  const [only] = parts;
  if (only !== undefined && parts.length === 1) {
    const own = commit({ etcd }, only.txn);
    only.end(own);
    return void (await own.catch(() => undefined));
  }
  // No first write speaks for the others: were it written alike by somebody else, they would be called written and be lost.
  const common = commitUnwitnessed(
    { etcd },
    { compares: parts.flatMap(({ txn }) => txn.compares), then: parts.flatMap(({ txn }) => txn.then), reads: [] },
  );
  const resultOf = await common.then(
    (result) => (txn: Reading) =>
      result.ok ? common : result.isUnsure ? commitUnlessApplied(etcd, txn) : commit({ etcd }, txn),
    (error: unknown) => (txn: Reading) => (isRetryableEtcdWrite(error) ? common : commit({ etcd }, txn)),
  );
  for (const { txn, end } of parts) end(resultOf(txn));
};

/** Alone, after a common one that may have been applied. */
const commitUnlessApplied = async (etcd: RecordsEtcd, txn: Reading): Promise<CommitResult> => {
  const [witness] = txn.then;
  const result = await commit({ etcd }, { ...txn, reads: [witness?.key ?? '', ...(txn.reads ?? [])] });
  if (result.ok) return result;
  const [found = null, ...reads] = result.reads;
  return found !== null && witness !== undefined && isApplied(witness, found)
    ? { ok: true, revision: found.modRevision }
    : { ok: false, reads };
};

/**
 * What goes into one transaction. The function takes another in, or says that it does not fit: by size, because it names a range, or because one of them writes
 * what the other compares or writes. All comparisons are made before any write, so such two would not do together what they do one after the other.
 */
export const createLoad = (limits = LIMITS): ((txn: Txn) => boolean) => {
  const compared = new Set<string>();
  const written = new Set<string>();
  const used = { compares: 0, ops: 0, bytes: 0 };
  return ({ compares, then }) => {
    const bytes =
      used.bytes + then.reduce((sum, op) => sum + op.key.length + (op.kind === 'put' ? op.value.length : 0), 0);
    if (bytes > limits.bytes || used.ops + then.length > limits.ops || used.compares + compares.length > limits.ops)
      return false;
    if (compares.some((one) => !('key' in one) || written.has(one.key))) return false;
    if (then.some((op) => !isOfOneKey(op) || written.has(op.key) || compared.has(op.key))) return false;
    for (const one of compares) if ('key' in one) compared.add(one.key);
    for (const { key } of then) written.add(key);
    Object.assign(used, { bytes, ops: used.ops + then.length, compares: used.compares + compares.length });
    return true;
  };
};

const isOfOneKey = (op: Op): boolean => op.kind === 'put' || (op.kind === 'delete' && op.through === undefined);
