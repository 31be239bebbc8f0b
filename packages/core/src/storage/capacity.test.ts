import { expect, it } from 'vitest';
import { computeCapacity } from './capacity';

/** Takes the sizes of each host's disks. */
const compute = (...hosts: number[][]) =>
  computeCapacity(hosts.flatMap((sizes, index) => sizes.map((sizeBytes) => ({ host: `n${index}`, sizeBytes }))));

it('has no capacity with fewer than three hosts, however many disks they have', () => {
  expect(compute([1_000, 1_000], [1_000, 1_000])).toEqual({ usableBytes: 0, safeBytes: 0 });
});

it('is limited by the smallest of three hosts', () => {
  expect(compute([1_000], [4_000], [2_000])).toEqual({ usableBytes: 950, safeBytes: 850 });
});

it("keeps space for a host's other disk to take the data of its largest one", () => {
  expect(compute([500, 500], [500, 500], [500, 500])).toEqual({ usableBytes: 950, safeBytes: 425 });
  expect(compute([800, 200], [1_000], [1_000]).safeBytes).toBe(170);
});

it('keeps space for the data of a whole host if there are more than three', () => {
  expect(compute([900], [900], [900], [900])).toEqual({ usableBytes: 1_140, safeBytes: 765 });
});

it('counts that a small fourth host gets more than its share', () => {
  // The small host is left out with a chance of 30/31 * 20/21 * 10/11, so it stores 16.2% of the data.
  expect(compute([1_000], [1_000], [1_000], [100]).usableBytes).toBe(586);
});
