/**
 * The chain of the audit log: each entry holds the hash of the one before, so that no entry can be changed, left out or slipped in
 * without every later hash changing. Hashing comes from the caller: this runs in a replica, in the client and in a browser alike.
 */
import type { AuditEntry, VerifyAuditOutput } from '../api/audit';
import { canonicalJson } from './canonical-json';

/** SHA-256 of a text in UTF-8, as 64 hexadecimal digits. */
export type Sha256 = (text: string) => string;

/** What the first entry of all says stands before it. */
export const GENESIS_HASH = '0'.repeat(64);

/** Where a chain begins: the number of the first entry and the hash that it must name. */
export type ChainStart = { readonly firstSeq: number; readonly prevHash: string };
export const GENESIS: ChainStart = { firstSeq: 1, prevHash: GENESIS_HASH };

/** The hash that an entry must carry. */
export const hashOfEntry = (
  { hash: _, ...entry }: Omit<AuditEntry, 'hash'> & { readonly hash?: string },
  sha256: Sha256,
): string => sha256(canonicalJson(entry));

/** An entry with its hash. */
export const sealEntry = (entry: Omit<AuditEntry, 'hash'>, sha256: Sha256): AuditEntry => ({
  ...entry,
  hash: hashOfEntry(entry, sha256),
});

export type ChainCheck = {
  /** Looks at the next entry, oldest first. False once something is wrong: the rest need not be looked at. */
  readonly add: (entry: AuditEntry) => boolean;
  /** Something that is wrong in another way: an entry that cannot be read, a head that names another hash. The first counts. */
  readonly fail: (seq: number, words: string) => void;
  readonly report: () => VerifyAuditOutput;
};

/** A check over any number of entries that keeps none of them. `start` null: the chain begins with whatever entry comes first. */
export const createChainCheck = (sha256: Sha256, start: ChainStart | null): ChainCheck => {
  let report: VerifyAuditOutput = {
    ok: true,
    entries: 0,
    firstSeq: null,
    lastSeq: null,
    lastHash: null,
    problem: null,
  };
  let expected = start;
  const fail = (seq: number, words: string): void => {
    if (report.problem === null) report = { ...report, ok: false, problem: { seq, message: words } };
  };
  const add = (entry: AuditEntry): boolean => {
    if (report.problem !== null) return false;
    const due = expected ?? { firstSeq: entry.seq, prevHash: entry.seq === 1 ? GENESIS_HASH : entry.prevHash };
    const words = wrongWith(entry, due, sha256);
    if (words !== null) {
      fail(Math.min(entry.seq, due.firstSeq), words);
      return false;
    }
    expected = { firstSeq: entry.seq + 1, prevHash: entry.hash };
    report = {
      ...report,
      entries: report.entries + 1,
      firstSeq: report.firstSeq ?? entry.seq,
      lastSeq: entry.seq,
      lastHash: entry.hash,
    };
    return true;
  };
  return { add, fail, report: () => report };
};

const wrongWith = (entry: AuditEntry, due: ChainStart, sha256: Sha256): string | null => {
  if (entry.seq > due.firstSeq) return `audit log entry ${due.firstSeq} is missing (the next entry is ${entry.seq})`;
  if (entry.seq < due.firstSeq) return `audit log entry ${entry.seq} is out of order (expected entry ${due.firstSeq})`;
  if (entry.prevHash !== due.prevHash)
    return `audit log entry ${entry.seq} does not match the hash of the previous entry, so one of the two was modified`;
  return entry.hash === hashOfEntry(entry, sha256)
    ? null
    : `audit log entry ${entry.seq} was modified (its hash does not match its content)`;
};
