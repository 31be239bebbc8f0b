import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { publishRelease, removePreviousRelease } from './publish-release.mjs';

function createDirectory(files) {
  const dir = mkdtempSync(join(tmpdir(), 'quorate-release-'));
  onTestFinished(() => rmSync(dir, { recursive: true }));
  for (const [name, text] of Object.entries(files)) writeFileSync(join(dir, name), text);
  return dir;
}
const readFiles = (dir) =>
  Object.fromEntries(readdirSync(dir).map((name) => [name, readFileSync(join(dir, name), 'utf8')]));

it('replaces and removes only the files of the previous build', () => {
  const out = createDirectory({ 'quorate.yaml': 'mine' });
  for (const build of ['first', 'second']) publishRelease(createDirectory({ quorate: build }), out);
  const kept = { 'quorate.yaml': 'mine', SHA256SUMS: expect.stringMatching(/^\w{64} {2}quorate\n$/) };
  expect(readFiles(out)).toEqual({ ...kept, quorate: 'second' });
  removePreviousRelease(out);
  expect(readFiles(out)).toEqual(kept);
});

it.each(['quorate', 'SHA256SUMS'])('writes nothing if the user has a file named %s', (name) => {
  const out = createDirectory({ [name]: 'mine' });
  expect(() => publishRelease(createDirectory({ 'quorate.deb': '', quorate: '' }), out)).toThrow(`build: ${name}`);
  expect(readFiles(out)).toEqual({ [name]: 'mine' });
});

it('keeps the other files of the same version, with their checksums, after a partial build', () => {
  const out = createDirectory({});
  publishRelease(createDirectory({ 'quorate_1.0.deb': 'first', 'quorate-1.0.tgz': 'first' }), out);
  removePreviousRelease(out, { keptVersion: '1.0' });
  publishRelease(createDirectory({ 'quorate-1.0.tgz': 'second' }), out, { isPartial: true });
  expect(readFiles(out)).toMatchObject({ 'quorate_1.0.deb': 'first', 'quorate-1.0.tgz': 'second' });
  removePreviousRelease(out, { keptVersion: '1.1' });
  expect(readdirSync(out)).toEqual(['SHA256SUMS']);
});
