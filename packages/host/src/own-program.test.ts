import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { findExecve, openOwnProgram } from './own-program';

let directory = '';
beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), 'quorate-program-'));
});
afterEach(() => rm(directory, { recursive: true, force: true }));
const { signal } = new AbortController();

it('notices that another program lies in its place, and which version that is', async () => {
  const file = join(directory, 'program.js');
  const executable = join(directory, 'quorated.mjs');
  await writeFile(file, 'as it runs');
  await writeFile(executable, 'console.log("0.2.0")');
  const program = await openOwnProgram({ file, executable, env: {} });
  expect(await program.look(signal)).toEqual({ onDisk: null, isNew: false });
  await writeFile(file, 'another one');
  expect(await program.look(signal)).toEqual({ onDisk: '0.2.0', isNew: true });
  expect(program.onDisk()).toEqual({ onDisk: '0.2.0', isNew: true });
  // The same again, as after a package was put back.
  await writeFile(file, 'as it runs');
  expect(await program.look(signal)).toEqual({ onDisk: null, isNew: false });
});

it('is started again by systemd where systemd started this very process', async () => {
  const at = { file: join(directory, 'none'), executable: '' };
  const inPlace = findExecve() === null ? null : 'itself';
  expect((await openOwnProgram({ ...at, env: { SYSTEMD_EXEC_PID: String(process.pid) } })).restarts).toBe('supervisor');
  expect((await openOwnProgram({ ...at, env: { SYSTEMD_EXEC_PID: '1' } })).restarts).toBe(inPlace ?? 'person');
});
