import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { findBundledNode, inheritRuntime } from './bundled-runtime';

let root: string;
let binDir: string;

/** Writes an executable file, in which every path below /usr/lib points into the test's directory. */
const writeScript = (file: string, text: string): void => {
  mkdirSync(dirname(file), { recursive: true });
  writeFileSync(file, text.replaceAll('/usr/lib', root), { mode: 0o755 });
};

const readDeployFile = (name: string): string =>
  readFileSync(new URL(`../../../../../../deploy/${name}`, import.meta.url), 'utf8');
const writeFakeNode = (file: string, version: string): void => writeScript(file, `#!/bin/sh\necho ${version}\n`);

const createRelease = (name: string, nodeVersion?: string): string => {
  const dir = join(root, 'quorate-upgrades', name);
  writeScript(join(dir, 'quorated.mjs'), '');
  if (nodeVersion !== undefined) writeFakeNode(join(dir, 'runtime/node'), nodeVersion);
  return dir;
};

/** Makes a release the current one, and returns the version of the Node.js that the start script then runs. */
const startRelease = (dir: string): string => {
  const current = join(root, 'quorate-upgrades/current');
  rmSync(current, { force: true });
  symlinkSync(dir, current);
  return execFileSync(join(binDir, 'quorated'), { encoding: 'utf8' }).trim();
};

beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), 'bundled-runtime-'));
  binDir = join(root, 'bin');
  writeFakeNode(join(root, 'quorate-runtime/bin/node'), 'v20');
  for (const name of ['quorated', 'quorate'])
    writeScript(join(binDir, name), readDeployFile('launch.sh').replaceAll('NAME', name));
});
afterEach(() => rmSync(root, { recursive: true, force: true }));

it('switches Node.js together with the release, in both directions', () => {
  const plain = createRelease('plain');
  const bundled = createRelease('bundled', 'v24');
  expect([plain, bundled, plain].map(startRelease)).toEqual(['v20', 'v24', 'v20']);
});

it('keeps the bundled Node.js when the next release has none', async () => {
  const bundled = createRelease('bundled', 'v24');
  const plain = createRelease('plain');
  await inheritRuntime(bundled, plain);
  rmSync(bundled, { recursive: true });
  expect(startRelease(plain)).toBe('v24');
});

it('inherits nothing from a release without a bundled Node.js', async () => {
  const next = createRelease('next');
  await inheritRuntime(createRelease('plain'), next);
  expect(findBundledNode(next)).toBeNull();
});

it('uses the Node.js of a quorate-runtime package that is installed later', () => {
  const bundled = createRelease('bundled', 'v24');
  expect(startRelease(bundled)).toBe('v24');
  writeFakeNode(join(root, 'quorate-runtime/bin/node'), 'v26');
  writeScript(join(root, 'postinst'), readDeployFile('debian/quorate-runtime.postinst'));
  execFileSync(join(root, 'postinst'), ['configure']);
  expect(startRelease(bundled)).toBe('v26');
});
