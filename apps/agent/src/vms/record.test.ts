import { randomUUID } from 'node:crypto';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { silentLogger } from '@quorate/kit/logger';
import { expect, it, onTestFinished, vi } from 'vitest';
import { openRecordStore } from './record';

it('skips a corrupt record, and logs an error', async () => {
  const root = mkdtempSync(join(tmpdir(), 'records-'));
  onTestFinished(() => rmSync(root, { recursive: true }));
  const dir = join(root, randomUUID());
  mkdirSync(dir);
  writeFileSync(join(dir, 'record.json'), '{');
  const error = vi.fn();
  const { found } = await openRecordStore(root, { ...silentLogger, error });
  expect([found, error.mock.calls.length]).toEqual([[], 1]);
});
