import { describe, expect, it } from 'vitest';
import * as z from 'zod';
import { parseOutput } from './commands';
import { isOnlyPeering } from './state';

const NOW_MS = Date.UTC(2027, 0, 1, 3, 25, 20);

it("reads the numbers in Ceph's output that JSON lacks as null, and leaves strings alone", () => {
  const output = String.raw`{"score":inf,"use": -nan,"all":[nan,-inf,-1e3],"inf":"a \":inf, b\\","c":nan}`;
  const expected = { score: null, use: null, all: [null, null, -1_000], inf: 'a ":inf, b\\', c: null };
  expect(parseOutput(z.unknown(), Buffer.from(output))).toEqual(expected);
});

describe('isOnlyPeering', () => {
  // The times have the format of Ceph 18.2.7.
  it.each([
    ['remapped+peering', '2027-01-01T03:25:14.892218+0000', true],
    ['activating+undersized+degraded', '2027-01-01T05:25:14.892218+0200', true],
    ['peering', '2027-01-01T03:24:14.892218+0000', false],
    ['undersized+degraded+peered', '2027-01-01T03:25:14.892218+0000', false],
    ['down', '2027-01-01T03:25:14.892218+0000', false],
  ])('rates a group that is %s since %s as %s', (state, time, expected) => {
    const states = ['active+clean', state].map((name) => ({ state_name: name, count: 1 }));
    expect(isOnlyPeering({ pgs_by_state: states }, { pg_stats: [{ last_change: time }] }, NOW_MS)).toBe(expected);
  });
});
