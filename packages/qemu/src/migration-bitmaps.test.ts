import { MIB, TIB } from '@quorate/core/units';
import { expect, it } from 'vitest';
import { countMigratedBits, createStallResolver } from './migration-bitmaps';

const createNode = (sizeBytes: number, bitmaps: readonly object[]) => ({
  'node-name': 'disk0',
  image: { 'virtual-size': sizeBytes },
  'dirty-bitmaps': bitmaps.map((bitmap) => ({ name: 'tracked', recording: true, ...bitmap })),
});

it('leaves behind the bitmaps that could fail or stall a migration', () => {
  expect(countMigratedBits([createNode(TIB, [{}, { name: '', busy: true }])])).toBe(2 ** 22);
  expect(countMigratedBits([createNode(TIB, [{}, {}, {}])])).toBe(0);
  expect(countMigratedBits([createNode(TIB, [{}]), createNode(MIB, [{ persistent: true }])])).toBe(0);
  expect(countMigratedBits([createNode(TIB, [{ busy: true }])])).toBe(0);
});

it('bounds the bytes of the pause during a stall, and restores the limits when memory remains', () => {
  const normal = { 'downtime-limit': 300, 'max-bandwidth': 2 ** 37 };
  const resolve = createStallResolver(8 * MIB, normal);
  const steps = Array.from({ length: 20 }, (_, second) => resolve(0, second * 1_000) ?? []).flat();
  expect(steps.map((step) => step['downtime-limit'])).toEqual([1_200, 4_800, 19_200, 76_800, 307_200, 1_228_800]);
  for (const step of steps) expect((step['downtime-limit'] * step['max-bandwidth']) / 1_000 / MIB).toBeCloseTo(18, 1);
  expect([resolve(100 * MIB, 21_000), resolve(100 * MIB, 22_000), resolve(0, 23_000)]).toEqual([normal, null, null]);
});
