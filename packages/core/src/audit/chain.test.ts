import { createHash } from 'node:crypto';
import { describe, expect, it } from 'vitest';
import { canonicalJson } from './canonical-json';
import { createChainVerifier, GENESIS, GENESIS_HASH, withEntryHash } from './chain';
import type { AuditEntry } from './entry';

const sha256 = (text: string) => createHash('sha256').update(text).digest('hex');

const createChain = (length: number): AuditEntry[] => {
  const entries: AuditEntry[] = [];
  for (let seq = 1; seq <= length; seq += 1) {
    const draft: Omit<AuditEntry, 'hash'> = {
      v: 1,
      class: 'security',
      totalBytes: 500 * seq,
      seq,
      at: '2026-01-02T03:04:05.000Z',
      actor: { kind: 'session', name: 'ada', id: 'u1', role: 'admin' },
      from: '10.0.0.9',
      replica: 'n1',
      action: 'joinTokens.create',
      target: `tok-${seq}`,
      input: '{"kind":"cluster"}',
      before: null,
      after: null,
      result: 'done',
      code: null,
      requestId: 'r-1',
      prevHash: entries.at(-1)?.hash ?? GENESIS_HASH,
    };
    entries.push(withEntryHash(draft, sha256));
  }
  return entries;
};

const verifyChain = (entries: readonly AuditEntry[], start: Parameters<typeof createChainVerifier>[1] = GENESIS) => {
  const verifier = createChainVerifier(sha256, start);
  for (const entry of entries) if (!verifier.add(entry)) break;
  return verifier.report();
};
const replaceEntry = (entries: readonly AuditEntry[], seq: number, overrides: Partial<AuditEntry>) =>
  entries.map((entry) => (entry.seq === seq ? { ...entry, ...overrides } : entry));

describe('canonicalJson', () => {
  it('produces the same text regardless of key order', () => {
    expect(canonicalJson({ b: [1, { d: null, c: 'x' }], a: undefined, A: true })).toBe(
      '{"A":true,"b":[1,{"c":"x","d":null}]}',
    );
    expect(canonicalJson({ y: 1, x: 2 })).toBe(canonicalJson({ x: 2, y: 1 }));
  });

  it('produces different text for different values', () => {
    expect(canonicalJson({ a: '1' })).not.toBe(canonicalJson({ a: 1 }));
    expect(canonicalJson([1, 2])).not.toBe(canonicalJson([12]));
    expect(canonicalJson({ a: '"},{"' })).toBe('{"a":"\\"},{\\""}');
  });

  it('serializes undefined as null', () => {
    expect(canonicalJson(undefined)).toBe('null');
    expect(canonicalJson([undefined])).toBe('[null]');
  });
});

describe('audit log hash chain verification', () => {
  const entries = createChain(5);

  it('accepts an unmodified chain', () => {
    expect(verifyChain(entries)).toEqual({
      ok: true,
      entries: 5,
      firstSeq: 1,
      lastSeq: 5,
      lastHash: entries[4]?.hash,
      problem: null,
    });
  });

  it('verifies from a given start, or from the first entry if no start is given', () => {
    expect(verifyChain(entries.slice(2), { firstSeq: 3, prevHash: entries[1]?.hash ?? '' })).toMatchObject({
      ok: true,
      entries: 3,
      firstSeq: 3,
    });
    expect(verifyChain(entries.slice(2), null)).toMatchObject({ ok: true, entries: 3, firstSeq: 3 });
  });

  it.each(['actor', 'at', 'target', 'result', 'input', 'requestId'] as const)(
    'detects a modified %s field',
    (field) => {
      const overrides =
        field === 'actor'
          ? { actor: { kind: 'session' as const, name: 'eve', id: 'u1', role: 'admin' } }
          : { [field]: field === 'result' ? 'failed' : 'other' };
      expect(verifyChain(replaceEntry(entries, 3, overrides))).toMatchObject({ ok: false, problem: { seq: 3 } });
    },
  );

  it('detects a modified entry with a recomputed hash at the following entry', () => {
    const third = entries[2];
    if (third === undefined) throw new Error('the chain has no third entry');
    const forged = withEntryHash({ ...third, target: 'other' }, sha256);
    expect(verifyChain(replaceEntry(entries, 3, forged))).toMatchObject({ ok: false, entries: 3, problem: { seq: 4 } });
  });

  it('detects missing, duplicated and out-of-order entries', () => {
    expect(verifyChain(entries.filter(({ seq }) => seq !== 3))).toMatchObject({
      ok: false,
      problem: { seq: 3, message: 'audit log entry 3 is missing (the next entry is 4)' },
    });
    expect(verifyChain([...entries.slice(0, 3), ...entries.slice(2)])).toMatchObject({
      ok: false,
      problem: { seq: 3 },
    });
    expect(verifyChain(entries.slice(1))).toMatchObject({ ok: false, problem: { seq: 1 } });
  });

  it('detects a log whose first entries were removed and whose remaining entries were renumbered', () => {
    const [first, ...rest] = createChain(3);
    if (first === undefined) throw new Error('the chain is empty');
    expect(verifyChain([{ ...first, prevHash: 'ab'.repeat(32) }, ...rest], null)).toMatchObject({
      ok: false,
      problem: { seq: 1 },
    });
  });

  it('reports only the first of several problems', () => {
    const verifier = createChainVerifier(sha256, GENESIS);
    verifier.fail(7, 'unreadable');
    verifier.fail(8, 'later');
    expect(verifier.report().problem).toEqual({ seq: 7, message: 'unreadable' });
  });
});
