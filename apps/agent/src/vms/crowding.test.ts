// The file system has 64 GiB, so the margin is 1,024 MiB, and every project may allocate 128 MiB.
import { MIB } from '@quorate/core/units';
import { expect, it } from 'vitest';
import { planPauses, type VmGrowth } from './crowding';

const idle = (id: string, project: string, mib = 0): VmGrowth => ({ id, project, bytes: mib * MIB, isGrowing: false });
const growing = (id: string, project: string, mib: number): VmGrowth => ({
  ...idle(id, project, mib),
  isGrowing: true,
});
const plan = (vms: readonly VmGrowth[], freeMib: number, paused: readonly string[] = []): string[] => [
  ...planPauses(vms, { freeBytes: freeMib * MIB, totalBytes: 65_536 * MIB }, new Set(paused)),
];

it('pauses the growing guests of a project that has allocated more than it leaves free', () => {
  const vms = [growing('a', 'default', 500), growing('b', 'default', 500), idle('c', 'default')];
  expect(plan([...vms, growing('web', 'shop', 50)], 990)).toEqual(['a', 'b']);
  expect(plan(vms, 1_010)).toEqual([]);
});

it('pauses no guest outside the margin', () => {
  expect(plan([growing('a', 'noisy', 5_000)], 1_030)).toEqual([]);
});

it('never pauses a project that has allocated little, or that has stopped allocating', () => {
  expect(plan([growing('web', 'shop', 100), idle('db', 'blog', 900)], 0)).toEqual([]);
});

it('pauses the whole project if its guests write in turns', () => {
  const vms = [idle('a', 'noisy', 1_000), growing('b', 'noisy', 600), idle('c', 'noisy'), idle('web', 'shop')];
  expect(plan(vms, 440, ['a'])).toEqual(['a', 'b', 'c']);
});

it('keeps a guest paused until 64 MiB more than its project has allocated is free', () => {
  const vms = [idle('a', 'noisy', 600)];
  expect(plan(vms, 660, ['a'])).toEqual(['a']);
  expect(plan(vms, 670, ['a'])).toEqual([]);
});
