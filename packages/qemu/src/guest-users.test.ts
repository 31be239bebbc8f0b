import { expect, it } from 'vitest';
import { guestUsersFor } from './guest-users';

const ALL = '         0          0 4294967295\n';
const ROOTLESS_CONTAINER = '0 1000 1\n1 100000 65536\n';
const ONLY_ROOT = '0 1000 1\n';

it('gives each VM and the switch a user of their own on an ordinary host', () => {
  const users = guestUsersFor([ALL, ALL]);
  expect(new Set([0, users?.ofSwitch, users?.ofVm('000000aa'), users?.ofVm('ffffffaa')]).size).toBe(4);
});

it('falls back to nobody in a container with 65,536 IDs', () => {
  expect(guestUsersFor([ALL, ROOTLESS_CONTAINER])?.ofSwitch).toBe(65_534);
});

it('finds no user in a namespace that maps only root', () => {
  expect(guestUsersFor([ONLY_ROOT, ONLY_ROOT])).toBeNull();
});
