import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { chooseConfigPath } from './config-path';

const SETTINGS = 'etcd:\n  name: n1\n';

/** Creates the two standard files in a temporary directory. A file whose content is null does not exist. */
const createFiles = async (primary: string | Buffer | null, fallback: string | null) => {
  const dir = await mkdtemp(join(tmpdir(), 'quorate-config-path-'));
  onTestFinished(() => rm(dir, { recursive: true }));
  const files = { primary: join(dir, 'quorate.yaml'), fallback: join(dir, 'api.yaml') };
  if (primary !== null) await writeFile(files.primary, primary);
  if (fallback !== null) await writeFile(files.fallback, fallback);
  return files;
};

describe('chooseConfigPath', () => {
  it('prefers the flag, then QUORATE_CONFIG, then the default', async () => {
    const files = await createFiles(null, null);
    const env = { QUORATE_CONFIG: '/b' };
    expect(await chooseConfigPath('/a', env, files)).toMatchObject({ path: '/a', explicitPath: true });
    expect(await chooseConfigPath(undefined, env, files)).toMatchObject({ path: '/b', isUsedByUnits: false });
    expect(await chooseConfigPath(undefined, {}, files)).toMatchObject({ path: files.primary, explicitPath: false });
  });

  it.each([
    ['is missing', null],
    ['is empty', ''],
    ['has only a comment', '# Quorate configuration.\n'],
    ['has only an empty group', '---\netcd:\n'],
  ])('selects api.yaml if quorate.yaml %s, also for the systemd units', async (_title, primary) => {
    const files = await createFiles(primary, SETTINGS);
    const expected = { path: files.fallback, isUsedByUnits: true, ignoredFile: null };
    expect(await chooseConfigPath(undefined, {}, files)).toMatchObject(expected);
    expect(await chooseConfigPath(files.primary, {}, files)).toMatchObject(expected);
  });

  it.each([
    ['has settings', SETTINGS],
    ['is not valid YAML', 'etcd: [\n'],
    ['is not UTF-8', Buffer.from(`\uFEFF${SETTINGS}`, 'utf16le')],
  ])('names api.yaml as ignored if quorate.yaml %s', async (_title, primary) => {
    const files = await createFiles(primary, SETTINGS);
    expect(await chooseConfigPath(undefined, {}, files)).toMatchObject({
      path: files.primary,
      ignoredFile: files.fallback,
    });
  });

  it('selects an api.yaml that is not valid YAML, so that its errors are reported', async () => {
    const files = await createFiles('', 'etcd: [\n');
    expect((await chooseConfigPath(undefined, {}, files)).path).toBe(files.fallback);
  });

  it('does not report an api.yaml without settings', async () => {
    const files = await createFiles(SETTINGS, '# moved to quorate.yaml\n');
    expect(await chooseConfigPath(undefined, {}, files)).toMatchObject({ path: files.primary, ignoredFile: null });
  });

  it.each([
    ['', true],
    [SETTINGS, false],
  ])('knows whether the units would read a named api.yaml beside %j', async (primary, isUsedByUnits) => {
    const files = await createFiles(primary, null);
    expect(await chooseConfigPath(files.fallback, {}, files)).toMatchObject({ path: files.fallback, isUsedByUnits });
  });
});
