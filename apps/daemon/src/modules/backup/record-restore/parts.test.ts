import { describe, expect, it } from 'vitest';
import { keys } from '../../../platform/store/keys';
import { scheduleCodec } from '../../jobs/schedules/store';
import { packParts, partRecordOf } from './parts';
import { scheduleRow } from './testing/restorable-fixtures';

const unit = (name: string, { bytes = 10, writes = 1, admin = false } = {}) => ({
  name,
  judged: {
    action: 'create' as const,
    fields: [],
    writes: Array.from({ length: writes }, (_, at) => ({
      key: `${name}/${at}`,
      expected: 0n,
      value: new Uint8Array(bytes),
      before: null,
    })),
    admin: admin ? { id: name, isAdmin: true } : null,
  },
});
const packed = (...units: ReturnType<typeof unit>[]) => packParts(units).map((part) => part.map(({ name }) => name));

describe('what goes into one transaction', () => {
  it('is as many records as etcd takes operations, in order', () => {
    const units = Array.from({ length: 1_000 }, (_, at) => unit(String(at)));
    const parts = packParts(units);
    expect(parts.flat()).toEqual(units);
    expect(Math.max(...parts.map((part) => part.length))).toBe(100);
    expect(parts).toHaveLength(10);
    expect(packParts([])).toEqual([]);
  });

  it('counts every key of a record, and never parts them', () => {
    expect(packed(unit('a', { writes: 98 }), unit('b', { writes: 4 }), unit('c'))).toEqual([['a'], ['b', 'c']]);
  });

  it('is at most so many bytes; a larger record stands alone', () => {
    expect(
      packed(unit('a', { bytes: 300_000 }), unit('b', { bytes: 300_000 }), unit('c', { bytes: 900_000 }), unit('d')),
    ).toEqual([['a'], ['b'], ['c'], ['d']]);
  });

  it('is one record alone where an administrator is made', () => {
    expect(packed(unit('a'), unit('b', { admin: true }), unit('c'), unit('d'))).toEqual([['a'], ['b'], ['c', 'd']]);
  });
});

describe('what is left behind of a record', () => {
  it('is what was there before, and what people said when it was written', () => {
    const value = scheduleCodec.encode(scheduleRow('a', { edit: 'mine' }));
    const before = scheduleCodec.encode(scheduleRow('a'));
    const judged = {
      action: 'change' as const,
      fields: [],
      writes: [{ key: keys.schedule('a'), expected: 4n, value, before }],
      admin: null,
    };
    expect(partRecordOf({ judged })).toEqual({
      keys: [{ path: 'schedules/a', before: Buffer.from(before).toString('base64') }],
      said: 'mine',
      admin: null,
    });
  });
});
