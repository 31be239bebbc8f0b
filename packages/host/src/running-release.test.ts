import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { findExecve, inspectRunningRelease } from './running-release';

let directory = '';
beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), 'quorate-program-'));
});
afterEach(() => rm(directory, { recursive: true, force: true }));
const { signal } = new AbortController();

it('detects that the binary on disk was replaced, and reports its version', async () => {
  const file = join(directory, 'program.js');
  const executable = join(directory, 'quorated.mjs');
  await writeFile(file, 'as it runs');
  await writeFile(executable, 'console.log("0.2.0")');
  const program = await inspectRunningRelease({ file, executable, env: {} });
  expect(await program.readNewVersion(signal)).toBe(null);
  await writeFile(file, 'new build');
  expect(await program.readNewVersion(signal)).toBe('0.2.0');
  // Restore the original content, as after a package rollback.
  await writeFile(file, 'as it runs');
  expect(await program.readNewVersion(signal)).toBe(null);
});

it('is restarted by systemd only if systemd started this process directly', async () => {
  const paths = { file: join(directory, 'none'), executable: '' };
  const execMode = findExecve() === null ? null : 'exec';
  expect((await inspectRunningRelease({ ...paths, env: { SYSTEMD_EXEC_PID: String(process.pid) } })).restarts).toBe(
    'supervisor',
  );
  expect((await inspectRunningRelease({ ...paths, env: { SYSTEMD_EXEC_PID: '1' } })).restarts).toBe(
    execMode ?? 'manual',
  );
});
