import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { delimiter, join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import { childEnv } from '../../e2e/src/harness/paths';
import { testPath } from '../../packages/etcd/src/testing/etcd-binary';
import { chooseEtcd, ensureLabEtcd } from './etcd.mjs';
import { etcdBin } from './paths.mjs';
import { SetupProblem } from './problem.mjs';

let directory;
beforeAll(() => {
  directory = mkdtempSync(join(tmpdir(), 'quorate-setup-'));
});
afterAll(() => rmSync(directory, { recursive: true, force: true }));

/** Creates a directory of fake etcd executables that report this version. */
function createFakeEtcd(version) {
  const bin = join(directory, version);
  mkdirSync(bin, { recursive: true });
  for (const name of ['etcd', 'etcdctl', 'etcdutl'])
    writeFileSync(join(bin, name), `#!/bin/sh\necho "${name} version: ${version}"\n`, { mode: 0o755 });
  return bin;
}

describe('chooseEtcd', () => {
  it('prefers the shipped release if it is present', async () => {
    const shipped = createFakeEtcd('3.6.17');
    expect(await chooseEtcd({ shipped, searchPath: createFakeEtcd('3.7.0') })).toEqual({
      found: { bin: shipped, version: '3.6.17' },
    });
  });

  it('uses the etcd on the search path if it is new enough', async () => {
    const bin = createFakeEtcd('3.6.1');
    expect(await chooseEtcd({ shipped: directory, searchPath: bin, copy: createFakeEtcd('3.5.30') })).toEqual({
      found: { bin, version: '3.6.1' },
    });
  });

  it("uses the project's copy and reports why if the etcd on the search path is too old", async () => {
    const copy = createFakeEtcd('3.5.26');
    const chosen = await chooseEtcd({ shipped: directory, searchPath: createFakeEtcd('3.5.16'), copy });
    expect(chosen).toEqual({
      found: { bin: copy, version: '3.5.26' },
      rejectionReason: expect.stringContaining('etcd is 3.5.16'),
    });
  });

  it('ignores an outdated copy and the links from an earlier run', async () => {
    expect(await chooseEtcd({ shipped: directory, searchPath: etcdBin, copy: createFakeEtcd('3.5.16') })).toEqual({});
  });

  it('puts the chosen etcd first on the PATH of tests, the lab and benchmarks', () => {
    for (const searchPath of [testPath(), childEnv().PATH]) expect(searchPath.split(delimiter)[0]).toBe(etcdBin);
  });
});

describe('ensureLabEtcd', () => {
  it.each([
    [undefined, 1],
    ['3.5.30', 1],
    ['3.6.1', 0],
  ])('with etcd %s present, obtains the shipped release %i times', async (version, times) => {
    const pinned = vi.fn();
    const choose = async () => ({ found: version && { version } });
    await ensureLabEtcd({ log: vi.fn(), choose, pinned, ensure: vi.fn() });
    expect(pinned).toHaveBeenCalledTimes(times);
  });

  it('continues with etcd 3.5 and reports that, if the shipped release is not available', async () => {
    const log = vi.fn();
    const found = { version: '3.5.30' };
    const pinned = () => Promise.reject(new SetupProblem('offline'));
    expect(await ensureLabEtcd({ log, choose: async () => ({ found }), pinned, ensure: async () => found })).toBe(
      found,
    );
    expect(log).toHaveBeenCalledWith(expect.stringContaining('continuing with etcd 3.5.30'));
  });
});
