// Runs harmless shell commands in each sandbox that works on this host, and checks what they can do.
import { mkdtempSync, readlinkSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, it, type TestContext } from 'vitest';
import { TEST_SEARCH_PATH } from '../testing/installed';
import { type ConfinedCommand, listSandboxes } from './sandbox';

const dir = mkdtempSync(join(tmpdir(), 'quorate-sandbox-'));
writeFileSync(join(dir, 'input'), 'data', { mode: 0o644 });
const input = join(dir, 'input');
afterAll(() => {
  rmSync(dir, { recursive: true });
});

const openShell = async (description: RegExp, { skip, signal }: TestContext) => {
  const sandbox = (await listSandboxes(TEST_SEARCH_PATH)).find((entry) => description.test(entry.description));
  const run = async (script: string, overrides: Partial<ConfinedCommand> = {}) => {
    let text = '';
    const output = async (content: AsyncIterable<Buffer>): Promise<void> => {
      for await (const chunk of content) text += chunk;
    };
    const command = { command: ['/bin/sh', '-c', script], input, output, maxFileBytes: 1_024, timeoutMs: 30_000 };
    return (await sandbox?.run({ ...command, ...overrides }, signal))?.code === 0 ? text.trim() : null;
  };
  skip((await run('true')) === null, 'this sandbox does not work on this host');
  return run;
};

it("hides the host's files and network in bubblewrap", async (context) => {
  const run = await openShell(/^bubblewrap/, context);
  expect(await run('cat')).toBe('data');
  expect(await run('test -e /etc/passwd || test -e /tmp || test -e /var || touch /file || touch /dev/file')).toBe(null);
  expect(await run('readlink /proc/self/ns/net')).not.toBe(readlinkSync('/proc/self/ns/net'));
});

it('drops root privileges without bubblewrap', async (context) => {
  const run = await openShell(/^a process of user \d+/, context);
  expect(await run('grep -E "^(CapEff|NoNewPrivs)" /proc/self/status')).toMatch(/CapEff:\s0+\nNoNewPrivs:\s1/);
  expect(await run(`cat ${dir}/input`)).toBe(null);
});

it('limits the size of the output file and the run time', async (context) => {
  const run = await openShell(/^a process .* with resource limits/, context);
  const output = join(dir, 'output');
  writeFileSync(output, '');
  expect(await run('head -c 4096 /dev/zero', { output })).toBe(null);
  expect(statSync(join(dir, 'output')).size).toBe(1_024);
  await expect(run('exec sleep 60', { timeoutMs: 50 })).rejects.toThrow(/did not finish/);
});
