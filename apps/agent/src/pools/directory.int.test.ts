import { installedQemu } from '@quorate/qemu/testing/installed';
import { describe } from 'vitest';
import { openPoolNode, testVms, testVolumes } from '../testing/pool-suite';

describe.skipIf(installedQemu === null)('a directory pool', () => {
  const open = () => openPoolNode({ name: 'local', type: 'dir', path: null });
  testVolumes(open);
  describe('with VMs', { tags: ['extended'], timeout: 120_000 }, () => testVms(open));
});
