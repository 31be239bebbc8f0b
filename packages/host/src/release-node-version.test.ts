import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { releaseNodeVersion } from './release-node-version';

it('returns the Node.js version for a release, but not for a source checkout', () => {
  const programDir = mkdtempSync(join(tmpdir(), 'quorate-release-'));
  onTestFinished(() => rmSync(programDir, { recursive: true }));
  expect(releaseNodeVersion(programDir)).toBeUndefined();
  writeFileSync(join(programDir, 'build.json'), '{}');
  expect(releaseNodeVersion(programDir)).toBe(process.versions.node);
});
