import { expect, it } from 'vitest';
import { parseGuestMemory } from './guest-metrics';

const stats = { 'stat-total-memory': 1_000, 'stat-available-memory': 700, 'stat-free-memory': 100 };

it.each([
  ['excludes the caches', { 'last-update': 95, stats }, 300],
  [
    'uses the free memory if that is all the driver reports',
    { 'last-update': 95, stats: { ...stats, 'stat-available-memory': -1 } },
    900,
  ],
  ['is unknown without a driver', { 'last-update': 95, stats: { ...stats, 'stat-total-memory': 2 ** 64 } }, undefined],
  ['is unknown if the guest has stopped reporting', { 'last-update': 10, stats }, undefined],
])("the guest's used memory %s", (_, response, expected) => {
  expect(parseGuestMemory(response, 100_000)).toBe(expected);
});
