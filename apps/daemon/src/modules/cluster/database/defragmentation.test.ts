import type { Member } from '@quorate/core/cluster/member';
import { expect, it } from 'vitest';
import { createOperationInMemory } from '../../../platform/operations/testing/manual-operations';
import { beginDefragmentation, type DefragmentationDeps, defineDefragmentation } from './defragmentation';
import { fakeMember } from './testing/fake-member';

const createRun = () => {
  const world = {
    members: [fakeMember('n0', { isSelf: true, isLeader: true }), fakeMember('n1'), fakeMember('n2')],
    isLocked: false,
  };
  const defragmented: string[] = [];
  const deps = {
    members: () => world.members,
    acquireLock: async () => (world.isLocked ? null : { release: async () => undefined }),
    defragment: async ({ name }: Member) => ({ bytesBefore: 2, bytesAfter: 1, tookMs: defragmented.push(name) }),
  } as unknown as DefragmentationDeps;
  const { data } = beginDefragmentation(world.members);
  return {
    world,
    defragmented,
    operation: createOperationInMemory(defineDefragmentation(deps), { step: 'defragment', data }, () => 0),
  };
};

it('defragments one member in each run of its step, with the leader last', async () => {
  const { operation, defragmented } = createRun();
  for (let count = 0; count < 4; count += 1) await operation.advance();
  expect([defragmented, operation.record.state]).toEqual([['n1', 'n2', 'n0'], 'succeeded']);
});

it('waits while the lock is held or no voter can be spared, and ends after a cancellation', async () => {
  const { operation, defragmented, world } = createRun();
  world.isLocked = true;
  await operation.advance();
  world.isLocked = false;
  world.members[2] = fakeMember('n2', { phase: 'unreachable' });
  await operation.advance();
  expect(() => beginDefragmentation(world.members)).toThrow('would lose quorum');
  operation.record.isCanceled = true;
  await operation.advance();
  expect([defragmented, operation.record.state]).toEqual([[], 'canceled']);
});
