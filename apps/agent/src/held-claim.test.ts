import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { silentLogger } from '@quorate/kit/logger';
import { expect, it, onTestFinished } from 'vitest';
import { NO_DEADLINE_MS, openClaimFiles } from './claim-files';
import { createArming } from './held-claim';

it('omits a process that has exited, but not a process whose state cannot be read', async () => {
  const dir = mkdtempSync(join(tmpdir(), 'quorate-claims-'));
  onTestFinished(() => rmSync(dir, { recursive: true }));
  const procDir = join(dir, 'proc');
  mkdirSync(join(procDir, 'sys/kernel/random'), { recursive: true });
  writeFileSync(join(procDir, 'sys/kernel/random/boot_id'), 'boot\n');
  const files = openClaimFiles(dir);
  const process = { name: 'run', pid: 7, startTime: 'boot:1' };
  files.write({ id: 'vm', process, deadlineMs: NO_DEADLINE_MS, watchdog: null, rule: 'kill', heartbeat: null });
  const { listProcesses } = createArming(silentLogger, new Map(), files);
  expect(await listProcesses(procDir)).toEqual([]);
  mkdirSync(join(procDir, '7/stat'), { recursive: true });
  await expect(listProcesses(procDir)).rejects.toMatchObject({ code: 'EISDIR' });
});
