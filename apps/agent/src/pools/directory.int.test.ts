import { installedQemu } from '@quorate/qemu/testing/installed';
import { describe } from 'vitest';
import { testImports } from '../testing/import-suite';
import { openPoolNode, testVms, testVolumes } from '../testing/pool-suite';

describe.skipIf(installedQemu === null)('a directory pool', () => {
  const open = () => openPoolNode({ name: 'local', type: 'dir', path: null });
  testVolumes(open);
  describe('with imports', { timeout: 60_000 }, () => testImports(open));
  describe('with VMs', { tags: ['extended'], timeout: 120_000 }, () => testVms(open));
});
