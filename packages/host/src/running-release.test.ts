import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { inspectRunningRelease } from './running-release';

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

it('finishes reading the version after its caller has given up, and runs the new build only once', async () => {
  const file = join(directory, 'program.js');
  const executable = join(directory, 'quorated.cjs');
  const runs = join(directory, 'runs');
  await writeFile(file, 'as it runs');
  await writeFile(executable, `require('fs').appendFileSync(${JSON.stringify(runs)}, 'run'); console.log('0.2.0')`);
  const program = await inspectRunningRelease({ file, executable, env: {} });
  await writeFile(file, 'new build');
  await expect(program.readNewVersion(AbortSignal.abort())).rejects.toThrow();
  await expect.poll(() => readFile(runs, 'utf8')).toBe('run');
  expect(await program.readNewVersion(signal)).toBe('0.2.0');
  expect(await readFile(runs, 'utf8')).toBe('run');
});

it('reads the version again after the new build has failed to run', async () => {
  const file = join(directory, 'program.js');
  const executable = join(directory, 'quorated.mjs');
  const program = await inspectRunningRelease({ file, executable, env: {} });
  await writeFile(file, 'new build');
  await expect(program.readNewVersion(signal)).rejects.toMatchObject({ code: 'NOT_SAFE' });
  await writeFile(executable, 'console.log("0.2.0")');
  expect(await program.readNewVersion(signal)).toBe('0.2.0');
});

it('is restarted by systemd only if systemd started this process directly', async () => {
  const paths = { file: join(directory, 'none'), executable: '' };
  expect((await inspectRunningRelease({ ...paths, env: { SYSTEMD_EXEC_PID: String(process.pid) } })).restarts).toBe(
    'supervisor',
  );
  expect((await inspectRunningRelease({ ...paths, env: { SYSTEMD_EXEC_PID: '1' } })).restarts).toBe('exec');
});
