import { spawnSync } from 'node:child_process';
import { mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { chooseDiskIo } from './disk-access';
import { findIoThreadFailure, readIoUringRestriction, testIoUring } from './disk-io';
import { createDiskTool } from './disk-tool';
import type { Launcher } from './launcher';
import { createTestLauncher, installedQemu, TEST_SEARCH_PATH } from './testing/installed';

/** Runs a command with a seccomp filter that fails `io_uring_setup` (425) with EPERM, as container runtimes do. */
const FORBID_IO_URING = `
import ctypes, os, struct, sys
code = [(0x20, 0, 0, 0), (0x15, 0, 1, 425), (6, 0, 0, 0x50001), (6, 0, 0, 0x7fff0000)]
program = ctypes.create_string_buffer(b''.join(struct.pack('HBBI', *line) for line in code))
prctl = ctypes.CDLL(None).prctl
assert prctl(38, 1, 0, 0, 0) == 0 and prctl(22, 2, struct.pack('HP', len(code), ctypes.addressof(program)), 0, 0) == 0
os.execv(sys.argv[1], sys.argv[1:])`;

const toFileSystem = (type: string) => ({ type, nfsVersion: null, unsafeOptions: [], recoversLostLocks: false });

describe('the choice of disk I/O', () => {
  it.each([
    ['xfs', null, { mode: 'io_uring', reason: null }],
    ['ext4', 'it is forbidden', { mode: 'direct', reason: 'it is forbidden' }],
    ['nfs4', null, { mode: 'direct', reason: expect.stringContaining('only on ext4 and XFS') }],
    ['zfs', null, { mode: 'cached', reason: expect.stringContaining('ZFS') }],
  ])('depends on the file system %s', async (type, ioUringFailure, expected) => {
    expect(await chooseDiskIo(toFileSystem(type), { path: null, ioUringFailure })).toEqual(expected);
  });

  it('uses the page cache if a file cannot be opened for direct I/O', async () => {
    const diskIo = await chooseDiskIo(toFileSystem('ext4'), { path: '/proc/version', ioUringFailure: null });
    expect(diskIo).toEqual({ mode: 'cached', reason: 'the file system (ext4) does not support direct I/O' });
  });

  it('uses no io_uring with the versions of QEMU that can hang with it', async () => {
    for (const version of ['7.2.22', '9.2.0', '10.0.6', '10.1.2'])
      expect(await readIoUringRestriction({ version })).toContain(`QEMU ${version} can hang`);
    for (const version of ['10.0.7', '10.0.13', '10.2.0', '11.0.0'])
      expect((await readIoUringRestriction({ version })) ?? '').not.toContain('QEMU');
  });

  it('uses an I/O thread only with QEMU 10 and later', () => {
    expect(findIoThreadFailure({ version: '10.0.13' })).toBeNull();
    expect(findIoThreadFailure({ version: '7.2.22' })).toContain('has QEMU 7.2.22');
  });

  it.skipIf(installedQemu === null)('reports that the sandbox of a VM forbids io_uring', async ({ skip }) => {
    skip(spawnSync('python3', ['--version']).status !== 0, 'python3 is not installed');
    const parentDir = mkdtempSync(join(tmpdir(), 'quorate-disk-io-'));
    onTestFinished(() => rmSync(parentDir, { recursive: true, force: true }));
    const plain = await createTestLauncher();
    const launcher: Launcher = {
      ...plain,
      launch: (run) => plain.launch({ ...run, command: ['python3', '-c', FORBID_IO_URING, ...run.command] }),
    };
    const test = { system: installedQemu?.system ?? '', launcher, tool: createDiskTool(TEST_SEARCH_PATH), parentDir };
    expect(await testIoUring(test, new AbortController().signal)).toMatch(/Unable to use.*io_uring/);
    expect(readdirSync(parentDir)).toEqual([]);
  });
});
