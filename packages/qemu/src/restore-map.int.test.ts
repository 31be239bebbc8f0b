import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync, truncateSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { GIB, MIB } from '@quorate/core/units';
import { expect, it, onTestFinished } from 'vitest';
import { buildRestoreMap } from './restore-map';
import { installedQemu } from './testing/installed';

it.skipIf(installedQemu === null)("builds a valid map in which only the backup's whole clusters are missing", () => {
  const cwd = mkdtempSync(join(tmpdir(), 'restore-map-'));
  onTestFinished(() => rmSync(cwd, { recursive: true, force: true }));
  const { map, tailOffset } = buildRestoreMap(300 * GIB + 512, [
    { offset: MIB / 4, length: MIB },
    // This range spans two tables.
    { offset: 128 * GIB - MIB, length: 2 * MIB },
    { offset: 300 * GIB, length: 512 },
  ]);
  writeFileSync(join(cwd, 'map'), map);
  writeFileSync(join(cwd, 'data'), '');
  truncateSync(join(cwd, 'data'), 300 * GIB + MIB);
  const image = ['--output=json', '--image-opts', 'driver=qcow2,file.filename=map,data-file.filename=data'];
  const run = (command: string) => JSON.parse(execFileSync('qemu-img', [command, ...image], { cwd }).toString());
  const ranges: { start: number; length: number; offset?: number }[] = run('map');

  expect(run('check')).toMatchObject({ 'check-errors': 0 });
  expect(ranges.filter(({ start, offset }) => offset !== start)).toMatchObject([
    { start: 0, length: 2 * MIB },
    { start: 128 * GIB - MIB, length: 2 * MIB },
  ]);
  expect(tailOffset).toBe(300 * GIB);
});
