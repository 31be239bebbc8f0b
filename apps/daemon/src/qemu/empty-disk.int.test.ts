import { execFileSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { writeEmptyDisk } from './empty-disk';
import { qemuHere } from './testing/installed';

const [MIB, TIB] = [2 ** 20, 2 ** 40];
let dir = '';
beforeEach(() => {
  dir = mkdtempSync(join(tmpdir(), 'quorate-empty-'));
});
afterEach(() => rmSync(dir, { recursive: true, force: true }));

const run = (program: string, ...args: string[]): string => execFileSync(program, args, { cwd: dir, encoding: 'utf8' });
const infoOf = (name: string): unknown =>
  JSON.parse(run('qemu-img', 'info', '--output=json', name), (key, value) => (['filename', 'actual-size'].includes(key) ? undefined : value));

describe.skipIf(!qemuHere)('an empty disk', () => {
  const sizes = [1_000, MIB, 512 * MIB, 513 * MIB, 4 * TIB, 4 * TIB + MIB, 64 * TIB];
  it.each(sizes.flatMap((size) => [null, 'raw', 'qcow2'].map((base) => [size, base] as const)))(
    'of %i bytes on the base %s is what qemu-img makes',
    async (sizeBytes, format) => {
      if (format !== null) run('qemu-img', 'create', '-f', format, 'base', '512');
      run('qemu-img', 'create', '-f', 'qcow2', ...(format === null ? [] : ['-b', 'base', '-F', format]), 'theirs', String(sizeBytes));
      await writeEmptyDisk({ path: join(dir, 'ours'), format: 'qcow2', sizeBytes, base: format === null ? null : { name: 'base', format } });
      expect(infoOf('ours')).toEqual(infoOf('theirs'));
      // The first cluster of theirs also gives names to the bits of features.
      const tablesOf = (name: string) => readFileSync(join(dir, name)).subarray(2 ** 16);
      expect(tablesOf('ours').equals(tablesOf('theirs'))).toBe(true);
      expect(run('qemu-img', 'check', 'ours')).toContain('No errors were found');
    },
  );

  it('shows its base, takes writes up to its last sector, and is sound after them', async () => {
    writeFileSync(join(dir, 'base'), Buffer.alloc(MIB, 7));
    writeFileSync(join(dir, 'disk'), Buffer.alloc(MIB, 0xff));
    await writeEmptyDisk({ path: join(dir, 'disk'), format: 'qcow2', sizeBytes: 5 * TIB, base: { name: 'base', format: 'raw' } });
    const last = 5 * TIB - 512;
    run('qemu-io', '-c', 'write -P 9 0 512', '-c', `write -P 3 ${last} 512`, 'disk');
    expect(run('qemu-io', '-c', 'read -P 9 0 512', '-c', 'read -P 7 512 65536', '-c', `read -P 3 ${last} 512`, 'disk')).not.toContain('failed');
    expect(run('qemu-img', 'check', 'disk')).toContain('No errors were found');
  });

  it('that is raw has its length, and takes no room', async () => {
    await writeEmptyDisk({ path: join(dir, 'disk'), format: 'raw', sizeBytes: 64 * MIB, base: null });
    expect(statSync(join(dir, 'disk'))).toMatchObject({ size: 64 * MIB, blocks: 0 });
  });
});
