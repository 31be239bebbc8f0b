import { describe, expect, it } from 'vitest';
import { redactValues } from '../text/redact-text';
import { endAttempt } from './end-attempt';
import { describeThrown, MAX_FAILURE_BYTES, toStoredFailure } from './job-failure';
import type { JobRecord } from './job-record';
import { listHiddenValues, redactPayload } from './payload-secrets';

describe('describeThrown', () => {
  const cyclic: Record<string, unknown> = { status: 503 };
  cyclic['self'] = cyclic;
  const revoked = Proxy.revocable({}, {});
  revoked.revoke();
  const hostile = {
    get message(): string {
      throw new Error('no access');
    },
  };

  it.each([
    ['a string', () => 'no luck', 'no luck'],
    ['null', () => null, 'the value null was thrown'],
    ['a symbol', () => Symbol('stop'), 'the value Symbol(stop) was thrown'],
    ['a cycle', () => cyclic, 'the value {"status":503,"self":{"status":503,"self":[object]}} was thrown'],
    ['a getter that throws', () => hostile, 'the value {"message":undefined} was thrown'],
    ['a revoked proxy', () => revoked.proxy, 'the value [object] was thrown'],
    ['an error without a message', () => new RangeError(), 'RangeError'],
    ['a lone surrogate', () => new Error('a\uD800b'), 'a\uFFFDb'],
  ])('describes %s', (_, create, message) => {
    expect(describeThrown(create())).toMatchObject({ code: 'FAILED', message });
  });

  it('lists causes and the members of an AggregateError once, with their stack traces', () => {
    const refused = Object.assign(new Error('connect failed'), { code: 'ECONNREFUSED' });
    const error = new TypeError('fetch failed', { cause: new AggregateError([refused, 'timeout']) });
    refused.cause = error;
    const { causes, stack } = describeThrown(error);
    expect(causes).toEqual(['AggregateError', 'Error [ECONNREFUSED]: connect failed', 'timeout']);
    expect(stack).toMatch(/^TypeError: fetch failed\n\s+at .*job-failure\.test\.ts/);
  });

  it('lists the cause of a member before the next member, and keeps a null member', () => {
    const error = new AggregateError([new Error('a', { cause: 'deep' }), 'b', null], 'all failed', { cause: null });
    expect(describeThrown(error).causes).toEqual(['Error: a', 'deep', 'b', 'the value null was thrown']);
  });

  it('recognizes an error from another realm by its fields', () => {
    const stack = 'Error: gone\n    at read (a.js:1:2)';
    expect(describeThrown({ name: 'Error', message: 'gone', code: 'ENOENT', stack })).toEqual({
      code: 'ENOENT',
      message: 'gone',
      stack: 'Error [ENOENT]: gone\n    at read (a.js:1:2)',
    });
  });
});

describe('a stored failure', () => {
  it.each(['"', '\u0000', '€', '😀', '\uD800', 'token=a '])('stays within its size limit with %j', (character) => {
    const text = character.repeat(10_000);
    const stored = toStoredFailure({
      code: text,
      message: text,
      hint: text,
      causes: Array(20).fill(text),
      stack: text,
    });
    expect(new TextEncoder().encode(JSON.stringify(stored)).length).toBeLessThanOrEqual(MAX_FAILURE_BYTES);
  });

  it('has no recognizable credentials', () => {
    const message = 'postgres://ada:hunter2@db?api_key=abc {"password":"x y"} Bearer abcdefghijklmn';
    expect(toStoredFailure({ code: 'FAILED', message }).message).toBe(
      'postgres://…@db?api_key=… {"password":"…"} Bearer …',
    );
    expect(toStoredFailure({ code: 'token=abc', message }).code).toBe('token=…');
  });

  it("can be cleared of the payload's secrets, even of a truncated one", () => {
    const payload = { to: 'ada@example.net', card: { number: '4111 1111 2222 3333' }, password: 'hunter2' };
    const secrets = listHiddenValues(payload, redactPayload({ kind: 'pay', payload, marked: ['card'] }));
    expect(redactValues('hunter2 of ada@example.net: 4111 1111 22', secrets)).toBe('… of ada@example.net: …');
  });

  it('keeps its details for the last three attempts', () => {
    const retry = { attempts: 25, first: 1, factor: 1, cap: 1 };
    let record: JobRecord = {
      v: 1,
      kind: 'a',
      queue: 'q',
      payload: {},
      createdAtMs: 0,
      createdBy: 'ada',
      attempts: 0,
      retry,
    };
    const end = { kind: 'failed', error: { code: 'FAILED', message: 'no', stack: 'trace' }, isFinal: false } as const;
    for (const number of [1, 2, 3, 4])
      record = endAttempt(
        record,
        { attempt: { number, replica: 'r', worker: 'w', startedAtMs: 0 }, end, nowMs: 1 },
        0,
      ).record;
    expect(record.history?.map(({ error }) => error?.stack)).toEqual([undefined, 'trace', 'trace', 'trace']);
  });
});
