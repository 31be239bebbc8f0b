import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { delimiter, join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { childEnv } from '../../e2e/src/harness/paths';
import { testPath } from '../../packages/etcd/src/testing/etcd-binary';
import { chooseEtcd } from './etcd.mjs';
import { etcdBin } from './paths.mjs';

let directory;
beforeAll(() => {
  directory = mkdtempSync(join(tmpdir(), 'quorate-setup-'));
});
afterAll(() => rmSync(directory, { recursive: true, force: true }));

/** A directory with programs that say they are this version of etcd. */
function programsOf(version) {
  const bin = join(directory, version);
  mkdirSync(bin, { recursive: true });
  for (const name of ['etcd', 'etcdctl', 'etcdutl'])
    writeFileSync(join(bin, name), `#!/bin/sh\necho "${name} version: ${version}"\n`, { mode: 0o755 });
  return bin;
}

describe('the etcd that set-up chooses', () => {
  it('is the one on the search path when it is sound', async () => {
    const bin = programsOf('3.6.1');
    expect(await chooseEtcd({ searchPath: bin, copy: programsOf('3.5.30') })).toEqual({
      found: { bin, version: '3.6.1' },
    });
  });

  it('is the copy of the project when the one on the search path has known defects, which is said', async () => {
    const copy = programsOf('3.5.26');
    const chosen = await chooseEtcd({ searchPath: programsOf('3.5.16'), copy });
    expect(chosen).toEqual({
      found: { bin: copy, version: '3.5.26' },
      passedOver: expect.stringContaining('etcd is 3.5.16'),
    });
  });

  it('is neither a defective copy nor the choice of an earlier run', async () => {
    expect(await chooseEtcd({ searchPath: etcdBin, copy: programsOf('3.5.16') })).toEqual({});
  });

  it('comes first wherever tests, lab and measurements look for one', () => {
    for (const searchPath of [testPath(), childEnv().PATH]) expect(searchPath.split(delimiter)[0]).toBe(etcdBin);
  });
});
