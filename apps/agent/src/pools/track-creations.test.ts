import { setImmediate } from 'node:timers/promises';
import type { Volume } from '@quorate/core/vms/vm';
import { createLatch } from '@quorate/kit/abort';
import { expect, it } from 'vitest';
import type { PoolDriver, Workspace } from './driver';
import { trackCreations } from './track-creations';

const { signal } = new AbortController();
const volume: Volume = { pool: { name: 'nas', type: 'dir', path: '/srv/nas' }, name: 'disk0.qcow2', format: 'qcow2' };

it('lets the removal of a volume wait for an import that is still publishing the volume', async () => {
  const copied = createLatch<void>();
  const order: string[] = [];
  const workspace: Workspace = { dir: '', claim: async () => undefined, publish: () => copied.wait(signal) };
  const withWorkspace: PoolDriver['withWorkspace'] = (use) => use(workspace);
  const { getDriver, untilSettled } = trackCreations(() => ({ withWorkspace }) as PoolDriver);
  const importing = getDriver(volume.pool).withWorkspace(({ publish }) => publish('converted', volume.name));
  const removing = untilSettled(volume, signal).then(() => order.push('removed'));
  await untilSettled({ ...volume, name: 'other.qcow2' }, signal);
  await setImmediate();
  order.push('published');
  copied.resolve();
  await Promise.all([importing, removing]);
  expect(order).toEqual(['published', 'removed']);
});
