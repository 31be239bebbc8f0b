import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { MIB } from '@quorate/core/units';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { createDiskTool } from './disk-tool';
import { installedQemu } from './testing/installed';

const { signal } = new AbortController();
const tool = createDiskTool(dirname(installedQemu?.img ?? ''));
let path = '';
let dir = '';
beforeEach(() => {
  dir = mkdtempSync(join(tmpdir(), 'quorate-disk-'));
  path = join(dir, 'disk');
});
afterEach(() => rmSync(dir, { recursive: true, force: true }));

describe.skipIf(installedQemu === null)('creating an empty disk', () => {
  it('accepts a base that is copied later', async () => {
    await tool.create({ path, format: 'qcow2', sizeBytes: 2 * MIB, base: { name: 'base', format: 'raw' } }, signal);
    writeFileSync(join(dir, 'base'), Buffer.alloc(MIB, 7));
    const output = execFileSync('qemu-io', ['-f', 'qcow2', '-c', 'read -P 7 0 512', path], { encoding: 'utf8' });
    expect(output).toMatch(/^read 512/);
  });

  it('gives subclusters to an overlay and to its copy', async () => {
    const base = { name: 'base', format: 'raw' };
    const from = { path, format: 'qcow2' } as const;
    const to = { ...from, path: `${path}.copy` };
    writeFileSync(join(dir, 'base'), Buffer.alloc(MIB, 7));
    await tool.create({ ...from, sizeBytes: MIB, base }, signal);
    await tool.convert({ from, to, base }, { signal });
    for (const disk of [from, to])
      expect(String(execFileSync('qemu-img', ['info', disk.path]))).toContain('extended l2: true');
  });

  it('creates a sparse raw file that only its owner can read', async () => {
    await tool.create({ path, format: 'raw', sizeBytes: 64 * MIB, base: null }, signal);
    const { size, blocks, mode } = statSync(path);
    expect(size).toBe(64 * MIB);
    expect(blocks * 512).toBeLessThan(MIB);
    expect(mode & 0o777).toBe(0o600);
  });
});
