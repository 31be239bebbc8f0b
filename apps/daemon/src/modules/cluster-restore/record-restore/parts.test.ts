// Tests how the records of a restore are split into parts (one etcd transaction each), and the undo data that each part
// stores.

import { describe, expect, it } from 'vitest';
import { keys } from '../../../platform/store/keys';
import { scheduleCodec } from '../../jobs/schedules/store';
import { packParts, toUndoRecord } from './parts';
import { makeSchedule } from './testing/restorable-fixtures';

const unit = (name: string, { bytes = 10, writes = 1, admin = false } = {}) => ({
  name,
  evaluation: {
    action: 'create' as const,
    fields: [],
    writes: Array.from({ length: writes }, (_, index) => ({
      key: `${name}/${index}`,
      expected: 0n,
      value: new Uint8Array(bytes),
      before: null,
    })),
    admin: admin ? { id: name, isAdmin: true } : null,
  },
});
const packed = (...units: ReturnType<typeof unit>[]) => packParts(units).map((part) => part.map(({ name }) => name));

describe('packParts', () => {
  it('puts at most 100 writes in a part and keeps their order', () => {
    const units = Array.from({ length: 1_000 }, (_, index) => unit(String(index)));
    const parts = packParts(units);
    expect(parts.flat()).toEqual(units);
    expect(Math.max(...parts.map((part) => part.length))).toBe(100);
    expect(parts).toHaveLength(10);
    expect(packParts([])).toEqual([]);
  });

  it('counts every key of a record and never splits a record', () => {
    expect(packed(unit('a', { writes: 98 }), unit('b', { writes: 4 }), unit('c'))).toEqual([['a'], ['b', 'c']]);
  });

  it('limits the size of a part, and gives a larger record its own part', () => {
    expect(
      packed(unit('a', { bytes: 300_000 }), unit('b', { bytes: 300_000 }), unit('c', { bytes: 900_000 }), unit('d')),
    ).toEqual([['a'], ['b'], ['c'], ['d']]);
  });

  it('gives a record that changes the administrators its own part', () => {
    expect(packed(unit('a'), unit('b', { admin: true }), unit('c'), unit('d'))).toEqual([['a'], ['b'], ['c', 'd']]);
  });
});

describe('toUndoRecord', () => {
  it('stores the previous value and the fingerprint of the written value', () => {
    const value = scheduleCodec.encode(makeSchedule('a', { edit: 'mine' }));
    const before = scheduleCodec.encode(makeSchedule('a'));
    const evaluation = {
      action: 'change' as const,
      fields: [],
      writes: [{ key: keys.schedule('a'), expected: 4n, value, before }],
      admin: null,
    };
    expect(toUndoRecord({ evaluation })).toEqual({
      keys: [{ path: 'schedules/a', before: Buffer.from(before).toString('base64') }],
      fingerprint: 'mine',
      admin: null,
    });
  });
});
