import { expect, it } from 'vitest';
import type { CephRuntime, Member } from './local';
import { deleteRemovedMonitor } from './monitor';

it('keeps the monitor of an unfinished move, whatever address the cluster lists', async () => {
  const member = { name: 'n1', address: '10.0.0.11', monitor: 'joined', move: 'started' } as Member;
  // Any request to Ceph or to a daemon fails with this runtime.
  expect(await deleteRemovedMonitor({} as CephRuntime, member)).toBe(member);
});
