// Tests that a process does not count as exited while /proc cannot be read, because no file descriptor is free.

import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, mkdtempSync, openSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { FILES } from './arguments';
import { findQemu, isAlive, waitForProcessExit } from './process';

const prlimit = (...args: string[]): string =>
  execFileSync('prlimit', [`--pid=${process.pid}`, ...args], { encoding: 'utf8' }).trim();

/** Runs `work` while this process cannot open a file. */
const withoutDescriptors = async (work: () => Promise<void>): Promise<void> => {
  const limit = prlimit('--nofile', '--output=SOFT', '--noheadings');
  prlimit('--nofile=256:');
  const descriptors: number[] = [];
  try {
    expect(() => {
      for (;;) descriptors.push(openSync('/dev/null', 'r'));
    }).toThrow('EMFILE');
    await work();
  } finally {
    for (const descriptor of descriptors) closeSync(descriptor);
    prlimit(`--nofile=${limit}:`);
  }
};

describe.runIf(process.platform === 'linux')('without a free file descriptor', () => {
  it('a process counts as running until it has exited', async () => {
    const dir = mkdtempSync(join(tmpdir(), 'quorate-process-'));
    const child = spawn('sh', ['-c', 'read -r line', '-pidfile', join(dir, FILES.pid)]);
    onTestFinished(() => {
      child.kill();
      rmSync(dir, { recursive: true });
    });
    await expect.poll(() => findQemu(dir)).not.toBeNull();
    const qemu = (await findQemu(dir)) ?? expect.fail('the process was not found');
    await withoutDescriptors(async () => {
      expect([await isAlive(qemu), await waitForProcessExit(qemu, 20)]).toEqual([true, false]);
      await expect(findQemu(dir)).rejects.toThrow('EMFILE');
    });
    child.kill();
    await once(child, 'exit');
    await withoutDescriptors(async () => expect(await waitForProcessExit(qemu, 20)).toBe(true));
  });
});
