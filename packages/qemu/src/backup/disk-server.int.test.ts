import { execFileSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { installedQemu, TEST_SEARCH_PATH } from '../testing/installed';
import { withDiskServer } from './disk-server';

/** The position of `l1_table_offset` in a qcow2 header. See docs/interop/qcow2 in QEMU's source. */
const L1_OFFSET_FIELD = 40;

it.runIf(installedQemu)("reports QEMU's reason for a failed read", async ({ signal }) => {
  const scratch = mkdtempSync(join(tmpdir(), 'quorate-nbd-'));
  onTestFinished(() => rmSync(scratch, { recursive: true }));
  const path = join(scratch, 'disk.qcow2');
  execFileSync('qemu-img', ['create', '-f', 'qcow2', '-o', 'preallocation=metadata', path, '1M']);
  const image = readFileSync(path);
  const l1Offset = Number(image.readBigUInt64BE(L1_OFFSET_FIELD));
  image.writeBigUInt64BE(image.readBigUInt64BE(l1Offset) + 512n, l1Offset);
  writeFileSync(path, image);
  const read = withDiskServer(
    { searchPath: TEST_SEARCH_PATH, scratch, signal },
    { path, format: 'qcow2', isWritable: false },
    (disk) => disk.read(Buffer.alloc(512), 0),
  );
  await expect(read).rejects.toThrow('unaligned');
});
