import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { findEtcdTool } from './testing/etcd-binary';
import { readEtcdVersion } from './version';

let directory: string;
beforeAll(async () => {
  directory = await mkdtemp(join(tmpdir(), 'quorate-etcd-'));
});
afterAll(() => rm(directory, { recursive: true, force: true }));

const writeScript = async (name: string, body: string) => {
  const file = join(directory, name);
  await writeFile(file, `#!/bin/sh\n${body}\n`, { mode: 0o755 });
  return file;
};

describe('readEtcdVersion', () => {
  it('reads the version of the real binary', async () => {
    const version = await readEtcdVersion(findEtcdTool('etcd'));
    expect(version).toMatchObject({ major: 3, text: `${version.major}.${version.minor}.${version.patch}` });
  });

  it('rejects versions below 3.5', async () => {
    const old = await writeScript('old', 'echo "etcd Version: 3.4.23"');
    await expect(readEtcdVersion(old)).rejects.toMatchObject({
      code: 'ETCD_VERSION_UNSUPPORTED',
      data: { version: '3.4.23' },
    });
  });

  it('accepts a newer prerelease version', async () => {
    expect(await readEtcdVersion(await writeScript('new', 'echo "etcd Version: 3.6.0-rc.1"'))).toEqual({
      text: '3.6.0-rc.1',
      major: 3,
      minor: 6,
      patch: 0,
    });
  });

  it('does not report a slow binary as missing', async () => {
    const slow = await writeScript('slow', 'exec sleep 60');
    await expect(readEtcdVersion(slow, { timeoutMs: 50 })).rejects.toMatchObject({ code: 'TIMEOUT' });
  });

  it('throws ETCD_NOT_FOUND if the file is missing, not executable or not etcd', async () => {
    await writeFile(join(directory, 'data'), 'x', { mode: 0o644 });
    const other = await writeScript('other', 'echo hello');
    for (const file of [join(directory, 'none'), join(directory, 'data'), other])
      await expect(readEtcdVersion(file)).rejects.toMatchObject({ code: 'ETCD_NOT_FOUND' });
  });
});
