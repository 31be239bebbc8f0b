/**
 * The hash chain of the audit log. Each entry contains the hash of the previous entry, so modifying, removing or
 * inserting an entry changes all later hashes. The caller supplies the hash function, because this code runs in the
 * daemon, in the client and in the browser.
 */

import * as z from 'zod';
import { canonicalJson } from './canonical-json';
import { type AuditClass, AuditClassSchema, type AuditEntry } from './entry';

/** The result of verifying one hash chain from the oldest retained entry to the newest. */
const ChainReportSchema = z.object({
  ok: z.boolean(),
  entries: z.number().int(),
  firstSeq: z.number().int().nullable(),
  lastSeq: z.number().int().nullable(),
  lastHash: z.string().nullable(),
  /** The first invalid entry and a description of the problem, or null if the chain is valid. */
  problem: z.object({ seq: z.number().int(), message: z.string() }).nullable(),
});
export type ChainReport = z.infer<typeof ChainReportSchema>;

/**
 * `POST /v1/audit/verify`. `ok`, `entries` and `problem` cover all classes. `firstSeq`, `lastSeq` and `lastHash` belong
 * to the class `security`. `chains` has the result for each class that has entries or a problem.
 */
export const VerifyAuditOutputSchema = ChainReportSchema.extend({
  chains: z.array(ChainReportSchema.extend({ class: AuditClassSchema })),
});
export type VerifyAuditOutput = z.infer<typeof VerifyAuditOutputSchema>;

/** Combines the results for the classes. A problem outside the class `security` names its class. */
export const combineChainReports = (
  reports: readonly (ChainReport & { readonly class: AuditClass })[],
): VerifyAuditOutput => {
  const chains = reports.filter(({ ok, entries }) => !ok || entries > 0);
  const security = chains.find((chain) => chain.class === 'security');
  const problems = chains.flatMap(({ class: name, problem }) => {
    if (problem === null) return [];
    return [name === 'security' ? problem : { ...problem, message: `${problem.message} (class ${name})` }];
  });
  return {
    ok: chains.every(({ ok }) => ok),
    entries: chains.reduce((sum, { entries }) => sum + entries, 0),
    firstSeq: security?.firstSeq ?? null,
    lastSeq: security?.lastSeq ?? null,
    lastHash: security?.lastHash ?? null,
    problem: problems[0] ?? null,
    chains,
  };
};

/** Returns the SHA-256 hash of a UTF-8 string as 64 hexadecimal digits. */
export type Sha256 = (text: string) => string;

/** The `prevHash` of the very first audit log entry. */
export const GENESIS_HASH = '0'.repeat(64);

/** The start of a chain: the sequence number and the `prevHash` that its first entry must have. */
export type ChainStart = { readonly firstSeq: number; readonly prevHash: string };
/** The start of a complete audit log. */
export const GENESIS: ChainStart = { firstSeq: 1, prevHash: GENESIS_HASH };

/** Computes the hash of an entry from all of its fields except `hash`. */
export const computeEntryHash = (
  { hash: _, ...entry }: Omit<AuditEntry, 'hash'> & { readonly hash?: string },
  sha256: Sha256,
): string => sha256(canonicalJson(entry));

export const withEntryHash = (entry: Omit<AuditEntry, 'hash'>, sha256: Sha256): AuditEntry => ({
  ...entry,
  hash: computeEntryHash(entry, sha256),
});

/** Verifies audit log entries one at a time. `report` returns the result so far. */
export type ChainVerifier = {
  /** Verifies the next entry, oldest first. Returns false once a problem was found, so that the caller can stop. */
  readonly add: (entry: AuditEntry) => boolean;
  /**
   * Records a problem that the caller found, such as an unreadable entry or a head record with a different hash. Only
   * the first problem is kept.
   */
  readonly fail: (seq: number, message: string) => void;
  readonly report: () => ChainReport;
};

/**
 * Creates a verifier that checks any number of entries in constant memory.
 *
 * @param start - The expected start of the chain, or null to start at whichever entry is added first.
 */
export const createChainVerifier = (sha256: Sha256, start: ChainStart | null): ChainVerifier => {
  let report: ChainReport = {
    ok: true,
    entries: 0,
    firstSeq: null,
    lastSeq: null,
    lastHash: null,
    problem: null,
  };
  let expected = start;
  const fail = (seq: number, message: string): void => {
    if (report.problem === null) report = { ...report, ok: false, problem: { seq, message } };
  };
  const add = (entry: AuditEntry): boolean => {
    if (report.problem !== null) return false;
    const expectedLink = expected ?? { firstSeq: entry.seq, prevHash: entry.seq === 1 ? GENESIS_HASH : entry.prevHash };
    const message = findChainProblem(entry, expectedLink, sha256);
    if (message !== null) {
      fail(Math.min(entry.seq, expectedLink.firstSeq), message);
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

/** Returns a message that describes how the entry breaks the chain, or null if the entry is valid. */
const findChainProblem = (entry: AuditEntry, expected: ChainStart, sha256: Sha256): string | null => {
  if (entry.seq > expected.firstSeq)
    return `audit log entry ${expected.firstSeq} is missing (the next entry is ${entry.seq})`;
  if (entry.seq < expected.firstSeq)
    return `audit log entry ${entry.seq} is out of order (expected entry ${expected.firstSeq})`;
  if (entry.prevHash !== expected.prevHash)
    return `audit log entry ${entry.seq} does not match the hash of the previous entry, so one of the two was modified`;
  return entry.hash === computeEntryHash(entry, sha256)
    ? null
    : `audit log entry ${entry.seq} was modified (its hash does not match its content)`;
};
