import { mkdtempSync, readdirSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { openNicFiles } from './nic-files';

it('discards a truncated NIC file, but keeps a file that cannot be read', async () => {
  const dir = mkdtempSync(join(tmpdir(), 'quorate-nic-files-'));
  onTestFinished(() => rmSync(dir, { recursive: true }));
  writeFileSync(join(dir, 'truncated.json'), '');
  await openNicFiles(dir);
  symlinkSync(dir, join(dir, 'unreadable.json'));
  await expect(openNicFiles(dir)).rejects.toThrow('EISDIR');
  expect(readdirSync(dir)).toEqual(['unreadable.json']);
});
