import { mkdirSync, mkdtempSync, realpathSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { buildOvf } from '@quorate/core/ova/testing/ovf-fixtures';
import { expect, it, onTestFinished } from 'vitest';
import { openOvf } from './ova';

it('requires approval for a disk of an OVF descriptor that is a link to another directory', async () => {
  const root = realpathSync(mkdtempSync(join(tmpdir(), 'ovf-')));
  onTestFinished(() => rmSync(root, { recursive: true }));
  const dir = join(root, 'export');
  mkdirSync(dir);
  const disks = ['own.raw', 'link.raw'].map((file) => ({ file, capacityBytes: 2 ** 20 }));
  writeFileSync(join(dir, 'vm.ovf'), buildOvf({ name: 'erp', disks }));
  writeFileSync(join(dir, 'own.raw'), 'disk');
  writeFileSync(join(root, 'export-secret'), 'secret');
  symlinkSync('../export-secret', join(dir, 'link.raw'));
  symlinkSync('export', join(root, 'alias'));
  const { namedFiles } = await openOvf(join(root, 'alias', 'vm.ovf'), {});
  expect(namedFiles).toEqual([`link.raw: ${join(root, 'export-secret')}`]);
});
