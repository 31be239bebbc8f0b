import { expect, it } from 'vitest';
import { chooseGuestUsers } from './guest-users';

const ALL = '         0          0 4294967295\n';
const ROOTLESS_CONTAINER = '0 1000 1\n1 100000 65536\n';
const ONLY_ROOT = '0 1000 1\n';

it('assigns separate users to each VM and to image imports on a regular host', () => {
  const users = chooseGuestUsers([ALL, ALL]);
  expect(new Set([0, users?.forImport, users?.forVm('000000aa'), users?.forVm('ffffffaa')]).size).toBe(4);
});

it('falls back to nobody in a container with 65,536 IDs', () => {
  expect(chooseGuestUsers([ALL, ROOTLESS_CONTAINER])?.forImport).toBe(65_534);
});

it('finds no user in a namespace that maps only root', () => {
  expect(chooseGuestUsers([ONLY_ROOT, ONLY_ROOT])).toBeNull();
});
