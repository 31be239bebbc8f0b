// Tests the installed QEMU as an agent does, so that the VMs of tests access their disks as those of users do.

import { tmpdir } from 'node:os';
import { type DiskIoSupport, findIoThreadFailure, readIoUringRestriction, testIoUring } from '../disk-io';
import { createDiskTool } from '../disk-tool';
import { createTestLauncher, installedQemu, TEST_SEARCH_PATH } from './installed';

const test = { launcher: await createTestLauncher(), tool: createDiskTool(TEST_SEARCH_PATH), parentDir: tmpdir() };

/** Null if QEMU is not installed. */
export const installedDiskIo: DiskIoSupport | null = installedQemu && {
  ioUringFailure:
    (await readIoUringRestriction(installedQemu)) ??
    (await testIoUring({ ...test, system: installedQemu.system }, new AbortController().signal)),
  ioThreadFailure: findIoThreadFailure(installedQemu),
};
