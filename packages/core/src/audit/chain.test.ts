import { createHash } from 'node:crypto';
import { describe, expect, it } from 'vitest';
import type { AuditEntry } from '../api/audit';
import { canonicalJson } from './canonical-json';
import { createChainCheck, GENESIS, GENESIS_HASH, sealEntry } from './chain';

const sha256 = (text: string) => createHash('sha256').update(text).digest('hex');

const chain = (length: number): AuditEntry[] => {
  const entries: AuditEntry[] = [];
  for (let seq = 1; seq <= length; seq += 1) {
    const draft: Omit<AuditEntry, 'hash'> = {
      v: 1,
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
    entries.push(sealEntry(draft, sha256));
  }
  return entries;
};

const check = (entries: readonly AuditEntry[], start: Parameters<typeof createChainCheck>[1] = GENESIS) => {
  const one = createChainCheck(sha256, start);
  for (const entry of entries) if (!one.add(entry)) break;
  return one.report();
};
const replaced = (entries: readonly AuditEntry[], seq: number, part: Partial<AuditEntry>) =>
  entries.map((entry) => (entry.seq === seq ? { ...entry, ...part } : entry));

describe('canonical JSON', () => {
  it('is one text, whatever the order of the keys', () => {
    expect(canonicalJson({ b: [1, { d: null, c: 'x' }], a: undefined, A: true })).toBe(
      '{"A":true,"b":[1,{"c":"x","d":null}]}',
    );
    expect(canonicalJson({ y: 1, x: 2 })).toBe(canonicalJson({ x: 2, y: 1 }));
  });

  it('tells apart what differs', () => {
    expect(canonicalJson({ a: '1' })).not.toBe(canonicalJson({ a: 1 }));
    expect(canonicalJson([1, 2])).not.toBe(canonicalJson([12]));
    expect(canonicalJson({ a: '"},{"' })).toBe('{"a":"\\"},{\\""}');
  });

  it('of nothing is null', () => {
    expect(canonicalJson(undefined)).toBe('null');
    expect(canonicalJson([undefined])).toBe('[null]');
  });
});

describe('the chain of the audit log', () => {
  const entries = chain(5);

  it('holds when nothing was touched', () => {
    expect(check(entries)).toEqual({
      ok: true,
      entries: 5,
      firstSeq: 1,
      lastSeq: 5,
      lastHash: entries[4]?.hash,
      problem: null,
    });
  });

  it('holds from an anchor on, and from any entry when none is named', () => {
    expect(check(entries.slice(2), { firstSeq: 3, prevHash: entries[1]?.hash ?? '' })).toMatchObject({
      ok: true,
      entries: 3,
      firstSeq: 3,
    });
    expect(check(entries.slice(2), null)).toMatchObject({ ok: true, entries: 3, firstSeq: 3 });
  });

  it.each(['actor', 'at', 'target', 'result', 'input', 'requestId'] as const)('shows a changed %s', (field) => {
    const part =
      field === 'actor'
        ? { actor: { kind: 'session' as const, name: 'eve', id: 'u1', role: 'admin' } }
        : { [field]: field === 'result' ? 'failed' : 'other' };
    expect(check(replaced(entries, 3, part))).toMatchObject({ ok: false, problem: { seq: 3 } });
  });

  it('shows an entry that was changed together with its own hash, at the next one', () => {
    const third = entries[2];
    if (third === undefined) throw new Error('it was just made');
    const forged = sealEntry({ ...third, target: 'other' }, sha256);
    expect(check(replaced(entries, 3, forged))).toMatchObject({ ok: false, entries: 3, problem: { seq: 4 } });
  });

  it('shows an entry that is missing, doubled or in the wrong place', () => {
    expect(check(entries.filter(({ seq }) => seq !== 3))).toMatchObject({
      ok: false,
      problem: { seq: 3, message: 'audit log entry 3 is missing (the next entry is 4)' },
    });
    expect(check([...entries.slice(0, 3), ...entries.slice(2)])).toMatchObject({ ok: false, problem: { seq: 3 } });
    expect(check(entries.slice(1))).toMatchObject({ ok: false, problem: { seq: 1 } });
  });

  it('shows a log whose beginning was cut off and numbered anew', () => {
    const [first, ...rest] = chain(3);
    if (first === undefined) throw new Error('it was just made');
    expect(check([{ ...first, prevHash: 'ab'.repeat(32) }, ...rest], null)).toMatchObject({
      ok: false,
      problem: { seq: 1 },
    });
  });

  it('keeps the first of several problems', () => {
    const one = createChainCheck(sha256, GENESIS);
    one.fail(7, 'unreadable');
    one.fail(8, 'later');
    expect(one.report().problem).toEqual({ seq: 7, message: 'unreadable' });
  });
});
