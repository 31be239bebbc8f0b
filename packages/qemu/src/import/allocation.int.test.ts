/** Compares the required length of qcow2 files with files that QEMU has written. */
import { execFileSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { installedQemu } from '../testing/installed';
import { findQcow2End } from './allocation';

/** Returns the length of a file with subclusters after the `qemu-io` commands, and the length that it requires. */
const measure = async (options: string, commands: readonly string[]) => {
  const cwd = mkdtempSync(join(tmpdir(), 'allocation-'));
  onTestFinished(() => rmSync(cwd, { recursive: true }));
  execFileSync('qemu-img', ['create', '-f', 'qcow2', '-o', `extended_l2=on,${options}`, 'disk'], { cwd });
  execFileSync('qemu-io', ['-f', 'qcow2', ...commands.flatMap((command) => ['-c', command]), 'disk'], { cwd });
  const content = readFileSync(join(cwd, 'disk'));
  const read = async (offset: number, bytes: number) => Buffer.concat([content.subarray(offset)], bytes);
  return { sizeBytes: content.length, end: await findQcow2End({ name: 'disk', sizeBytes: content.length, read }) };
};

describe.skipIf(installedQemu === null)('a qcow2 file with subclusters', () => {
  it.each([
    ['a whole cluster', 'size=1G', ['write 0 128k']],
    ['a subcluster in the middle of a cluster', 'size=1G', ['write 0 64k', 'write 74k 2k']],
    ['a part of a subcluster', 'size=1G,cluster_size=128k', ['write 5k 512']],
    ['the last cluster of the disk, in a later table', 'size=1048580k', ['write 0 2k', 'write 1G 4k']],
  ])('must include %s', async (_, options, commands) => {
    const { sizeBytes, end } = await measure(options, commands);
    expect(end).toBe(sizeBytes);
  });

  it.each([
    ['compressed clusters', 'size=1G', ['write -c 0 64k']],
    ['subclusters of zeros', 'size=1G', ['write 0 2k', 'write -z 2k 62k']],
    ['preallocated clusters', 'size=4M,preallocation=metadata', ['write 0 2k']],
  ])('is complete with %s', async (_, options, commands) => {
    const { sizeBytes, end } = await measure(options, commands);
    expect(end).toBeLessThanOrEqual(sizeBytes);
  });
});
