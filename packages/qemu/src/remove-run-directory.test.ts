import { existsSync, mkdirSync, mkdtempSync, watch, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { removeRunDirectory } from './remove-run-directory';

it('removes a directory whose log file is created again during the removal', async () => {
  const dir = mkdtempSync(join(tmpdir(), 'quorate-run-directory-'));
  const log = join(dir, 'qemu.log');
  writeFileSync(log, '');
  // The nested directories take longer to remove than the log file.
  mkdirSync(join(dir, 'nested/'.repeat(100)), { recursive: true });
  const watcher = watch(dir, () => {
    watcher.close();
    if (existsSync(dir)) writeFileSync(log, '');
  });
  await removeRunDirectory(dir);
  expect(existsSync(dir)).toBe(false);
});
