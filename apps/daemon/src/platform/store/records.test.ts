import { isAppError } from '@quorate/core/errors/app-error';
import type { KeyValue } from '@quorate/etcd/api';
import { bytes, text } from '@quorate/etcd/testing/bytes';
import { describe, expect, it } from 'vitest';
import * as z from 'zod';
import { createCodec } from './records';

const codec = createCodec(z.object({ v: z.literal(1), name: z.string().min(1), count: z.number().int().default(0) }));
const nested = createCodec(
  z.object({
    v: z.literal(1),
    name: z.string(),
    parts: z.array(z.object({ id: z.number() })),
    timing: z.union([z.object({ cron: z.string() }), z.object({ everyMs: z.number() })]),
    by: z.record(z.string(), z.object({ hue: z.string() })),
  }),
);
const kv = (value: string): KeyValue => ({
  key: '/some/key',
  value: bytes(value),
  createRevision: 4n,
  modRevision: 9n,
  lease: 7n,
});

const catchDecodeError = (value: string): unknown => {
  try {
    return codec.decode(kv(value));
  } catch (error) {
    return error;
  }
};

describe('createCodec', () => {
  it('round-trips a record, and adds the revisions and the lease of its key', () => {
    const value = text(codec.encode({ v: 1, name: 'größer', count: 3 }));
    expect(codec.decode(kv(value))).toEqual({
      value: { v: 1, name: 'größer', count: 3 },
      createRevision: 4n,
      modRevision: 9n,
      lease: 7n,
    });
  });

  it('fills in defaults for fields that an older version did not write', () => {
    expect(codec.decode(kv('{"v":1,"name":"old"}')).value).toEqual({ v: 1, name: 'old', count: 0 });
  });

  it('preserves unknown fields of a newer version at every depth across an update, without exposing them', () => {
    const newer =
      '{"v":1,"name":"new","colour":"red","parts":[{"id":1,"weight":{"kg":2}},{"id":2}],"timing":{"everyMs":5,"jitter":1},"by":{"x":{"hue":"blue","deep":{"a":[1]}}},"more":null}';
    const { value } = nested.decode(kv(newer));
    expect(JSON.parse(JSON.stringify(value))).toEqual({
      v: 1,
      name: 'new',
      parts: [{ id: 1 }, { id: 2 }],
      timing: { everyMs: 5 },
      by: { x: { hue: 'blue' } },
    });
    expect(nested.decode(kv(text(nested.encode(value)))).value).toEqual(value);

    const changed = {
      ...value,
      name: 'changed',
      parts: [...value.parts, { id: 3 }],
      by: { ...value.by, y: { hue: 'green' } },
    };
    expect(JSON.parse(text(nested.encode(changed)))).toEqual({
      ...JSON.parse(newer),
      name: 'changed',
      parts: [{ id: 1, weight: { kg: 2 } }, { id: 2 }, { id: 3 }],
      by: { x: { hue: 'blue', deep: { a: [1] } }, y: { hue: 'green' } },
    });
  });

  it('drops unknown fields that the caller adds', () => {
    const input = { v: 1 as const, name: 'new', count: 0, password: 'hunter2' };
    expect(text(codec.encode(input))).not.toContain('hunter2');
  });

  it('rejects writing a record that could not be read back', () => {
    expect(() => codec.encode({ v: 1, name: '', count: 0 })).toThrow(z.ZodError);
  });

  it.each([
    ['is not JSON', 'not json'],
    ['is empty', ''],
    ['is truncated', '{"v":1,"name":"ha'],
    ['does not match the schema', '{"v":1}'],
    ['has a newer version', '{"v":2,"name":"later"}'],
    ['is a bare value', 'null'],
  ])('throws RECORD_UNREADABLE with the key for a value that %s', (_title, value) => {
    const failure = catchDecodeError(value);
    expect(isAppError(failure, 'RECORD_UNREADABLE')).toBe(true);
    expect(failure).toMatchObject({ data: { key: '/some/key' }, message: expect.stringContaining('/some/key') });
  });

  it('keeps the value out of the error, because the value may contain secrets', () => {
    const failure = catchDecodeError('{"v":1,"name":"","secret":"hunter2"}');
    expect(JSON.stringify(failure, Object.getOwnPropertyNames(failure as object))).not.toContain('hunter2');
  });
});

it('reads and preserves the fields that a newer version has added to a strict object', () => {
  const codec = createCodec(z.object({ v: z.literal(1), rules: z.array(z.strictObject({ port: z.number() })) }));
  const decode = (record: object) => {
    const value = Buffer.from(JSON.stringify(record));
    return codec.decode({ key: 'k', value, createRevision: 1n, modRevision: 1n, lease: 0n }).value;
  };
  const stored = { v: 1, rules: [{ port: 22, log: true }] };
  expect(JSON.stringify(decode(stored))).toBe('{"v":1,"rules":[{"port":22}]}');
  expect(JSON.parse(Buffer.from(codec.encode(decode(stored))).toString())).toEqual(stored);
  expect(() => decode({ v: 1, rules: [{ port: 'ssh', log: true }] })).toThrow('invalid format');
});
